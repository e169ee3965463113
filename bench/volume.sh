#!/usr/bin/env bash
# Tests three silos and a gateway with large amounts of data, while other clients write. Each phase has its own cluster:
#   a  listings of long keys            d  many entries that expire in the same second
#   b  listings of large values         e  a thousand change streams
#   c  removal of many tombstones       f  hundreds of slow senders
#   g  disk space after FLUSHDB         h  SCAN after many locks with random names
# No data may be missing, no write may fail, the epoch must not change, and memory and latency have limits. Prints a
# table in Markdown. The exit code is 1 if a limit was exceeded.
#
#   bench/volume.sh [--small] [a b c d e f g h]      default: all phases; --small uses a tenth of the data, for CI
set -euo pipefail
small=
if [[ ${1:-} == --small ]]; then
  small=--small
  shift
fi

# Each phase runs in its own process, with its own servers and files.
if [[ ${1:-} != --phase ]]; then
  phases=("${@:-}")
  if [[ -z ${phases[*]} ]]; then phases=(a b c d e f g h); fi
  rows=$(mktemp "${TMPDIR:-/tmp}/diststore-volume.XXXXXX")
  trap 'rm -f "$rows"' EXIT
  for phase in "${phases[@]}"; do
    "${BASH_SOURCE[0]}" $small --phase "$phase" "$rows"
    export BENCH_NO_BUILD=1
  done
  echo
  echo "\`bench/volume.sh${small:+ $small}\`: three silos and a gateway on $(nproc) cores shared with the load generator."
  echo
  echo "| | seen | target | |"
  echo "| --- | --- | --- | --- |"
  cat "$rows"
  if grep -q '| missed |$' "$rows"; then exit 1; fi
  exit 0
fi
phase=$2 rows=$3

# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
on_disk >/dev/null
export MALLOC_ARENA_MAX=2 # as in the container images
need curl dotnet
build src/Silo src/Gateway bench/Load
load() { dotnet "$(program bench/Load Diststore.Load)" "$@"; }
all=$(IFS=,; echo "${nodes[*]}")
divisor=1
window=30 warm_up=10 # seconds; window: of one measurement
if [[ $small ]]; then divisor=10 window=5 warm_up=5; fi
processes=(silo-1 silo-2 silo-3 gateway)

# row TEXT SEEN RELATION TARGET [UNIT]: adds a row to the table.
row() {
  local verdict
  verdict=$(met "$2" "$3" "$4")
  echo "| ($phase) $1 | $2 ${5:-} | $([[ $3 == '<=' ]] && echo 'at most' || echo 'at least') $4 ${5:-} | $verdict |" >>"$rows"
  say "($phase) $1: $2 ${5:-}, target $3 $4: $verdict"
}

epoch() { curl -fsS -m 10 "${nodes[0]}/v1/cluster" | grep -o '"epoch":[0-9]*' | head -1 | cut -d: -f2; }
primary() { curl -fsS -m 10 "${nodes[0]}/v1/cluster" | grep -o '"primary":"node-[0-9]' | head -1 | grep -o '[0-9]$'; }
newest() { curl -fsS -m 10 "${nodes[0]}/v1/kv?limit=1" | grep -o '"id":"[0-9-]*"' | cut -d'"' -f4; }
resident() { awk '/VmRSS/ { printf "%d", $2 / 1024 }' "/proc/${pid_of[$1]}/status"; }

# sample NAME: records the peak memory of each process in MiB, five times a second, until unsample.
sample() {
  local name=$1
  (
    declare -A most
    while sleep 0.2; do
      for process in "${processes[@]}"; do
        now=$(resident "$process" 2>/dev/null || echo 0)
        if ((now > ${most[$process]:-0})); then
          most[$process]=$now
          echo "$now" >"$work/$name.$process"
        fi
      done
    done
  ) &
  sampler=$!
  pids+=("$sampler")
}
unsample() {
  kill "$sampler" 2>/dev/null || true
  wait "$sampler" 2>/dev/null || true
}
# grown BEFORE AFTER: prints the largest growth of a process's peak memory, in MiB.
grown() {
  local process largest=-100000 by
  for process in "${processes[@]}"; do
    by=$(($(cat "$work/$2.$process") - $(cat "$work/$1.$process")))
    if ((by > largest)); then largest=$by; fi
  done
  echo "$largest"
}

