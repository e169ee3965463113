#!/usr/bin/env bash
# Compares GET, SET and job queues with peers that have a replica or a slow disk, in turns.
# wide.sh has the other commands. Prints tables in Markdown.
#   - Valkey makes the same promise: it has a replica, both sync each write, and WAITAOF follows each pipeline of writes.
#   - Valkey with its default settings has no replica, and syncs nothing before it replies.
#   - Kvrocks syncs each write to one disk.
# The reads get random keys that have an expiry, as sessions do. Installs the peers from conda-forge with micromamba,
# unless BENCH_PEERS names a folder that has them. BENCH_CASES selects some of the parts:
#   peers    GET and SET, against the peers; draws docs/images/speed.svg
#   slow     the same on a simulated slow disk (slow-disk.c), with a fiftieth of the keys, because Kvrocks fills slowly;
#            adds them to that chart, and needs at least 50,000 keys
#   latency  a lone writer, and random arrivals, on both disks; for BENCH_COMPARE
#   gateway  GET, SET and jobs of BullMQ through a gateway, on both disks, against Valkey behind HAProxy and a cache node
#   costs    thread switches and processor time for each write, on each node
#   jobs     jobs of BullMQ, against Valkey
#   backlog  BRPOP from a list of KEYS jobs, against the same from 10,000
#   wakeups  from LPUSH to a waiting BRPOP at another node, against a lone SET
#   blocked  the processor time that 1,000 blocked workers add to an idle cluster
#
#   bench/redis.sh [ROUNDS [SECONDS [KEYS]]]        default: 5 rounds of 3 s, a million keys
# shellcheck disable=SC2016 # the backticks in the cases are Markdown
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-5} seconds=${2:-3} keys=${3:-1000000}
need curl dotnet
disk=$(on_disk)
publish src/Silo
build bench/Load

# --- Servers.
stop_valkeys() {
  stop valkey
  stop replica
}
start_default_valkey() {
  start_valkey default 127.1.5.4
  until_logged default 'Ready to accept'
}
newest=$((base + 6)) cache=$((base + 7))
declare -A address
start_nodes() { # OPTION...
  start_silos --Diststore:Redis:Port=$newest --Diststore:Redis:LocalCachePort=$cache "$@"
  curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
  until_complete 1 3
  address=(
    [valkey]=127.1.5.1:$free_port [kvrocks]=127.1.5.3:$free_port [default]=127.1.5.4:$free_port
    [all]=$(first_nodes 3 $newest)
    [primary]=$(host_with primary):$newest [secondary]=$(host_with secondary):$newest
    [other]=$(host_with cache):$newest [cache]=$(host_with cache):$cache)
}
replace_nodes() { # OPTION...
  for number in 1 2 3; do stop silo-$number; done
  rm -r "$work/data"
  start_nodes "$@"
}
selected() { [[ " ${BENCH_CASES:-peers slow latency gateway costs jobs backlog wakeups blocked} " == *" $1 "* ]]; }
if selected slow && ((keys < 50000)); then
  say "the part slow needs at least 50,000 keys, because its warm-up reads 1,000 of a fiftieth of them"
  exit 2
fi
if selected gateway; then
  need haproxy
  publish src/Gateway
fi
if selected gateway || selected jobs || selected backlog || selected wakeups || selected blocked; then
  need_node_packages workers.js
fi
start_nodes

# rate SERVER COMMAND CONNECTIONS PIPELINE [KEYS [OPTION...]]: prints the commands per second. Fails at the first error or miss.
rate() {
  local waitaof=0
  # The replica reports its fsync only once a second unless further writes arrive, so a lone writer sends no WAITAOF.
  if [[ $1 == valkey* && $2 != get && $3 != 1 ]]; then waitaof=1; fi
  dotnet "$(program bench/Load Diststore.Load)" redis --server "${address[$1]}" --command "$2" --connections "$3" \
    --pipeline "$4" --keys "${5:-$keys}" --seconds "$seconds" --waitaof $waitaof "${@:6}"
}

# ratio_of NAME NAME: prints the median of the rounds' ratios of two files of rates.
ratio_of() {
  paste "$work/$1.rates" "$work/$2.rates" | awk '{ printf "%.2f\n", $1 / $2 }' >"$work/ratios"
  median "$work/ratios"
}

# on_slow_disk COMMAND...: runs a command. The servers that it starts have the slow disk.
on_slow_disk() {
  need gcc
  gcc -shared -fPIC -O2 -o "$work/slow-disk.so" "$root/bench/slow-disk.c"
  LD_PRELOAD=$work/slow-disk.so "$@"
}

