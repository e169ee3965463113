#!/usr/bin/env bash
# Measures the write outage when a master is lost: the longest time without an acknowledgement for any of 64 writers.
# They use all nodes, and send a failed write to the next one at once. Both masters sync every write to disk.
#
# In three silos, the primary is killed, then stopped (SIGSTOP), then killed together with the registry. The secondary
# is stopped too. Then the third silo gets Masters:Eligible=false, and either master is killed. For comparison, the
# leader of three etcd members is killed under the same load. Prints a table in Markdown.
#
# Three kinds measure the longest command of Redis clients at a gateway instead, with the registry on the third node:
# the primary is stopped (frozen), also in a new cluster for each round (first), or its fsyncs hang (disk).
#
#   bench/failover.sh [ROUNDS [KIND...]]    default: 10 rounds; a third as many of stopped, both and secondary
#                                           kinds: killed stopped both secondary small frozen first disk etcd
#                                           default: all
#
# The programs are published, as in a release. DISTSTORE_PROGRAMS can name a folder that has them already.
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-10}
kinds=" ${*:2} "
fewer=$(((rounds + 2) / 3))
disk=$(on_disk)

# wants KIND...: succeeds if one of the kinds is to be measured.
wants() {
  local kind
  for kind in "$@"; do
    if [[ $kinds == '  ' || $kinds == *" $kind "* ]]; then return; fi
  done
  return 1
}
need curl dotnet
if wants etcd; then need etcd:etcd-server; fi
build bench/Load
publish src/Silo
if wants frozen first disk; then
  need gcc
  gcc -shared -fPIC -O2 -o "$work/slow-disk.so" "$root/bench/slow-disk.c"
  publish src/Gateway
fi

step_down() { curl -fsS -m 10 -o /dev/null -X POST "${nodes[$1 - 1]}/v1/cluster/step-down"; }

# move_master_to_registry: makes the registry's node a master, and sets $registry to its number.
move_master_to_registry() {
  local secondary
  registry=$(cd "$work" && grep -H 'The registry runs on this node' silo-?.log |
    sed -E 's/silo-([0-9])\.log:[0-9-]+ ([0-9:.]+) .*/\2 \1/' | sort | tail -1 | cut -d' ' -f2)
  secondary=$(cluster_of 1 | named secondary)
  if ((registry != primary && registry != secondary)); then
    step_down "$secondary"
    until_complete 1 3
  fi
}

# move_primary_to_registry: makes the registry's node the primary. The registry moves away from a master soon after.
move_primary_to_registry() {
  move_master_to_registry
  if ((registry != primary)); then
    step_down "$primary"
    primary=$registry
  fi
}

# has_registry NUMBER: succeeds if a node has the registry, or had it when it was lost.
has_registry() {
  [[ $(grep -E 'The registry (runs on|leaves) this node' "$work/silo-$1.log" | tail -1) == *'runs on'* ]]
}

# lose HOW: takes the primary away under load and waits for two other masters. Writes the writers' statistics to the
# file "now", and restores the three nodes.
lose() {
  local how=$1 other
  until_complete 1 3
  write_on v1 "${nodes[@]}"
  sleep 3 # until the load generator has started
  primary=$(cluster_of 1 | named primary)
  if [[ $how == both ]]; then move_primary_to_registry; fi
  other=$((primary % 3 + 1))
  since >/dev/null
  if [[ $how == stop ]]; then kill -STOP "${pid_of[silo-$primary]}"; else stop "silo-$primary"; fi
  until_complete "$other" 2
  since >"$work/now"
  if [[ $how == both ]] && ! has_registry "$primary"; then rm "$work/now"; fi
  if [[ $how == stop ]]; then
    kill -CONT "${pid_of[silo-$primary]}"
    ready "silo-$primary" "${nodes[primary - 1]}/health/ready"
  else
    start_silo "$primary"
  fi
  end_writing
  until_complete "$other" 3
}

