#!/usr/bin/env bash
# The job queue of test.sh. It runs in pods, and speaks the Redis protocol to the Service with the password in TOKEN.
#
#   jobs.sh produce    pushes jobs, and prints "acknowledged ID TIME" for each
#   jobs.sh work       pops the jobs of the list "now", and prints "ran ID" for each
#   jobs.sh waiting    prints the ids of the list "later", which no worker pops
#   jobs.sh sentinel   prints the address that clients of Sentinel get
set -u

# Reads one line of a reply into $line.
receive() { read -r -t 15 line <&3 && line=${line%$'\r'}; }
# Sends a command, and reads the first line of its reply.
send() { printf '%s\r\n' "$*" >&3 && receive; }
# Reads a bulk string into $line.
receive_string() { receive && receive; }

# Must run in a subshell. Bash has no timeout for connecting, so a second process kills this one after 2 s.
connect() {
  local self=$BASHPID guard status=0
  (sleep 2 && kill "$self") >/dev/null 2>&1 &
  guard=$!
  exec 3<>/dev/tcp/diststore/6379 || status=1
  kill "$guard"
  ((status == 0)) && send AUTH "$TOKEN" && [[ $line == +OK ]]
}

# Every second job waits until the end. Otherwise the store would be empty at each fault, and could lose nothing.
produce() {
  local lists=(now later) n
  for ((n = 0; ; n++)); do
    send LPUSH "${lists[n % 2]}" "$attempt-$n" && [[ $line == :* ]] || return
    echo "acknowledged $attempt-$n $EPOCHREALTIME"
    sleep 0.05
  done
}

work() {
  while send BRPOP now 1; do
    [[ $line != '*-1' ]] || continue
    [[ $line == '*2' ]] && receive_string && receive_string || return
    echo "ran $line"
  done
}

waiting() {
  local n
  send LRANGE later 0 -1 && [[ $line == '*'* ]] || return
  for ((n = ${line#'*'}; n > 0; n--)); do
    receive_string || return
    echo "$line"
  done
}

sentinel() { send SENTINEL GET-MASTER-ADDR-BY-NAME mymaster && [[ $line == '*2' ]] && receive_string && echo "$line"; }

case $1 in
  produce | work)
    # Connects again after every error, until the pod is deleted. A later pod begins with a higher number.
    for ((attempt = EPOCHSECONDS * 10; ; attempt++)); do
      (connect && "$1" || echo "failed at $EPOCHREALTIME after: ${line:-}")
      sleep 0.2
    done
    ;;
  waiting | sentinel) (connect && "$1") ;;
  *) exit 2 ;;
esac
