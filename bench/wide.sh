#!/usr/bin/env bash
# Times each feature through each interface that has it, with small, usual and ten times the usual inputs. Prints tables
# in Markdown, with the worst ratio to a peer first. Three nodes and a gateway take turns with these peers:
#   - for Redis, one Kvrocks and one Valkey, which each sync every write to their disk
#   - for HTTP, the leader of three members of etcd, through gRPC
#
#   bench/wide.sh [ROUNDS [MILLISECONDS]]        default: 3 rounds of 2,000 ms, which takes about half an hour
#
#   BENCH_CASES      a regular expression for the names of the cases, such as 'Redis: H' or 'HTTP: put|job: import'
#   BENCH_AT         the places: some of "primary gateway node" (default: primary gateway); the node is a cache node
#   BENCH_WARM_UP    the seconds of mixed load before the first round (90)
#   BENCH_SEED       the seed of keys and values (1)
#   BENCH_BYTES, BENCH_ELEMENTS, BENCH_ENTRIES
#                    the usual size of a value (10,000), of a collection (1,000) and of a job (10,000)
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-3} milliseconds=${2:-2000} cases=${BENCH_CASES:-.} seed=${BENCH_SEED:-1} entries=${BENCH_ENTRIES:-10000}
warm_up=${BENCH_WARM_UP:-$warm_up_seconds} redis_port=$((base + 8))
read -r -a places <<<"${BENCH_AT:-primary gateway}"
disk=$(on_disk)
need curl jq dotnet etcd:etcd-server /usr/bin/time:time
need_peers
publish src/Silo src/Gateway src/Cli
build bench/Load

# --- Servers.
mkdir "$work/valkey"
start valkey "$peers/valkey-server" --bind 127.1.5.1 --port "$free_port" --dir "$work/valkey" --protected-mode no \
  --save '' --appendonly yes --appendfsync always
start kvrocks "$peers/kvrocks" --bind 127.1.5.3 --port "$free_port" --dir "$work/kvrocks" --rocksdb.write_options.sync yes
start_etcd
start_silos --Diststore:Redis:Port=$redis_port
curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
start_gateway --Diststore:Redis:Port=$redis_port
until_complete 1 3
for leader in "${members[@]}"; do
  [[ $(curl -fsS -d '{}' "$leader/v3/maintenance/status" | jq '.header.member_id == .leader') == false ]] || break
done

declare -A url=([primary]=$(node_with primary) [node]=$(node_with cache) [gateway]=$gateway)
servers=(--redis-peer "Kvrocks=127.1.5.3:$free_port" --redis-peer "Valkey=127.1.5.1:$free_port" --etcd "etcd=${leader#http://}")
for place in "${places[@]}"; do
  address=${url[$place]#http://}
  servers+=(--http "$place=$address" --redis "$place=${address%:*}:$redis_port")
done

# --- Rates.
echo "\`bench/wide.sh $rounds $milliseconds\`: seed $seed, $warm_up s of warm-up, $(nproc) cores for all processes, $disk."
echo
dotnet "$(program bench/Load Diststore.Load)" wide "${servers[@]}" --cases "$cases" --rounds "$rounds" --seed "$seed" \
  --milliseconds "$milliseconds" --warm-up "$warm_up" --bytes "${BENCH_BYTES:-10000}" --elements "${BENCH_ELEMENTS:-1000}"

# --- Jobs. Each runs once for each size. Most need the work of those before, so all run if one is selected.
job_names=(put get import 'import by valkey-cli --pipe into Valkey' keys export backup restore delete expiry apply history rollback sync)
selected() { grep -qP "$cases" <<<"job: $1"; }
printf 'job: %s\n' "${job_names[@]}" | grep -qP "$cases" || exit 0

cli=(dotnet "$(program src/Cli diststore)")
redis_at() { "$peers/valkey-cli" -h "$1" -p "$2" "${@:3}"; } # HOST PORT ARGUMENT...
at_primary() { redis_at "$(host_with primary)" $redis_port "$@"; }
now_ms() { date +%s%3N; }
record() { if selected "$1"; then printf '%s\t%s\t%s\t%s\n' "$@" >>"$work/jobs"; fi; } # NAME SIZE SECONDS KIB
record_since() { record "$1" "$2" "$(awk -v ms=$(($(now_ms) - $3)) 'BEGIN { print ms / 1000 }')" ''; } # NAME SIZE MILLISECONDS

# job NAME SIZE COMMAND...: runs a command, and records its time and its largest memory.
job() {
  local seconds kib
  /usr/bin/time -o "$work/time" -f '%e %M' "${@:3}" >/dev/null 2>>"$work/jobs.log"
  read -r seconds kib <"$work/time"
  record "$1" "$2" "$seconds" "$kib"
}

# lines COUNT FORMAT: prints lines, each with its number and 100 random letters.
lines() {
  awk -v count="$1" -v format="$2\n" -v seed="$seed" 'BEGIN {
    srand(seed)
    for (i = 0; i < 10100; i++) letters = letters sprintf("%c", 97 + int(rand() * 26))
    for (i = 0; i < count; i++) printf format, i, substr(letters, 1 + int(rand() * 10000), 100)
  }'
}