# pause_secondary: makes the registry's node the secondary, and stops it a while later. Otherwise like lose.
pause_secondary() {
  local paused
  until_complete 1 3
  primary=$(cluster_of 1 | named primary)
  move_master_to_registry
  # A writer at the stopped node would only wait for its own timeout.
  write_on v1 "${nodes[primary - 1]}"
  sleep 4 # until the registry has moved, and all nodes know its address
  paused=$(cluster_of 1 | named secondary)
  since >/dev/null
  kill -STOP "${pid_of[silo-$paused]}"
  until_complete "$primary" 2
  since >"$work/now"
  kill -CONT "${pid_of[silo-$paused]}"
  ready "silo-$paused" "${nodes[paused - 1]}/health/ready"
  end_writing
  until_complete "$primary" 3
}

# lose_beside_small ROLE: kills the master with that role, and starts it again after writes have gone on. Otherwise like lose.
lose_beside_small() {
  local lost
  write_on v1 "${nodes[@]}"
  sleep 3
  lost=$(cluster_of 3 | named "$1")
  since >/dev/null
  stop "silo-$lost"
  until_cluster 3 "\"primary\":\"node-$((3 - lost))\",\"secondary\":null"
  sleep 1 # until every writer has an acknowledgement
  since >"$work/now"
  end_writing
  start_silo "$lost"
  until_complete 3 3
}

# start_anew: starts an empty cluster whose disks can hang, a gateway, and its Redis clients.
start_anew() {
  local number
  for number in 1 2 3; do LD_PRELOAD=$work/slow-disk.so SLOW_SYNCS=$work/syncs-$number run_silo "$number"; done
  for number in 1 2 3; do ready "silo-$number" "${nodes[number - 1]}/health/ready"; done
  start_gateway --Diststore:Redis:Port="$free_port"
  start_writers pauses --server "127.0.0.1:$free_port"
}

# until_settled: waits for two masters, and for the registry on the third node. Sets $primary, $secondary and $registry.
until_settled() {
  local deadline=$((SECONDS + 120))
  until_complete 1 3
  primary=$(cluster_of 1 | named primary)
  secondary=$(cluster_of 1 | named secondary)
  registry=$((6 - primary - secondary))
  until has_registry "$registry"; do
    ((SECONDS < deadline)) || { say "the registry does not move to node-$registry"; exit 1; }
    sleep 0.1
  done
  sleep 5 # in its first five seconds, a primary may be silent for 450 ms longer
}

# sicken KIND: freezes the primary or its disk, until the other two nodes are the masters. Adds the longest commands
# to the files KIND and KIND-publish.
sicken() {
  local kind=$1 increment publish
  until_settled
  since >/dev/null
  if [[ $kind == disk ]]; then truncate -s 1M "$work/syncs-$primary"; else kill -STOP "${pid_of[silo-$primary]}"; fi
  sleep 2 # questions about the cluster would take processor time from the failover
  until_cluster "$registry" "\"primary\":\"node-$secondary\",\"secondary\":\"node-$registry\""
  since >"$work/pauses"
  read -r increment publish <"$work/pauses"
  echo "$increment" >>"$work/$kind"
  echo "$publish" >>"$work/$kind-publish"
  say "$kind, round $(wc -l <"$work/$kind") of $rounds: INCR $increment ms, PUBLISH $publish ms"
  if [[ $kind == disk ]]; then rm "$work/syncs-$primary"; else kill -CONT "${pid_of[silo-$primary]}"; fi
  until_complete "$registry" 3 # the former primary would first report its old view, and then restart
}

# sicken_new_cluster KIND ROUNDS: runs so many rounds in one new cluster.
sicken_new_cluster() {
  local round name
  start_anew
  if [[ $1 != first ]]; then sleep $warm_up_seconds; fi
  for ((round = 0; round < $2; round++)); do sicken "$1"; done
  end_writing
  for name in gateway silo-{1,2,3}; do stop "$name"; done
  rm -r "$work/data" "$work"/silo-?.log
}

# leader: prints the number of the etcd member that reports to be the leader.
leader() {
  local number status
  for number in 1 2 3; do
    status=$(curl -fsS -m 5 -d '{}' "${members[number - 1]}/v3/maintenance/status")
    if [[ $(sed -nE 's/.*"member_id":"([0-9]+)".*/\1/p' <<<"$status") == $(sed -nE 's/.*"leader":"([0-9]+)".*/\1/p' <<<"$status") ]]; then echo "$number"; fi
  done
}

