#!/usr/bin/env bash
# Measures what the design is for: skewed reads of a program whose servers are across a network. The program reads the key
# of rank N with a probability of about 1 / N (Zipf's law). It reads in turns from:
#   node     the local cache port of a cache-only node on its own machine
#   valkey   a Valkey on the servers' machine
#   replica  a replica of that Valkey on its own machine
# Meanwhile a writer on the servers' machine overwrites keys by the same law.
#
# The two machines are network namespaces. All packets between them pass VDE's wirefilter, also those of cache misses and
# of the replication. Unlike netem, it needs no kernel module. It counts whole milliseconds, so it delays one direction.
#
# Prints a table in Markdown. Needs root. Installs Valkey like redis.sh.
#
#   bench/nearby.sh [ROUNDS [SECONDS [KEYS]]]        default: 3 rounds of 10 s, 10,000 keys; about five minutes
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-3} seconds=${2:-10} keys=${3:-10000}
delay_ms=1 writes_per_second=100
need_root
need curl dotnet ip:iproute2 ping:iputils-ping vde_switch:vde-switch wirefilter:vde-wirefilter
need_peers
disk=$(on_disk)
publish src/Silo
build bench/Load

declare -A read_at=([node]=127.0.0.1:6380 [valkey]=$network.1:6400 [replica]=127.0.0.1:6400)
declare -A write_at=([node]=127.0.0.1:6379 [valkey]=$network.1:6400 [replica]=$network.1:6400)
declare -A text_of=([node]='a cache-only node beside the program' [valkey]='Valkey across the network' [replica]='a local replica of Valkey')
declare -A misses_at

# Both relays exit at the end of their input. A FIFO that is also open for writing has no end.
start_relay() { start_on servers "$1" bash -c 'exec "$@" <>relay-input' - "$@"; } # COMMAND...

create_network() {
  create_machine servers
  create_machine program
  on servers ip tuntap add eth0 mode tap
  on servers ip tuntap add far mode tap
  mkfifo "$work/relay-input"
  start_relay vde_switch --hub --tap eth0 --sock "$work/hub"
  within 10 test -S "$work/hub/ctl"
  start_relay wirefilter --vde-plug "$work/hub:tap://far" --delay LR$delay_ms
  until_logged wirefilter-servers starting
  on servers ip link set far netns "${pid_of[machine-program]}"
  on program ip link set far name eth0
  connect_machine servers 1 2 3
  connect_machine program 4
}

start_node() { # MACHINE NUMBER OPTION...
  start_on "$1" "node-$2" dotnet "$(program src/Silo Diststore.Silo)" "${common[@]}" --Diststore:Node:Name="node-$2" \
    --Diststore:Node:Address="$network.$2" --Diststore:Cluster:Join="$network.1,$network.2,$network.3" \
    --Diststore:Http:Port=$((8180 + $2)) --Diststore:Security:AllowInsecure=true "${@:3}"
}

load_on() { on "$1" dotnet "$(program bench/Load Diststore.Load)" redis --keys "$keys" --seconds "$seconds" "${@:2}"; }
fill() { load_on servers --server "${write_at[$1]}" --command fill --pipeline 16 >/dev/null; }
takes_writes() { [[ $(on "$1" timeout 20 "$peers/valkey-cli" -p "$2" set ready 1 2>>"$work/ask.log") == OK ]]; } # MACHINE PORT

start_diststore() {
  start_node servers 1 --Diststore:Redis:Port=6379
  start_node servers 2
  start_node servers 3
  within 120 takes_writes servers 6379
  fill node
  start_node program 4 --Diststore:Masters:Eligible=false --Diststore:Redis:LocalCachePort=6380
  within 120 takes_writes program 6380
}

start_valkey() { # MACHINE OPTION...
  mkdir "$work/valkey-$1"
  start_on "$1" valkey "$peers/valkey-server" --port 6400 --dir "$work/valkey-$1" --protected-mode no --save '' "${@:2}"
}

start_valkeys() {
  start_valkey servers --repl-diskless-sync-delay 0
  until_logged valkey-servers 'Ready to accept'
  fill valkey
  start_valkey program --replicaof $network.1 6400
  until_logged valkey-program 'Finished with success'
}

# record SERVER CONNECTIONS: adds a round of reads beside the writer. Fails at the first error or missing key.
record() {
  load_on servers --server "${write_at[$1]}" --command set --skewed 1 --connections 4 --arrivals $writes_per_second >/dev/null &
  local writer=$!
  load_on program --server "${read_at[$1]}" --command get --skewed 1 --connections "$2" --percentiles 1 >"$work/figures"
  wait $writer
  add_round "$1" "$work/figures"
}

# cache_counts: prints the reads and the misses of the cache-only node since its start.
cache_counts() { on program curl -fsS -m 5 "http://$network.4:8184/metrics" | reads_and_misses; }

# round_trip: prints the median of 100 pings in ms.
round_trip() {
  on program ping -c 100 -i 0.01 -w 10 $network.1 | sed -nE 's/.*time=([0-9.]+) ms/\1/p' >"$work/pings"
  rounded "$(median "$work/pings")"
}

create_network
idle=$(round_trip)
start_diststore
start_valkeys
say "warming up for $warm_up_seconds s"
seconds=$warm_up_seconds record node 50

echo "\`bench/nearby.sh $rounds $seconds $keys\`: medians, values of 100 bytes, $writes_per_second writes a second," \
  "$(nproc) cores for all processes, $disk."
echo
echo "| connections | skewed \`GET\` at | a second | median, ms | 99 %, ms | cache misses, % |"
echo "| --- | --- | --- | --- | --- | --- |"
for connections in 1 50; do
  rm "$work"/*.rates
  before=$(cache_counts)
  for ((round = 1; round <= rounds; round++)); do
    for server in node valkey replica; do record $server $connections; done
  done
  after=$(cache_counts)
  misses_at[node]=$(rounded "$(awk '{ print 100 * ($4 - $2) / ($3 - $1) }' <<<"$before $after")")
  for server in node valkey replica; do
    echo "| $connections | ${text_of[$server]} | $(rounded_median $server) | $(rounded_median $server.p50) |" \
      "$(rounded_median $server.p99) | ${misses_at[$server]:-} |"
  done
done

seconds=3 record valkey 50 &
loaded=$(sleep 1 && round_trip) # the load needs a moment to start
wait $!
echo
echo "The network's delay is simulated. The median round trip of ping was $idle ms without load, and $loaded ms while 50"
echo "connections read from Valkey across it."
