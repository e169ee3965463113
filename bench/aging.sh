#!/usr/bin/env bash
# Shows how a cluster ages. Three nodes and a gateway serve a fixed, modest load (aging.js): jobs, sessions that expire,
# locks, numbered writes, messages, short connections and scans. The load checks the replies.
#
# The run has twelve periods, five minutes each by default. Deleted keys and idempotency records are kept for one period.
# In the middle of each period, one node is killed, paused or restarted in order. The first secondary has no fault in the
# first half, and the gateway has none at all. Data:CacheBytes is small, because with the default this load would still
# be filling the caches at the end.
#
# Prints two tables in Markdown, and draws docs/images/aging.svg. The exit code is 1 if the first table shows a violation.
# A curve that does not level off is only reported, because other work on the machine can cause that.
# BENCH_HISTORY names a folder for the samples and the logs.
#
#   bench/aging.sh [MINUTES]        default: 60 minutes; 3 are enough to try the script, but too few for level curves
#   bench/aging.sh report           prints and draws the run in BENCH_HISTORY again
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
minutes=${1:-60}
fault_seconds=6 max_stop_seconds=120 max_recovery_seconds=600
history=$(realpath -m "${BENCH_HISTORY:-$work/history}")
need curl dotnet gnuplot:gnuplot-nox
need_node_packages aging.js

report() { node "$work/aging.js" report "$history" "$root/docs/images/aging.svg"; }
if [[ $minutes == report ]]; then
  report
  exit
fi

# Each fault is "KIND ROLE". After the first one, the untouched master is the primary until the second half.
first_half=("kill primary" "pause secondary" "restart secondary" "kill cache" "pause cache" "restart secondary")
second_half=("pause primary" "kill secondary" "restart primary" "pause secondary" "kill primary" "restart cache")
period=$((minutes * 60 / (${#first_half[@]} + ${#second_half[@]})))
retention=$(date -u -d "@$period" +%T)
disk=$(on_disk)
if [[ -z ${BENCH_NO_BUILD:-} ]]; then publish src/Silo src/Gateway; fi

mkdir -p "$history"
printf 'seconds\tkind\tnode\trole\n' >"$history/faults.tsv"
for name in silo-1 silo-2 silo-3 gateway clients; do
  : >"$history/$name.log"
  ln -s "$history/$name.log" "$work/$name.log"
done

# note KIND NUMBER ROLE
note() {
  say "$((EPOCHSECONDS - began)) s: $1 of node-$2 ($3)"
  printf '%s\t%s\t%s\t%s\n' $((EPOCHSECONDS - began)) "$1" "node-$2" "$3" >>"$history/faults.tsv"
}

# run_node NUMBER: starts a node, and saves its process id for the samples.
run_node() {
  run_silo "$1" --Diststore:Masters:TombstoneRetention="$retention" --Diststore:Masters:IdempotencyRetention="$retention" \
    --Diststore:Data:CacheBytes=$((32 << 20))
  echo "${pid_of[silo-$1]}" >"$work/node-$1.pid"
}

is_running() { kill -0 "${pid_of[silo-$1]}" 2>/dev/null; }

# supervise: acts as a service manager. A paused node exits if the others have declared it dead. No other node should.
paused_pid=''
supervise() {
  local number
  alive gateway
  alive clients
  for number in 1 2 3; do
    if is_running "$number"; then continue; fi
    if [[ ${pid_of[silo-$number]} != "$paused_pid" ]]; then note exit "$number" unplanned; fi
    stop "silo-$number"
    run_node "$number"
  done
}

# supervise_until SECONDS: waits until the run is so old, and then until all nodes see a complete cluster.
supervise_until() {
  while ((EPOCHSECONDS - began < $1)); do
    supervise
    sleep 1
  done
  local deadline=$((SECONDS + max_recovery_seconds))
  until is_complete 1 3 && is_complete 2 3 && is_complete 3 3; do
    ((SECONDS < deadline)) || { say "the cluster has not recovered after $max_recovery_seconds s: $state"; exit 1; }
    supervise
    sleep 1
  done
}

# number_of ROLE: prints the number of the node with this role in $state.
number_of() {
  if [[ $1 == cache ]]; then
    echo $((1 + 2 + 3 - $(number_of primary) - $(number_of secondary)))
  else
    named "$1" <<<"$state"
  fi
}

# inject KIND NUMBER
inject() {
  local pid=${pid_of[silo-$2]} deadline=$((SECONDS + max_stop_seconds))
  case $1 in
    kill)
      stop "silo-$2"
      sleep $fault_seconds
      run_node "$2"
      ;;
    pause)
      paused_pid=$pid
      kill -STOP "$pid"
      sleep $fault_seconds
      kill -CONT "$pid"
      ;;
    restart)
      kill -TERM "$pid"
      while is_running "$2"; do
        ((SECONDS < deadline)) || { say "node-$2 has not stopped after $max_stop_seconds s"; exit 1; }
        sleep 0.1
      done
      stop "silo-$2"
      run_node "$2"
      ;;
  esac
}

# run_half START SPARED FAULT...: if a fault would hit the spared node, it hits the other master.
run_half() {
  local due=$(($1 + period / 2)) spared=$2 fault kind role number
  for fault in "${@:3}"; do
    read -r kind role <<<"$fault"
    supervise_until $due
    if [[ $(number_of "$role") == "$spared" ]]; then
      if [[ $role == primary ]]; then role=secondary; else role=primary; fi
    fi
    number=$(number_of "$role")
    note "$kind" "$number" "$role"
    inject "$kind" "$number"
    due=$((due + period))
  done
}

for number in 1 2 3; do run_node $number; done
for number in 1 2 3; do ready "silo-$number" "${nodes[number - 1]}/health/ready"; done
start_gateway --Diststore:Redis:Port="$free_port"
echo "${pid_of[gateway]}" >"$work/gateway.pid"
curl -fsS -o /dev/null -X PUT -d 1 "$gateway/v1/kv/first" # elects the masters
until_complete 1 3
state=$(cluster_of 1)
untouched=$(number_of secondary)

began=$EPOCHSECONDS
echo "{\"minutes\":$minutes,\"period\":$period,\"began\":$began,\"untouched\":\"node-$untouched\",\"machine\":\"$disk, $(nproc) cores\"}" \
  >"$history/run.json"
say "the gateway's Redis port is $free_port, and node-$untouched has no fault in the first half"
start clients node "$work/aging.js" load "$history" "$free_port"
echo "${pid_of[clients]}" >"$work/clients.pid"
run_half 0 "$untouched" "${first_half[@]}"
run_half $((minutes * 30)) none "${second_half[@]}"
supervise_until $((minutes * 60))

kill -TERM "${pid_of[clients]}"
wait "${pid_of[clients]}"
stop clients
report