# writers SECONDS [CONNECTIONS] [BYTES]: prints "posts/s median-µs p99-µs p99.9-µs failed".
writers() { load posts --api v1 --urls "$all" --seconds "$1" --connections "${2:-16}" --bytes "${3:-100}"; }

# with_writers NAME SECONDS COMMAND...: runs the command while 16 writers write. Their results go to the file NAME.
with_writers() {
  local name=$1 seconds=$2 writing
  shift 2
  sample "$name"
  writers "$seconds" >"$work/$name" &
  writing=$!
  "$@"
  wait "$writing"
  unsample
}
failed_writes() { cut -d' ' -f5 "$work/$1"; }
worst() { awk '{ if ($4 > most) most = $4 } END { printf "%.0f\n", most / 1000 }' "$@"; } # p99.9, ms

# windows NAME COUNT: writes the results of so many windows of 5 s to the file NAME, a line each.
windows() {
  local i
  for ((i = 0; i < $2; i++)); do writers 5 16 >>"$work/$1"; done
}
# until_done NAME COMMAND: adds windows of 5 s until the command succeeds, at most sixty.
until_done() {
  local i
  for ((i = 0; i < 60; i++)); do
    writers 5 16 >>"$work/$1"
    if "$2"; then return; fi
  done
  say "timed out: $2"
  exit 1
}
# latency TEXT: the worst window of "meanwhile" may take four times the median of "without", or 250 ms.
latency() {
  local without target
  without=$(cut -d' ' -f4 "$work/without" >"$work/without.p999"; median "$work/without.p999" | awk '{ printf "%.0f\n", $1 / 1000 }')
  target=$((4 * without > 250 ? 4 * without : 250))
  row "$1: p99.9 of posts, worst of $(wc -l <"$work/meanwhile") windows of 5 s ($without ms without)" "$(worst "$work/meanwhile")" '<=' "$target" ms
  row "$1: posts that failed" "$(awk '{ n += $5 } END { print n + 0 }' "$work/without" "$work/meanwhile")" '<=' 0
}

start_with() {
  start_silos "$@"
  start_gateway
  until curl -fso /dev/null "${nodes[0]}/v1/kv?limit=1"; do sleep 0.5; done # the first request starts the election
  until_cluster 1 '"secondary":"node-'
  writers "$warm_up" 64 >/dev/null # until the runtime has optimized the hot code
}

phase_a() {
  local keys=$((150000 / divisor)) i
  start_with
  load long-keys --urls "$all" --count "$keys" --connections 64
  local before
  before=$(epoch)
  with_writers unmeasured "$window" sleep 1
  with_writers alone "$window" sleep 1
  # shellcheck disable=SC2329 # called by name
  listings() {
    for i in "${nodes[0]}/list" "${nodes[2]}/list?node=node-1" "$gateway/list?node=node-$(primary)" "${nodes[1]}/list?node=node-3"; do
      load names --get "$i" --prefix long/ >>"$work/listed"
    done
  }
  with_writers listed.posts "$window" listings
  # The third node is no master. It lists its cached entries, so its number of keys does not count.
  row "/list of $keys keys of 1,000 bytes, by node, by ?node= and by gateway: least number of keys" "$(head -3 "$work/listed" | sort -g | head -1)" '>=' "$keys"
  row "posts that failed meanwhile" "$(failed_writes listed.posts)" '<=' 0
  row "memory beyond that of the writers alone" "$(grown alone listed.posts)" '<=' 64 MiB
  row "changes of the epoch" $(($(epoch) - before)) '<=' 0
}

phase_b() {
  local values=$((300 / divisor)) before
  start_with
  load large --urls "$all" --count "$values" --bytes $((4 << 20)) --connections 4
  before=$(epoch)
  with_writers unmeasured "$window" sleep 1
  with_writers alone "$window" sleep 1
  # shellcheck disable=SC2329 # called by name
  listings() { load listings --get "${nodes[0]}" --prefix large/ --count 50 --connections 8 >"$work/listed"; }
  with_writers listed.posts "$window" listings
  row "50 listings with limit=1000 of $values values of 4 MiB, 8 at once: keys in each" "$(cat "$work/listed")" '>=' "$values"
  row "posts that failed meanwhile" "$(failed_writes listed.posts)" '<=' 0
  row "memory beyond that of the writers alone" "$(grown alone listed.posts)" '<=' 64 MiB
  row "changes of the epoch" $(($(epoch) - before)) '<=' 0
}

