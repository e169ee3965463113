# shellcheck shell=bash disable=SC2154
# Sourced by test.sh. Runs init, join and token on the test machines, kills join, and looks for secrets that have leaked.

# traced NAME ARGUMENT...: runs diststore. Records the arguments of all programs that it starts.
# With -D, the command can end while strace still follows the daemon.
traced() {
  nsenter --net="/run/netns/$id-$1" strace -D -f --seccomp-bpf -qq -e trace=execve -e signal=none -s 65536 \
    -A -o "$work/programs" chroot "$work/$1" "${clean[@]}" diststore "${@:2}"
}

# exits STATUS NAME ARGUMENT...: runs diststore, expects this exit status, and logs all output.
exits() {
  local status=0
  traced "${@:2}" >"$work/$2.said" 2>&1 || status=$?
  cat "$work/$2.said" >>"$work/$2.log"
  ((status == $1)) || fail "diststore ${*:3} on $2 exited with $status: $(<"$work/$2.said")"
}

# said NAME TEXT: fails unless the machine's last command in `exits` has printed the text.
said() { has "$(<"$work/$1.said")" "$2"; }

# join_file NAME [OPTION]: prints a join file.
join_file() { traced "$1" join-file "${@:2}" 2>>"$work/$1.log"; }

# hides_secrets NAME...: fails if a secret is in a log, in the arguments of a program, or in a file of these machines
# that another user can read.
hides_secrets() {
  local name found
  find "$work"/upper/*/etc/diststore/secrets \( -name 'cluster-key*' -o -name 'admin-token*' \) -exec cat {} + >>"$work/secrets"
  # The second line of a private key has its last secret bytes.
  find "$work"/upper/*/etc/diststore/secrets -name '*.pem*' -exec sed -n '/BEGIN PRIVATE KEY/{n;n;p}' {} + >>"$work/secrets"
  grep -q -- '"--where"' "$work/programs" || fail "the programs that diststore starts are not recorded"
  found=$(grep -rlF -f "$work/secrets" "$work/programs" "$work"/*.log "$work"/upper/*/var/log || true)
  [[ -z $found ]] || fail "a secret is in $found"
  for name; do
    has "$(secrets_for root "$name")" /etc/diststore/secrets/cluster-key
    found=$(secrets_for nobody "$name")
    [[ -z $found ]] || fail "another user can read a secret on $name: $found"
  done
}

# secrets_for USER NAME: lists the files of a machine in which the user can read a secret.
secrets_for() { chroot --userspec="$1" "$work/$2" grep -rlsF -f - /etc /run /tmp /var <"$work/secrets" || true; }

# kill_join_at_rename NAME COUNT FILE: kills join when it has renamed COUNT files, of which FILE must be the last.
kill_join_at_rename() {
  local trace=$work/renames process count
  : >"$trace"
  nsenter --net="/run/netns/$id-$1" strace -D -f -qq -e trace=/^rename -e inject=/^rename:signal=STOP -o "$trace" \
    chroot "$work/$1" "${clean[@]}" diststore join - --name "$1" <"$work/join-file" >>"$work/$1.log" 2>&1 &
  process=$!
  for ((count = 1; count <= $2; count++)); do
    ((count == 1)) || kill -CONT "$process"
    until_ok 60 "join's rename number $count" has_stopped "$process" "$count"
  done
  kill -KILL "$process"
  wait "$process" 2>/dev/null || true
  has "$(grep rename "$trace" | tail -n 1)" "\"/etc/diststore/$3\""
}
has_stopped() { (($(grep -c "^$1 .*stopped by SIGSTOP" "$work/renames") >= $2)); }

# kill_join_after NAME PATTERN: kills join when a program whose command line matches has succeeded.
kill_join_after() {
  local program status=0
  mkdir -p "$work/$1/wrappers"
  for program in bin/diststored sbin/update-rc.d sbin/service; do
    cat >"$work/$1/wrappers/${program#*/}" <<END
#!/bin/sh
/usr/$program "\$@" || exit
case "${program#*/} \$*" in \$PATTERN) kill -KILL \$PPID ;; esac
END
  done
  chmod 755 "$work/$1"/wrappers/*
  on "$1" env PATTERN="$2" DISTSTORED=/wrappers/diststored UPDATE_RC_D=/wrappers/update-rc.d SERVICE=/wrappers/service \
    diststore join - --name "$1" <"$work/join-file" >>"$work/$1.log" 2>&1 || status=$?
  ((status == 137)) || fail "join exited with $status before '$2'"
}
