// Simulates a slow disk, with LD_PRELOAD. By default it is a cloud volume: each fsync and fdatasync takes 2 ms longer.
//
// If SLOW_SYNCS names a file, the size of that file is the delay in milliseconds: `truncate -s 400 FILE` sets 400 ms,
// and a missing file means no delay. A change also applies to the calls that already wait, so a hung disk can recover.
// SLOW_READS does the same for the reads of RocksDB's tables.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { VOLUME_MS = 2, STEP_MS = 10 };

static void sleep_for(long milliseconds) {
  struct timespec left = {.tv_sec = 0, .tv_nsec = milliseconds * 1000000};
  while (nanosleep(&left, &left) == -1 && errno == EINTR) {
  }
}

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void wait_as_set_by(const char *control) {
  long began = now_ms();
  struct stat delay;
  while (stat(control, &delay) == 0 && now_ms() - began < delay.st_size) {
    sleep_for(delay.st_size < STEP_MS ? delay.st_size : STEP_MS);
  }
}

static void delay_sync(void) {
  const char *control = getenv("SLOW_SYNCS");
  if (control) {
    wait_as_set_by(control);
  } else {
    sleep_for(VOLUME_MS);
  }
}

static int is_table(int file) {
  char link[32], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, sizeof path);
  return length > 4 && memcmp(path + length - 4, ".sst", 4) == 0;
}

int fsync(int file) {
  delay_sync();
  return syscall(SYS_fsync, file);
}

int fdatasync(int file) {
  delay_sync();
  return syscall(SYS_fdatasync, file);
}

// .NET asks libc itself for the functions that the store imports, which would bypass those above.
void *dlsym(void *library, const char *name) {
  void *(*next)(void *, const char *) = dlvsym(RTLD_NEXT, "dlsym", "GLIBC_2.34");
  return strcmp(name, "fsync") == 0 ? fsync : strcmp(name, "fdatasync") == 0 ? fdatasync : next(library, name);
}

ssize_t pread(int file, void *buffer, size_t count, off_t offset) {
  const char *control = getenv("SLOW_READS");
  if (control && is_table(file)) {
    wait_as_set_by(control);
  }
  return syscall(SYS_pread64, file, buffer, count, offset);
}
