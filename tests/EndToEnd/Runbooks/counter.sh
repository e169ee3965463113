# shellcheck shell=bash disable=SC2154,SC2016
# Sourced by run.sh. A Redis client that counts on one connection, and the failover of docs/runbooks/set-up.md.

counter='' # the client's machine, once it counts

# counter_redis ARGUMENT...: sends a command to the counter's server.
counter_redis() { on "$counter" REDISCLI_AUTH="$token" timeout 30 redis-cli -e "$@"; }
counter_is_ready() { counter_redis get drill &>/dev/null; }
counted() { wc -l <"$counts"; }

# start_counter MACHINE: starts the client at 127.0.0.1 of that machine. It ends at its first error.
start_counter() {
  counter=$1 counts=$work/$1/run/counts
  until_ok 60 "the server on $counter accepts the token" counter_is_ready
  : >"$counts"
  on "$counter" REDISCLI_AUTH="$token" \
    sh -c 'echo $$ >/run/counter.pid; exec redis-cli -e -r -1 -i 0.002 incr drill >>/run/counts 2>&1' 2>/dev/null &
  counter_job=$!
  counter_goes_on
}

# counter_goes_on: waits for a hundred further replies.
counter_goes_on() { until_ok 60 "the client counts on" has_counted $(($(counted) + 100)); }
has_counted() {
  kill -0 "$counter_job" 2>/dev/null || fail "the client has ended with: $(tail -n 2 "$counts")"
  (($(counted) >= $1))
}

# stop_counter: fails unless the replies were 1, 2, 3 and so on.
stop_counter() {
  counter_goes_on
  kill "$(<"$work/$counter/run/counter.pid")"
  wait "$counter_job" || true # the signal is its exit code
  seq "$(counted)" | diff - "$counts" >&2 || fail "the client got an error, or a count was lost or doubled"
  echo "the client has counted to $(counted)"
  counter_redis del drill >/dev/null
}

# count_through_failover: kills the primary while a client counts at the gateway on web, and then starts it again.
count_through_failover() {
  local primary
  start_counter web
  # Not earlier, because a cluster that has had no request has no masters yet.
  on a diststore check --nodes 3 --gateways 1 --wait 5m
  primary=$(on a diststore cluster | awk '$2 == "primary" { print $1 }')
  kill -KILL "$(<"$work/$primary/run/diststored.pid")"
  stop_counter
  on "$primary" service diststored start
  on a diststore check --nodes 3 --gateways 1 --wait 5m
}