# lose_leader: kills etcd's leader under load. Otherwise like lose.
lose_leader() {
  local lost
  write_on etcd "${members[@]}"
  sleep 3
  lost=$(leader)
  since >/dev/null
  stop "etcd-$lost"
  ready "etcd-$((lost % 3 + 1))" "${members[lost % 3]}/health"
  since >"$work/now"
  start_member "$lost"
  ready "etcd-$lost" "${members[lost - 1]}/health"
  end_writing
}

# rounds_of FILE ROUNDS COMMAND...: runs until so many rounds are valid. Writes their outages to the file.
rounds_of() {
  local file=$1 count=$2 round=0 tries=0
  shift 2
  : >"$work/$file"
  while ((round < count)); do
    ((++tries <= 5 * count)) || { say "too few rounds of '$*' were valid"; exit 1; }
    "$@"
    if [[ ! -e $work/now ]]; then continue; fi
    cut -d' ' -f1 "$work/now" >>"$work/$file"
    say "$file, round $((++round)) of $count: $(cut -d' ' -f1 "$work/now") ms; $(cut -d' ' -f2,3 "$work/now" | sed 's/ / writes acknowledged, /') tries failed"
    rm "$work/now"
  done
}

if wants frozen; then sicken_new_cluster frozen "$rounds"; fi
if wants first; then for _ in $(seq "$rounds"); do sicken_new_cluster first 1; done; fi
if wants disk; then sicken_new_cluster disk "$rounds"; fi

if wants killed stopped both secondary small; then
  start_silos
  say "warming up"
  write_on v1 "${nodes[@]}"
  sleep $warm_up_seconds
  end_writing
fi
if wants killed; then rounds_of killed "$rounds" lose kill; fi
if wants stopped; then rounds_of stopped "$fewer" lose stop; fi
if wants both; then rounds_of both "$fewer" lose both; fi
if wants secondary; then rounds_of secondary "$fewer" pause_secondary; fi
if wants small; then
  until_complete 1 3
  stop silo-3
  start_silo 3 --Diststore:Masters:Eligible=false
  until_complete 3 3
  rounds_of small-primary "$rounds" lose_beside_small primary
  rounds_of small-secondary "$rounds" lose_beside_small secondary
fi
if wants killed stopped both secondary small; then for number in 1 2 3; do stop "silo-$number"; done; fi

if wants etcd; then
  start_etcd
  rounds_of etcd "$rounds" lose_leader
fi

# row NAME FILE [MEDIAN MAX]: prints a row of the table, with the targets in milliseconds.
row() {
  local median max targets=" | |"
  [[ -e $work/$2 ]] || return 0
  median=$(median "$work/$2") max=$(sort -g "$work/$2" | tail -1)
  if (($# > 2)); then
    targets="median under $3${4:+, maximum under $4} | $(met "$median" '<' "$3")${4:+, $(met "$max" '<' "$4")} |"
  fi
  echo "| $1 | $(wc -l <"$work/$2") | $median | $max | $targets"
}
echo
echo "\`bench/failover.sh $*\`: milliseconds from the last acknowledgement before to the first one after, over 64 writers of 100-byte values," \
  "three silos, data on $disk, $(nproc) cores shared with the writers$(! wants etcd || etcd --version | awk '/^etcd/ { print "; etcd " $3 ", three members, JSON gateway" }')."
if wants frozen first disk; then echo "The rows with a gateway show the longest command of its nine Redis clients."; fi
echo
echo "| lost under writes | rounds | median ms | maximum ms | target | |"
echo "| --- | --- | --- | --- | --- | --- |"
row "primary, kill -9" killed 600 3000
row "primary, SIGSTOP" stopped 3000
row "primary and registry on one silo, kill -9" both 2000
row "secondary, SIGSTOP" secondary 2000
row "primary beside a small third node, kill -9" small-primary 1000
row "secondary beside a small third node, kill -9" small-secondary 1000
row "primary, SIGSTOP: INCR at a gateway" frozen 1200 2000
row "primary, SIGSTOP: PUBLISH at a gateway" frozen-publish 1200 2000
row "primary of a new cluster, SIGSTOP: INCR at a gateway" first 1200 2000
row "primary of a new cluster, SIGSTOP: PUBLISH at a gateway" first-publish 1200 2000
row "primary's disk hangs: INCR at a gateway" disk 2500 2500
row "primary's disk hangs: PUBLISH at a gateway" disk-publish 2500 2500
row "etcd's leader, kill -9" etcd
