#!/usr/bin/env bash
# Counts what an operation costs each of three nodes: voluntary context switches, system calls, processor time and allocated
# bytes. Times are too noisy on a shared machine to show a tenth, but these counts repeat within a few percent. Each load runs
# twice, the second time under perf, which counts the system calls. Prints a table in Markdown.
#
#   bench/handoffs.sh [SECONDS]        default: 4 s for each load
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
seconds=${1:-4}
disk=$(on_disk)
need curl wrk dotnet perf:linux-perf
events=/sys/kernel/tracing
[[ -e $events/events ]] || mount -t tracefs tracefs "$events"
calls=(futex sched_yield recvfrom recvmsg sendto sendmsg epoll_wait fdatasync)
hz=$(getconf CLK_TCK)
build src/Silo
start_silos
curl -fsS -o /dev/null -X PUT --data-binary x "${nodes[0]}/v1/kv/key"
until_complete 1 3
silos=() urls=() # by role
for role in primary secondary copies; do
  urls+=("$(node_with $role)")
  for number in 1 2 3; do
    [[ ${nodes[number - 1]} != "${urls[-1]}" ]] || silos+=("${pid_of[silo-$number]}")
  done
done
write_put_script
echo 'init = function(args) path = args[1] end request = function() return wrk.format("GET", path) end' >"$work/get.lua"

# of PID URL: prints the counts of a process until now: switches, ticks, allocated bytes.
of() {
  cat /proc/"$1"/task/*/status 2>/dev/null | awk '/^voluntary_ctxt/ { all += $2 } END { print all }'
  ticks_of "$1"
  curl -fsS "$2/metrics" | awk '/^dotnet_gc_heap_total_allocated_bytes_total/ { printf "%.0f\n", $2 }'
}

# load KIND CONNECTIONS PRIMARY: prints the number of requests in $seconds. Idle nodes get none; their counts are for each second.
load() {
  local path=/v1/kv/key
  case $1 in
    idle) sleep "$seconds"; echo "$seconds"; return ;;
    put) path=/v1/kv/$RANDOM$RANDOM/ ;;
    strong) path="/v1/kv/key?consistency=strong" ;;
  esac
  wrk -t1 -c"$2" -d"$seconds"s -s "$work/$([[ $1 == put ]] && echo put || echo get).lua" "$3" -- "$path" |
    awk '/requests in/ { print $1 } /Non-2xx|Socket errors/ { print > "/dev/stderr" }'
}

# row KIND CONNECTIONS: prints a row for each node.
row() {
  local -a roles=(primary secondary third) counters=()
  local requests traced i call
  for i in 0 1 2; do of "${silos[i]}" "${urls[i]}" >"$work/before-$i"; done
  requests=$(load "$1" "$2" "${urls[0]}")
  for i in 0 1 2; do of "${silos[i]}" "${urls[i]}" >"$work/after-$i"; done
  for i in 0 1 2; do
    # shellcheck disable=SC2046 # an argument for each call
    perf stat -x, -o "$work/perf-$i" -p "${silos[i]}" $(printf -- '-e syscalls:sys_enter_%s ' "${calls[@]}") &
    counters+=($!)
  done
  sleep 0.3 # perf attaches to each thread; the counts of this time are those of an idle node
  traced=$(load "$1" "$2" "${urls[0]}")
  kill -INT "${counters[@]}"
  wait "${counters[@]}" || true
  for i in 0 1 2; do
    printf '| %s | %s ' "$1${2:+, $2}" "${roles[i]}"
    paste "$work/before-$i" "$work/after-$i" | awk -v n="$requests" -v hz="$hz" '
      { d[NR] = $2 - $1 } END { printf "| %.2f | %.0f | %.0f ", d[1] / n, d[2] / hz * 1e6 / n, d[3] / n }'
    for call in "${calls[@]}"; do
      awk -F, -v name="syscalls:sys_enter_$call" -v n="$traced" '$3 == name { printf "| %.2f ", $1 / n }' "$work/perf-$i"
    done
    echo '|'
  done
}

say "warming up"
load_with put 64 30 "${urls[0]}" /v1/kv/warm/ >/dev/null
load_with get 64 5 "${urls[0]}" '/v1/kv/key?consistency=strong' >/dev/null
load_with get 64 5 "${urls[0]}" /v1/kv/key >/dev/null
load_with put 1 5 "${urls[0]}" /v1/kv/lone/ >/dev/null
echo "\`bench/handoffs.sh $*\`: three nodes, 100-byte values, data on $disk, $(nproc) cores. Counts for each request, idle nodes: for each second."
echo
echo "| load | node | switches | µs | bytes | $(printf '%s | ' "${calls[@]}")"
echo "| --- | --- | --- | --- | --- |$(printf ' --- |%.0s' "${calls[@]}")"
for load in 'put 1' 'put 64' 'put 256' 'strong 64' 'get 64' idle; do
  read -r kind connections <<<"$load"
  row "$kind" "$connections"
done
