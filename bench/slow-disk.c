// Simulates a cloud volume: with LD_PRELOAD, each fsync and fdatasync of a program takes 2 ms longer.
#define _GNU_SOURCE
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void wait_for_the_volume(void) {
  struct timespec left = {.tv_sec = 0, .tv_nsec = 2000000};
  while (nanosleep(&left, &left) == -1 && errno == EINTR) {
  }
}

int fsync(int file) {
  wait_for_the_volume();
  return syscall(SYS_fsync, file);
}

int fdatasync(int file) {
  wait_for_the_volume();
  return syscall(SYS_fdatasync, file);
}
