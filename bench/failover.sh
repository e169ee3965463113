#!/usr/bin/env bash
# Measures the write outage when a master is lost: the longest time without an acknowledgement for any of 64 writers.
# They use all nodes, and send a failed write to the next one at once. Both masters sync every write to disk.
#
# In three silos, the primary is killed, then stopped (SIGSTOP), then killed together with the registry. The secondary
# is stopped too. Then the third silo gets Masters:Eligible=false, and either master is killed. For comparison, the
# leader of three etcd members is killed under the same load. Prints a table in Markdown.
#
#   bench/failover.sh [ROUNDS [KIND...]]        default: 10 rounds; a third as many with SIGSTOP and with the registry
#                                               kinds: killed stopped both secondary small etcd; default: all
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-10}
kinds=" ${*:2} "
fewer=$(((rounds + 2) / 3))
disk=$(on_disk)
wants() { [[ $kinds == '  ' || $kinds == *" $1 "* ]]; }
need curl dotnet
if wants etcd; then need etcd:etcd-server; fi
build src/Silo bench/Load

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

# had_registry: succeeds if the lost primary still had the registry.
had_registry() { [[ $(grep -E 'The registry (runs on|leaves) this node' "$work/silo-$primary.log" | tail -1) == *'runs on'* ]]; }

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
  if [[ $how == both ]] && ! had_registry; then rm "$work/now"; fi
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

start_silos
say "warming up"
write_on v1 "${nodes[@]}"
sleep 10
end_writing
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
for number in 1 2 3; do stop "silo-$number"; done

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
echo
echo "| lost under writes | rounds | median ms | maximum ms | target | |"
echo "| --- | --- | --- | --- | --- | --- |"
row "primary, kill -9" killed 600 3000
row "primary, SIGSTOP" stopped 3000
row "primary and registry on one silo, kill -9" both 2000
row "secondary, SIGSTOP" secondary 2000
row "primary beside a small third node, kill -9" small-primary 1000
row "secondary beside a small third node, kill -9" small-secondary 1000
row "etcd's leader, kill -9" etcd