# --- The cases for the peers, as "TEXT|NODE|TARGET|WRITERS|COMMAND CONNECTIONS PIPELINE [KEYS]". The target is a ratio to
# Valkey. The writers are further connections that send SET. The reads come first, because SET removes the expiry of a key.
fast_cases=(
  '`GET`, one connection|primary|0.6|0|get 1 1'
  '`GET`, 50 connections|primary|0.6|0|get 50 1'
  '`GET`, 50 connections, pipelines of 16|primary|0.7|0|get 50 16'
  '`GET` at a cache node, 50 connections|other|0.3|0|get 50 1'
  '`GET` from a local cache, 50 connections|cache||0|get 50 1 1000'
  '`GET`, 10 connections, beside 10 writers|primary||10|get 10 1'
  '`SET`, one connection; Valkey without `WAITAOF`|primary||0|set 1 1'
  '`SET`, 10 connections|primary||0|set 10 1'
  '`SET`, 50 connections|primary|0.65|0|set 50 1'
  '`SET`, 50 connections, pipelines of 16|primary|0.35|0|set 50 16')
slow_cases=(
  '`GET`, 10 connections, beside 10 writers|primary|3|10|get 10 1'
  '`SET`, one connection; Valkey without `WAITAOF`|primary||0|set 1 1'
  '`SET`, 10 connections|primary|1.7|0|set 10 1'
  '`SET`, 50 connections|primary|1.1|0|set 50 1'
  '`SET`, 50 connections at three nodes|all||0|set 50 1'
  '`SET`, 50 connections, pipelines of 16|primary||0|set 50 16')

start_peers() {
  start_valkeys
  start_default_valkey
  start_kvrocks
}

# record SERVER WRITERS COMMAND CONNECTIONS PIPELINE [KEYS [OPTION...]]: adds a round's commands per second to SERVER.rates,
# and its median and 99th percentile in ms to SERVER.p50.rates and SERVER.p99.rates.
record() {
  local writers=''
  if (($2 > 0)); then
    rate "$1" set "$2" 1 >/dev/null &
    writers=$!
  fi
  rate "$1" "$3" "$4" "$5" "${6:-$keys}" --percentiles 1 "${@:7}" >"$work/figures"
  [[ -z $writers ]] || wait "$writers"
  add_round "$1" "$work/figures"
}

# Sends all kinds of load at once. Few connections leave processor time for the compiler.
warm_up_nodes() {
  local seconds=$warm_up_seconds reads pipelines
  say "warming up for $seconds s"
  address[every]=${address[all]},${address[cache]}
  rate every get 4 1 1000 >/dev/null &
  reads=$!
  rate primary get 1 16 >/dev/null &
  pipelines=$!
  rate all set 10 1 1000 >/dev/null
  wait $reads
  wait $pipelines
}

