#!/usr/bin/env bash
# Measures the delay from PUBLISH to receipt, at Redis and at nodes, in turns. Prints a table in Markdown.
#
#   bench/messages.sh [ROUNDS [SECONDS [RATE]]]        default: 5 rounds of 10 s for each case, 1,000 messages per second
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-5} seconds=${2:-10} rate=${3:-1000}
need curl dotnet redis-server
publish src/Silo src/Gateway
build bench/Load
port=$((base + 6))
start redis redis-server --bind 127.1.5.1 --port $port --save ''
start_silos --Diststore:Redis:Port=$port
start_gateway --Diststore:Redis:Port=$port
curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
until_complete 1 3

cases=(Redis 'at the primary' 'at another node' 'at three nodes and a gateway')
hosts=(127.1.5.1 "$(host_with primary)" "$(host_with copies)" '127.1.3.1,127.1.3.2,127.1.3.3,127.0.0.1')
for ((round = 0; round <= rounds; round++)); do
  say "round $round of $rounds"
  for i in "${!cases[@]}"; do
    dotnet "$(program bench/Load Diststore.Load)" messages --hosts "${hosts[i]}" --port $port --seconds "$seconds" --rate "$rate" >>"$work/case-$i"
  done
  ((round > 0)) || rm "$work"/case-* # it warms up
done

echo
echo "\`bench/messages.sh $rounds $seconds $rate\`: medians, 10 publishers, 10 channels with 10 subscribers each, $(nproc) cores for all processes."
echo
echo "| case | messages/s | median, µs | 99th percentile, µs |"
echo "| --- | --- | --- | --- |"
for i in "${!cases[@]}"; do
  echo "| ${cases[i]} |$(for column in 1 2 3; do printf ' %s |' "$(median <(cut -d' ' -f$column "$work/case-$i"))"; done)"
done