phase_c() {
  local keys=$((500000 / divisor)) retention before last
  if [[ $small ]]; then retention=10; else retention=120; fi
  start_with --Diststore:Masters:TombstoneRetention="00:$(printf %02d $((retention / 60))):$(printf %02d $((retention % 60)))"
  load fill --urls "$all" --from 0 --to "$keys" --connections 64
  before=$(epoch)
  windows without 5
  load delete --urls "$all" --count "$keys" --connections 64
  # The last change is an idempotency record. So a further delete follows, whose tombstone is removed last.
  curl -fsS -m 10 -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/last"
  last=$(newest)
  curl -fsS -m 10 -o /dev/null -X DELETE "${nodes[0]}/v1/kv/last"
  say "deleted; the last delete follows $last"
  # Once the tombstones are removed, a request for the changes that include this delete returns 410.
  # shellcheck disable=SC2329 # called by name
  collected() { [[ $(curl -so /dev/null -m 10 -w '%{http_code}' "${nodes[0]}/v1/changes?since=$last&live=false") == 410 ]]; }
  until_done meanwhile collected
  latency "the tombstones of $keys deletes collected"
  row "changes of the epoch" $(($(epoch) - before)) '<=' 0
}

phase_d() {
  local keys=$((200000 / divisor)) before since seconds
  if [[ $small ]]; then seconds=20; else seconds=90; fi
  start_with
  before=$(epoch)
  since=$(newest)
  load watch --get "${nodes[0]}" --since "$since" --prefix mortal/ --deletes "$keys" --seconds 400 >"$work/watched.node" &
  local first=$!
  load watch --get "$gateway" --since "$since" --prefix mortal/ --deletes "$keys" --seconds 400 >"$work/watched.gateway" &
  local second=$!
  pids+=("$first" "$second")
  windows without 3
  load expire --urls "$all" --count "$keys" --in "$seconds" --connections 64
  # shellcheck disable=SC2329 # called by name
  swept() { ! kill -0 "$first" 2>/dev/null && ! kill -0 "$second" 2>/dev/null; }
  until_done meanwhile swept
  latency "$keys keys that expire in the same second"
  row "deletes that a watcher of a node saw" "$(cat "$work/watched.node")" '>=' "$keys"
  row "deletes that a watcher of the gateway saw" "$(cat "$work/watched.gateway")" '>=' "$keys"
  row "changes of the epoch" $(($(epoch) - before)) '<=' 0
}

phase_e() {
  local streams=$((1000 / divisor)) before leader start posting
  start_with
  leader=$(primary)
  before=$(epoch)
  writers "$warm_up" 4 $((1 << 20)) >/dev/null
  start=$(resident "silo-$leader")
  sample streamed
  load streams --get "${nodes[leader - 1]}" --since "$(newest)" --count "$streams" --seconds $((window + 15)) >"$work/open" &
  posting=$!
  sleep 5
  writers "$window" 4 $((1 << 20)) >"$work/posts"
  wait "$posting"
  unsample
  # Twice the default of Limits:MaxClientMemory, as docs/reference/limits.md promises.
  row "$streams streams and posts of 1 MiB: memory of the primary up by" $(($(cat "$work/streamed.silo-$leader") - start)) '<=' 512 MiB
  row "posts of 1 MiB that failed" "$(failed_writes posts)" '<=' 0
  row "changes of the epoch" $(($(epoch) - before)) '<=' 0
  say "streams open at the end, and MiB they read: $(cat "$work/open"); posts: $(cat "$work/posts")"
}

phase_f() {
  local senders=$((400 / divisor)) before start sending
  start_with
  before=$(epoch)
  writers "$warm_up" 16 >/dev/null
  start=$(resident silo-3)
  sample slow
  load trickle --get "${nodes[2]}" --count "$senders" --bytes 12000000 --rate 300 --seconds $((window + 10)) >"$work/open" &
  sending=$!
  sleep 5
  load posts --api v1 --urls "${nodes[2]}" --seconds "$window" --connections 16 >"$work/posts"
  wait "$sending"
  unsample
  row "$senders connections that send 12 MB at 300 B/s: memory of the node up by" $(($(cat "$work/slow.silo-3") - start)) '<=' 128 MiB
  row "posts of others at that node that failed" "$(failed_writes posts)" '<=' 0
  row "changes of the epoch" $(($(epoch) - before)) '<=' 0
}

