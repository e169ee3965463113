#!/usr/bin/env bash
# Runs Redis' own tests against a real Redis and against a node without a master's role. Names each test that passes only
# on Redis, and prints the total. The tests are not part of this repository. Both runs leave out the tests of absent features:
# by their tags, and by the names in suite-skips.txt. Those need a missing command, setting or counter of INFO.
#
#   tests/Redis/suite.sh FOLDER [UNIT...]        a checkout of Redis at the tag 7.2.4, the last one with a BSD licence
#
# REDIS_SERVER names the program of Redis, which should be 7.2. SUITE_CACHE names a folder that keeps its results for later runs.
# SUITE_ONE_NODE=1 tests a single node, which needs less CPU.
# SUITE_LOG names a file for the whole output. BENCH_NO_BUILD=1 uses the last build, and BENCH_SOURCE that of another checkout.
set -euo pipefail
source=$(realpath "${1:?usage: tests/Redis/suite.sh FOLDER [UNIT...]}")
units=("${@:2}")
((${#units[@]})) || units=(type/{incr,string,hash,list,set,zset,stream,stream-cgroups} bitops bitfield keyspace scan expire multi scripting
  pubsub pubsubshard geo sort)
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../bench/cluster.sh"
redis=${REDIS_SERVER:-redis-server}
cache=${SUITE_CACHE:-$work/cache}
need curl dotnet "$redis:redis-server" tclsh:tcl
build src/Silo
options=(--Diststore:Redis:Port=$((base + 6)) --Diststore:Redis:AllowFlush=true)
if [[ -n ${SUITE_ONE_NODE:-} ]]; then
  use_voters 1
  start_silo 1 "${options[@]}"
  host=127.1.3.1
else
  start_silos "${options[@]}"
  curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
  until_complete 1 3
  host=$(host_with cache)
fi

# Units choose encodings by CONFIG, and one error between two tests would end a unit. So CONFIG may fail, and an unknown setting is 128.
# A test that waits for something that is missing here fails after 15 s. The next one gets a new connection.
# shellcheck disable=SC2016 # Tcl
prelude='rename r plain_r
proc r {args} {
  if {[string tolower [lindex $args 0]] ne "config"} { return [plain_r {*}$args] }
  if {[catch {plain_r {*}$args} reply] || $reply eq ""} { return [list [lindex $args 2] 128] }
  return $reply
}
rename test plain_test
proc test {args} {
  set failed $::num_failed
  uplevel 1 [list plain_test {*}$args]
  if {$::num_failed > $failed} { reconnect }
}
rename ::redis::redis_read_reply ::redis::plain_read_reply
proc ::redis::redis_read_reply {id fd} {
  set timer [after 15000 {set ::is_readable 0}]
  fileevent $fd readable {set ::is_readable 1}
  vwait ::is_readable
  fileevent $fd readable {}
  after cancel $timer
  if {!$::is_readable} { error "no reply" }
  ::redis::plain_read_reply $id $fd
}'

# run HOST PORT UNIT: prints the output of a unit.
run() {
  # It exits with 1 if a test fails.
  (cd "$work/redis" && TERM=dumb timeout 20m ./runtest --host "$1" --port "$2" --ignore-encoding --ignore-digest --durable \
    --baseport $((base + 10)) --single "unit/$3" --skipfile "$root/tests/Redis/suite-skips.txt" \
    --tags '-needs:debug -needs:pfdebug -needs:repl -needs:config-maxmemory -needs:save' || true) | tee -a "${SUITE_LOG:-/dev/null}"
}
passed() { sed -nE 's|^\[ok\]: (.*) \([0-9]+ ms\)$|\1|p' | sort; }

mkdir -p "$work/redis/src" "$cache/type"
cp -r "$source"/{runtest,tests} "$work/redis"
all_here=0 all_there=0
for unit in "${units[@]}"; do
  file=$work/redis/tests/unit/$unit.tcl
  # The first part of pubsubshard is marked as needing a server of its own, but does not.
  # The unit of scripts runs most tests twice, first as functions. Those are absent here.
  echo "$prelude" >"$file"
  sed -e '1s/"pubsubshard external:skip"/"pubsubshard"/' -e 's/^foreach is_eval {0 1}/foreach is_eval {1}/' "$source/tests/unit/$unit.tcl" >>"$file"
  if [[ ! -s $cache/$unit ]]; then
    start redis "$redis" --bind 127.0.0.1 --port "$free_port" --save '' --enable-debug-command local
    until (: <>"/dev/tcp/127.0.0.1/$free_port") 2>/dev/null; do alive redis; sleep 0.1; done
    run 127.0.0.1 "$free_port" "$unit" | passed >"$work/there"
    stop redis
    mv "$work/there" "$cache/$unit"
  fi

  run "$host" $((base + 6)) "$unit" >"$work/output"
  passed <"$work/output" >"$work/here"
  here=$(comm -12 "$cache/$unit" "$work/here" | wc -l) there=$(wc -l <"$cache/$unit")
  all_here=$((all_here + here)) all_there=$((all_there + there))
  echo "$unit: $here of the $there tests that pass on Redis pass here"
  comm -23 "$cache/$unit" "$work/here" | while IFS= read -r name; do
    if grep -qF "[err]: $name in " "$work/output"; then echo "    fails: $name"; else echo "    not run: $name"; fi
  done | sort
done
echo "in all: $all_here of $all_there"
