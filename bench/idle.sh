#!/usr/bin/env bash
# Measures three idle nodes some minutes after their start, when .NET has compiled most of what runs: their total CPU time, and
# the bytes that each writes to disk. Beside them, three idle members of etcd. Prints a table in Markdown.
#
#   bench/idle.sh [SECONDS [MINUTES]]        default: a minute, after 4 minutes
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
seconds=${1:-60} minutes=${2:-4}
disk=$(on_disk)
need curl dotnet etcd:etcd-server
build src/Silo
hz=$(getconf CLK_TCK)

# of NUMBER: prints CPU ticks and bytes written, a line each.
of() {
  local pid=${pid_of[silo-$1]}
  ticks_of "$pid"
  awk '/^write_bytes/ { print $2 }' "/proc/$pid/io"
}

# measure: prints a row for each node. Sets the share of a core of all nodes, and the bytes written by others than masters.
measure() {
  local number state role ticks bytes all=0
  curl -fsS -o /dev/null -X PUT --data-binary x "${nodes[0]}/v1/kv/key"
  until_complete 1 3
  state=$(cluster_of 1)
  say "waiting for $minutes min"
  sleep $((minutes * 60))
  for number in 1 2 3; do of $number >"$work/before-$number"; done
  sleep "$seconds"
  for number in 1 2 3; do of $number >"$work/after-$number"; done
  for number in 1 2 3; do
    read -r ticks bytes < <(paste "$work/before-$number" "$work/after-$number" | awk '{ printf "%s ", $2 - $1 } END { print "" }')
    role=$(grep -o '"name":"node-'$number'","role":"[a-z]*"' <<<"$state" | cut -d'"' -f8)
    all=$((all + ticks))
    [[ $role == primary || $role == secondary ]] || others=$((others + bytes))
    echo "| node-$number, $role | $(awk -v t="$ticks" -v s="$seconds" -v hz="$hz" 'BEGIN { printf "%.2f %%", 100 * t / hz / s }') | $bytes |"
  done
  share=$(awk -v t=$all -v s="$seconds" -v hz="$hz" 'BEGIN { printf "%.2f", 100 * t / hz / s }')
}

echo "\`bench/idle.sh $seconds $minutes\`: three nodes that nobody asks, $minutes minutes after their start; data on $disk, $(nproc) cores."
echo
echo "| node | of one core | bytes written |"
echo "| --- | --- | --- |"
others=0
start_etcd
start_silos
measure
before=$(ticks_of "${pid_of[etcd-1]}" "${pid_of[etcd-2]}" "${pid_of[etcd-3]}")
sleep "$seconds"
etcd=$(awk -v t=$(($(ticks_of "${pid_of[etcd-1]}" "${pid_of[etcd-2]}" "${pid_of[etcd-3]}") - before)) -v s="$seconds" -v hz="$hz" \
  'BEGIN { printf "%.2f", 100 * t / hz / s }')
echo
echo "| | seen | target | |"
echo "| --- | --- | --- | --- |"
echo "| all nodes together, of one core | $share % | at most 6 % | $(met "$share" '<=' 6) |"
echo "| three members of etcd, of one core | $etcd % | | |"
echo "| written on nodes that are no masters | $others bytes | at most 0 | $(met $others '<=' 0) |"