redis_port=$((base + 6))
start_with_redis() {
  need redis-cli:redis-tools
  start_with --Diststore:Redis:Port="$redis_port" --Diststore:Redis:LocalCachePort=$((base + 7))
  redis_host=127.1.3.$(primary)
}
redis() { redis-cli -h "$redis_host" -p "$redis_port" "$@"; }
# pipe DATABASE: sends the commands of the standard input, and fails if one of them does.
pipe() { redis -n "$1" --pipe --pipe-timeout 0 >/dev/null; }
# fill DATABASE MIB BYTES: stores values of random characters, which RocksDB cannot compress.
fill() {
  head -c $((($2 << 20) / $3 * $3 * 3 / 4)) /dev/urandom | base64 -w "$3" |
    awk '{ printf "*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%s\r\n", NR, length($0), $0 }' | pipe "$1"
}
# Prints the size of all data directories in MiB. du fails if RocksDB deletes a file meanwhile, but prints the sum.
disk_mib() { { du -sm "$work/data" 2>/dev/null || true; } | cut -f1; }
compactions() { cat "$work"/silo-*.log | grep -c 'Compacted the store' || true; }

phase_g() {
  local mib=570 before bytes full began compacted
  if [[ $small ]]; then mib=150; fi # a store compacts only after 64 MiB were deleted
  start_with_redis
  before=$(epoch)
  for bytes in 1000 100000; do
    fill 1 "$mib" "$bytes"
    full=$(disk_mib)
    began=$SECONDS
    redis -n 1 FLUSHDB >/dev/null
    until (($(disk_mib) <= full / 2 || SECONDS - began > 60)); do sleep 0.5; done
    row "FLUSHDB of $mib MiB in values of $bytes bytes: both masters' $full MiB are halved after" $((SECONDS - began)) '<=' 60 s
  done

  # Both masters now have to rewrite the data of another database.
  fill 2 $((mib / 2)) 100000
  fill 1 "$mib" 100000
  windows without 3
  compacted=$(compactions)
  redis -n 1 FLUSHDB >/dev/null
  # shellcheck disable=SC2329 # called by name
  both_compacted() { (($(compactions) >= compacted + 2)); }
  until_done meanwhile both_compacted
  latency "both masters compact $((mib / 2)) MiB"
  row "changes of the epoch" $(($(epoch) - before)) '<=' 0
  grep -h 'Compacted the store' "$work"/silo-*.log >&2
}

# locks COUNT: sets and deletes locks with random names.
locks() {
  head -c $(($1 * 12)) /dev/urandom | base64 -w 16 |
    awk '{ printf "*3\r\n$3\r\nSET\r\n$21\r\nlock:%s\r\n$1\r\n1\r\n*2\r\n$3\r\nDEL\r\n$21\r\nlock:%s\r\n", $0, $0 }' | pipe 1
}
# Prints the number of calls of a whole SCAN, at most 1,000. Fails if the scan misses one of the 21 keys that stay.
scan_calls() {
  local cursor=0 calls=0
  : >"$work/scanned"
  while ((calls == 0 || (cursor != 0 && calls < 1000))); do
    redis -n 1 SCAN "$cursor" >"$work/reply"
    cursor=$(head -1 "$work/reply")
    cat "$work/reply" >>"$work/scanned"
    calls=$((calls + 1))
  done
  (($(grep -c ':kept$' "$work/scanned") == 21)) || { say "SCAN has missed a key"; exit 1; }
  echo "$calls"
}

phase_h() {
  local count=$((500000 / divisor)) before letter i locking
  start_with_redis
  before=$(epoch)
  for letter in {a..u}; do redis -n 1 SET "lock:$letter:kept" 1 >/dev/null; done
  locks "$count"
  say "calls of the first SCAN: $(scan_calls)"
  for i in 1 2 3 4 5; do
    locks 10000
    scan_calls >>"$work/calls.between"
  done
  row "SCAN after $count locks, and after each 10,000 more: most calls" "$(sort -g "$work/calls.between" | tail -1)" '<=' 5
  locks $((count / 5)) &
  locking=$!
  while
    scan_calls >>"$work/calls.during"
    kill -0 "$locking" 2>/dev/null
  do sleep 0.2; done
  wait "$locking"
  row "SCAN while locks go on: most calls in $(wc -l <"$work/calls.during") scans" "$(sort -g "$work/calls.during" | tail -1)" '<=' 5
  row "changes of the epoch" $(($(epoch) - before)) '<=' 0
}

"phase_$phase"
