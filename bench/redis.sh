#!/usr/bin/env bash
# Measures the Redis protocol with redis-benchmark: Redis, Garnet and three nodes on this machine, in turns. Prints a table in Markdown.
#
#   bench/redis.sh [ROUNDS [SECONDS]]        default: 5 rounds of about 3 s for each case
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-5} seconds=${2:-3}
garnet_version=2.2.13 connections=50 bytes=100 keys=1000
need curl wrk dotnet redis-server redis-benchmark:redis-tools
disk=$(on_disk)
publish src/Silo
dotnet tool install garnet-server --version $garnet_version --tool-path "$work/garnet" >"$work/build.log"

newest=$((base + 6)) copies=$((base + 7))
start redis redis-server --bind 127.1.5.1 --port "$free_port" --save ''
start synced redis-server --bind 127.1.5.2 --port "$free_port" --save '' --appendonly yes --appendfsync always
start garnet "$work/garnet/garnet-server" --bind 127.1.5.3 --port "$free_port" --memory 1g --index 64m
start_silos --Diststore:Redis:Port=$newest --Diststore:Redis:CopiesPort=$copies
curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
until_complete 1 3
primary=$(host_with primary) other=$(host_with copies)
write_put_script

# The cases, as "HOST PORT COMMAND". Each runs without a pipeline, and with 16 commands in one.
cases=(redis garnet copies primary other synced set)
declare -A target=(
  [redis]="127.1.5.1 $free_port get" [garnet]="127.1.5.3 $free_port get" [synced]="127.1.5.2 $free_port set"
  [copies]="$other $copies get" [primary]="$primary $newest get" [other]="$other $newest get" [set]="$primary $newest set")
declare -A requests

# rate HOST PORT COMMAND PIPELINE REQUESTS: prints the commands per second. SET writes mostly new keys, as the PUT does.
# redis-benchmark fails at the first error reply.
rate() {
  redis-benchmark -h "$1" -p "$2" -t "$3" -P "$4" -n "$5" -c $connections -d $bytes -r "$([[ $3 == get ]] && echo $keys || echo 100000000)" --csv |
    awk -F'"' 'NR == 2 { printf "%.0f\n", $4 }'
}

value=$(head -c $bytes /dev/zero | tr '\0' x)
for name in redis garnet primary; do
  read -r host port _ <<<"${target[$name]}"
  seq -f "SET key:%012g $value" 0 $((keys - 1)) | redis-cli -h "$host" -p "$port" >/dev/null
done

# Round 0 warms up, and finds the number of requests that takes the seconds.
for ((round = 0; round <= rounds; round++)); do
  say "round $round of $rounds"
  for depth in 1 16; do
    for name in "${cases[@]}"; do
      # shellcheck disable=SC2086 # three words
      now=$(rate ${target[$name]} $depth "${requests[$name-$depth]:-$((60000 * (depth > 1 ? 4 : 1)))}")
      requests[$name-$depth]=$((now * seconds))
      ((round == 0)) || echo "$now" >>"$work/$name-$depth"
    done
  done
  now=$(load_with put $connections "$seconds" "http://$primary:$base" "/v1/kv/put-$round-")
  ((round == 0)) || echo "${now%% *}" >>"$work/put"
done

# row TEXT CASE BASE BASE-TEXT [TARGET]
row() {
  local ratio
  paste "$work/$2" "$work/$3" | awk '{ printf "%.2f\n", $1 / $2 }' >"$work/ratio"
  ratio=$(median "$work/ratio")
  echo "| $1 | $(median "$work/$2") | $ratio of $4 | ${5:+$5, $(met "$ratio" '>=' "$5")} |"
}

echo
echo "\`bench/redis.sh $rounds $seconds\`: medians, $connections connections, values of $bytes bytes, $(nproc) cores for all processes, $disk."
echo
echo "| case | commands/s | ratio | target |"
echo "| --- | --- | --- | --- |"
for depth in 1 16; do
  if ((depth == 1)); then with='' targets=(0.9 0.7 0.5 1.2); else with=', `-P 16`' targets=(0.9 0.8 0.7 4); fi
  row "Garnet's \`GET\`$with" garnet-$depth redis-$depth Redis
  row "\`GET\` from copies$with" copies-$depth garnet-$depth Garnet "${targets[0]}"
  row "newest \`GET\` at the primary$with" primary-$depth garnet-$depth Garnet "${targets[1]}"
  row "newest \`GET\` at another node$with" other-$depth garnet-$depth Garnet "${targets[2]}"
  row "\`SET\`$with" set-$depth put "HTTP's PUT" "${targets[3]}"
  row "\`SET\`$with" set-$depth synced-$depth 'Redis with `appendfsync always`'
done