# compare_peers DISK CASE...: prints a table, adds its ratios to the chart, and stops the peers.
compare_peers() {
  local row
  for server in valkey default kvrocks primary; do
    say "filling $server"
    rate $server fill 50 64 >/dev/null
  done
  warm_up_nodes
  echo
  echo "| $1: a second (99 % in ms) | Diststore | Valkey | Valkey, default | Kvrocks | ratio to Valkey | target |"
  echo "| --- | --- | --- | --- | --- | --- | --- |"
  for case in "${@:2}"; do
    IFS='|' read -r text node target writers load <<<"$case"
    read -r -a load <<<"$load"
    record "$node" "$writers" "${load[@]}" # warms up
    rm -f "$work"/*.rates
    for ((round = 1; round <= rounds; round++)); do
      for server in "$node" valkey default kvrocks; do record "$server" "$writers" "${load[@]}"; done
    done
    row="| $text |"
    for server in "$node" valkey default kvrocks; do
      row+=" $(rounded_median "$server") ($(rounded_median "$server.p99")) |"
    done
    ratio=$(ratio_of "$node" valkey)
    echo "$row $(rounded "$ratio") | ${target:+$target, $(met "$ratio" '>=' "$target")} |"
    echo "$1|$text|$(rounded "$ratio")" >>"$work/chart"
  done
  stop_valkeys
  stop default
  stop kvrocks
}

# --- Writers that a commit delay cannot help must not pay for it. The arrivals are about a fifth of what two cores manage.
measure_latency() { # DISK ARRIVALS-PER-SECOND
  seconds=$((rounds * seconds)) rate primary set 50 1 >/dev/null # warms up
  echo
  echo "| $1: \`SET\` in ms | median | 99 % |"
  echo "| --- | --- | --- |"
  for case in "a lone writer|1|0" "$2 random arrivals a second|50|$2"; do
    IFS='|' read -r text connections arrivals <<<"$case"
    rm -f "$work"/*.rates
    for ((round = 1; round <= rounds; round++)); do record primary 0 set "$connections" 1 "$keys" --arrivals "$arrivals"; done
    echo "| $text | $(median "$work/primary.p50.rates") | $(median "$work/primary.p99.rates") |"
  done
}

# --- One address for all servers: a gateway, or HAProxy before Valkey. A cache node is also one hop away from the primary.
# The cases are "DISK|TEXT|FURTHER SERVERS|TARGET|LOAD". The target is the gateway's ratio to the cache node.
gateway_cases=(
  'fast|`GET`, one connection|other|0.9|get 1 1'
  'fast|`GET`, 50 connections|other|0.75|get 50 1'
  'fast|`SET`, one connection; Valkey without `WAITAOF`|other|0.9|set 1 1'
  'fast|`SET`, 50 connections|other default-proxy|0.9|set 50 1'
  'fast|jobs of BullMQ; Valkey without `WAITAOF`|||jobs'
  'slow|`SET`, 50 connections|||set 50 1'
  'slow|`SET`, 50 connections, pipelines of 16|||set 50 16'
  'slow|jobs of BullMQ; Valkey without `WAITAOF`|||jobs'
  'slow|the same with a backlog of 1,000|||jobs 1000')

start_proxy() { # SERVER HOST
  address[$1-proxy]=$2:$free_port
  configure_haproxy "$1-proxy" "$2:$free_port" '' "${address[$1]}"
  start "$1-proxy" haproxy -db -f "$work/$1-proxy.conf"
  within 10 "$peers/valkey-cli" -h "$2" -p "$free_port" ping >/dev/null 2>&1
}

# The disk becomes slow while the servers run, because new nodes would have to warm up again.
start_behind_one_address() {
  SLOW_SYNCS=$work/slow-syncs on_slow_disk replace_nodes
  SLOW_SYNCS=$work/slow-syncs on_slow_disk start_valkeys
  start_default_valkey
  start_proxy valkey 127.1.5.5
  start_proxy default 127.1.5.6
  start_gateway --Diststore:Redis:Port="$free_port"
  address[gateway]=127.0.0.1:$free_port
  address[both]=${address[gateway]},${address[other]}
}

# Like warm_up_nodes, with the loads of the gateway.
warm_up_gateway() {
  local seconds=$warm_up_seconds reads writes
  say "warming up for $seconds s"
  rate gateway fill 50 16 1000 >/dev/null
  rate both get 4 1 1000 >/dev/null &
  reads=$!
  rate both set 10 1 >/dev/null &
  writes=$!
  workers jobs "${address[gateway]}" $seconds >/dev/null
  wait $reads
  wait $writes
}

# gateway_row DISK TEXT FURTHER-SERVERS TARGET LOAD: measures a case, and prints its row.
gateway_row() {
  local server load row
  read -r -a load <<<"$5"
  if [[ $1 == slow ]]; then truncate -s 2 "$work/slow-syncs"; fi # the size is the delay in ms
  rm -f "$work"/*.rates
  for ((round = 1; round <= rounds; round++)); do
    for server in gateway valkey-proxy $3; do
      if [[ $5 == jobs* ]]; then
        workers jobs "${address[$server]}" "$seconds" "${load[@]:1}"
      else
        rate "$server" "${load[@]}"
      fi >>"$work/$server.rates"
    done
  done
  rm -f "$work/slow-syncs"
  row="| $1 | $2 | $(rounded_median gateway) | $(rounded_median valkey-proxy) | $(rounded "$(ratio_of gateway valkey-proxy)") |"
  if [[ $3 == *default* ]]; then row+=" $(rounded_median default-proxy)"; fi
  if [[ $3 == *other* ]]; then
    ratio=$(ratio_of gateway other)
    echo "$row | $(rounded_median other) | $(rounded "$ratio") | $4, $(met "$ratio" '>=' "$4") |"
  else
    echo "$row | | | |"
  fi
  echo "- $1 disk, $2: $(paste -s -d ' ' "$work/gateway.rates")" >>"$work/gateway-rounds"
}

# Leaves a new cluster that has slow-disk.c loaded.
compare_gateway() {
  local speed further
  start_behind_one_address
  warm_up_gateway
  for server in gateway valkey-proxy default-proxy; do rate $server fill 50 16 >/dev/null; done
  echo
  echo "| disk | a second | gateway | Valkey behind HAProxy | ratio | the same, default | cache node | gateway to cache node | target |"
  echo "| --- | --- | --- | --- | --- | --- | --- | --- | --- |"
  for case in "${gateway_cases[@]}"; do
    IFS='|' read -r speed text further target load <<<"$case"
    gateway_row "$speed" "$text" "$further" "$target" "$load"
  done
  echo
  awk '/VmRSS/ { printf "The gateway then has %d MiB of memory.\n", $2 / 1024 }' "/proc/${pid_of[gateway]}/status"
  echo "These are its rounds. If they keep rising, the warm-up was too short."
  echo
  cat "$work/gateway-rounds"
  for server in gateway valkey-proxy default-proxy default; do stop $server; done
  stop_valkeys
}

# --- What a write costs each node. Times are noisy, but the switches of threads repeat.
# switches_of PID: prints how often the threads of a process have left a core. A thread that ends takes its count along.
switches_of() { { cat "/proc/$1"/task/*/status 2>/dev/null || true; } | awk '/ctxt_switches/ { all += $2 } END { print all }'; }