is_empty() { [[ $(at_primary dbsize) == 0 ]]; }

time_transfers() { # COUNT
  lines "$1" '{"key":"job/%09d","text":"%s"}' >"$work/entries"
  job import "$1" "${cli[@]}" import "$work/entries"
  lines "$1" 'SET job/%09d %s' |
    job 'import by valkey-cli --pipe into Valkey' "$1" "$peers/valkey-cli" -h 127.1.5.1 -p "$free_port" --pipe
  job keys "$1" "${cli[@]}" keys job/
  job export "$1" "${cli[@]}" export --prefix job/ -
  job backup "$1" "${cli[@]}" backup "$work/$1.backup"
  job restore "$1" dotnet "$(program src/Silo Diststore.Silo)" --data="$work/restored-$1" --name=restored \
    --Diststore:Cluster:Id="bench-$base" --restore "$work/$1.backup"
  job delete "$1" "${cli[@]}" delete --prefix job/ --yes
}

# All entries expire in the same second. The time before it must suffice to store them.
time_expiry() { # COUNT
  local at=$(($(date +%s) + 10 + $1 / 1000))
  lines "$1" '{"key":"mortal/%09d","text":"%s","expiresAt":"'"$(date -u -d @$at +%FT%TZ)"'"}' >"$work/entries"
  "${cli[@]}" import "$work/entries" >/dev/null 2>>"$work/jobs.log"
  (($(date +%s) < at)) || { say "the entries were stored too slowly to expire together"; exit 1; }
  sleep "$(awk -v ms=$((at * 1000 - $(now_ms))) 'BEGIN { print ms / 1000 }')"
  within 600 is_empty
  record_since expiry "$1" $((at * 1000))
}

time_configuration() { # COUNT
  local prefix=config/job-$1/ folder=$work/folder-$1 before name text
  mkdir "$folder"
  lines "$1" '%d %s' | while read -r name text; do echo "$text" >"$folder/$name"; done
  "${cli[@]}" apply "$folder" --prefix "$prefix" --yes >/dev/null 2>>"$work/jobs.log"
  before=$(date -u +%FT%T.%3NZ)
  sed -i 's/^/new /' "$folder"/*
  job apply "$1" "${cli[@]}" apply "$folder" --prefix "$prefix" --yes
  job history "$1" "${cli[@]}" history --prefix "$prefix"
  job rollback "$1" "${cli[@]}" rollback --prefix "$prefix" --to "$before" --yes
}

# The time from the kill of the secondary until the cache node has copied the store, with the tombstones of the other jobs.
time_sync() { # COUNT
  local primary secondary began
  lines "$1" '{"key":"synced/%09d","text":"%s"}' >"$work/entries"
  "${cli[@]}" import "$work/entries" >/dev/null 2>>"$work/jobs.log"
  primary=$(cluster_of 1 | named primary) secondary=$(cluster_of 1 | named secondary) began=$(now_ms)
  stop "silo-$secondary"
  until_cluster "$primary" "\"secondary\":\"node-$((6 - primary - secondary))\""
  record_since sync "$1" "$began"
}

export DISTSTORE_URL=${url[${places[-1]}]}
"${cli[@]}" delete --all --yes >/dev/null 2>>"$work/jobs.log"
job put 1 "${cli[@]}" put first value
job get 1 "${cli[@]}" get first
"${cli[@]}" delete --all --yes >/dev/null 2>>"$work/jobs.log"
sizes=($((entries / 10)) "$entries" $((entries * 10)))
for count in "${sizes[@]}"; do time_transfers "$count"; done
if selected expiry; then for count in "${sizes[@]}"; do time_expiry "$count"; done; fi
if selected apply || selected history || selected rollback; then
  for count in "${sizes[@]}"; do time_configuration $((count / 100)); done
fi
if selected sync; then time_sync "${sizes[2]}"; fi

echo
echo "| job at the ${places[-1]} | entries | seconds | MiB of the command |"
echo "| --- | --- | --- | --- |"
awk -F '\t' '
  function add(list, item) { return list == "" ? item : list "; " item }
  !($1 in sizes) { names[++count] = $1 }
  { sizes[$1] = add(sizes[$1], $2); times[$1] = add(times[$1], $3); if ($4) memory[$1] = add(memory[$1], int($4 / 1024)) }
  END { for (i = 1; i <= count; i++) print "| " names[i] " | " sizes[names[i]] " | " times[names[i]] " | " memory[names[i]] " |" }
' "$work/jobs"