# costs_of TEXT SERVER COMMAND CONNECTIONS PIPELINE: prints a row.
costs_of() {
  local role commands row="| $1 |" roles=(primary secondary other)
  local -A pid switches ticks
  for role in "${roles[@]}"; do pid[$role]=${pid_of[silo-$(sed -E 's/.*\.([0-9]+):.*/\1/' <<<"${address[$role]}")]}; done
  seconds=$((rounds * seconds)) rate "${@:2}" >/dev/null # warms up
  rm -f "$work"/*.switches "$work"/*.times
  for ((round = 1; round <= rounds; round++)); do
    for role in "${roles[@]}"; do switches[$role]=$(switches_of "${pid[$role]}") ticks[$role]=$(ticks_of "${pid[$role]}"); done
    commands=$(($(rate "${@:2}") * seconds))
    for role in "${roles[@]}"; do
      awk -v all=$(($(switches_of "${pid[$role]}") - switches[$role])) -v n=$commands \
        'BEGIN { printf "%.1f\n", all / n }' >>"$work/$role.switches"
      echo $((($(ticks_of "${pid[$role]}") - ticks[$role]) * 1000000 / $(getconf CLK_TCK) / commands)) >>"$work/$role.times"
    done
  done
  for role in "${roles[@]}"; do row+=" $(median "$work/$role.switches"); $(median "$work/$role.times") µs |"; done
  echo "$row"
}

# A GET at the third node is one grain call to the primary and little else. So it shows the least that a call costs.
measure_costs() {
  rate primary fill 50 64 1000 >/dev/null
  echo
  echo "| switches and processor time for each command | primary | secondary | third node |"
  echo "| --- | --- | --- | --- |"
  costs_of 'a lone `GET` at the third node' other get 1 1 1000
  costs_of 'a lone `SET`' primary set 1 1
  costs_of '`SET`, 50 connections' primary set 50 1
  costs_of '`SET`, pipelines of 16' primary set 50 16
}

# --- Job queues. Their clients send no WAITAOF, so here Valkey does not wait for its replica.
workers() { node "$work/workers.js" "$@"; }

compare_jobs() {
  start_valkeys
  rm -f "$work"/*.rates
  for server in primary other; do workers jobs "${address[$server]}" $((2 * rounds * seconds)) >/dev/null; done # warms up
  for ((round = 1; round <= rounds; round++)); do
    for server in primary other valkey; do workers jobs "${address[$server]}" "$seconds" >>"$work/$server.rates"; done
  done
  stop_valkeys
  echo
  echo "| jobs of BullMQ a second, 50 at once | Diststore | Valkey | ratio to Valkey | target |"
  echo "| --- | --- | --- | --- | --- |"
  for node in primary other; do
    ratio=$(ratio_of $node valkey)
    echo "| at the ${node/other/third node} | $(median "$work/$node.rates") | $(median "$work/valkey.rates") |" \
      "$ratio | 0.45, $(met "$ratio" '>=' 0.45) |"
  done
}

# Each round fills both lists up, and takes as many jobs from each as the short one has.
compare_backlogs() {
  local short=$((keys < 10000 ? keys / 2 : 10000))
  start_valkeys
  echo
  echo "| \`BRPOP\` a second, 50 connections | $short jobs | $keys jobs | ratio | target |"
  echo "| --- | --- | --- | --- | --- |"
  for server in primary valkey; do
    for ((round = 0; round <= rounds; round++)); do
      if ((round <= 1)); then rm -f "$work"/*.rates; fi # the first round warms up
      for size in $short "$keys"; do workers drain "${address[$server]}" "$size" $short >>"$work/$size.rates"; done
    done
    ratio=$(ratio_of "$keys" $short)
    if [[ $server == primary ]]; then text=Diststore target="0.9, $(met "$ratio" '>=' 0.9)"; else text=Valkey target=; fi
    echo "| $text | $(median "$work/$short.rates") | $(median "$work/$keys.rates") | $ratio | $target |"
  done
  stop_valkeys
}

# wakeups_of TEXT PUSHER WAITER [TARGET]: prints a row. The SET goes to the pusher's node.
wakeups_of() {
  for ((round = 0; round <= rounds; round++)); do
    if ((round <= 1)); then rm -f "$work"/*.rates; fi # the first round warms up
    workers wake "${address[$2]}" "${address[$3]}" "$seconds" >"$work/times"
    cut -d ' ' -f 1 "$work/times" >>"$work/set.rates"
    cut -d ' ' -f 2 "$work/times" >>"$work/wake.rates"
  done
  ratio=$(ratio_of wake set)
  echo "| $1 | $(median "$work/set.rates") | $(median "$work/wake.rates") | $ratio | ${4:+$4, $(met "$ratio" '<=' "$4")} |"
}

# Leaves a new cluster without multicast.
compare_wakeups() {
  echo
  echo "| µs | a lone \`SET\` | from \`LPUSH\` to the reply of \`BRPOP\` | ratio | target |"
  echo "| --- | --- | --- | --- | --- |"
  start_valkeys
  wakeups_of Valkey valkey valkey
  stop_valkeys
  wakeups_of "from the primary to the third node" primary other 3
  wakeups_of "from the secondary to the third node" secondary other 3
  replace_nodes --Diststore:Multicast:Enabled=false
  workers wake "${address[secondary]}" "${address[other]}" $((3 * rounds * seconds)) >/dev/null # warms up
  wakeups_of "from the primary, without multicast" primary other 3
  wakeups_of "from the secondary, without multicast" secondary other 3
}

# share_of_core SECONDS: waits so long for the nodes to settle. Prints their percentage of a core during the same time again.
share_of_core() {
  local silos=("${pid_of[silo-1]}" "${pid_of[silo-2]}" "${pid_of[silo-3]}") before
  sleep "$1"
  before=$(ticks_of "${silos[@]}")
  sleep "$1"
  awk -v t=$(($(ticks_of "${silos[@]}") - before)) -v s="$1" -v hz="$(getconf CLK_TCK)" 'BEGIN { printf "%.1f\n", 100 * t / hz / s }'
}

# These nodes keep their published machine code. Compiling better code would take more than the workers, for minutes.
measure_blocked() {
  local blocked idle added
  DOTNET_TieredCompilation=0 replace_nodes
  start blocked node "$work/workers.js" block "${address[all]}" 1000
  until_logged blocked 'are blocked'
  blocked=$(share_of_core $((rounds * seconds)))
  alive blocked
  stop blocked
  idle=$(share_of_core $((rounds * seconds)))
  added=$(awk -v blocked="$blocked" -v idle="$idle" 'BEGIN { printf "%.1f\n", blocked - idle }')
  echo
  echo "Three idle nodes take $idle % of a core, and $blocked % while 1,000 workers block on ten keys."
  echo "The workers add $added %. Target: 5 %, $(met "$added" '<=' 5)."
}

echo
echo "\`bench/redis.sh $rounds $seconds $keys\`: medians, values of 100 bytes, $(nproc) cores for all processes, $disk."
if selected peers; then
  start_peers
  compare_peers "fast disk" "${fast_cases[@]}"
fi
if selected latency; then measure_latency "fast disk" 2500; fi
if selected slow || selected latency; then
  on_slow_disk replace_nodes
  if selected slow; then
    on_slow_disk start_peers
    keys=$((keys / 50)) compare_peers "slow disk" "${slow_cases[@]}"
  fi
  if selected latency; then measure_latency "slow disk" 1500; fi
  replace_nodes
fi
if selected peers; then
  awk -v command="bench/redis.sh $rounds $seconds $keys" -f "$root/bench/chart.awk" "$work/chart" >"$root/docs/images/speed.svg"
fi
if selected costs; then measure_costs; fi
if selected jobs; then compare_jobs; fi
if selected backlog; then compare_backlogs; fi
if selected wakeups; then compare_wakeups; fi
if selected gateway; then compare_gateway; fi
if selected blocked; then measure_blocked; fi
