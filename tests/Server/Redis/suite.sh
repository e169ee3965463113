#!/usr/bin/env bash
# Runs Redis' own tests against a real Redis and against a node without a master's role. Names each test that passes only there.
# The tests are not part of this repository.
#
#   tests/Server/Redis/suite.sh FOLDER [UNIT...]        a checkout of Redis at the tag 7.2.4, the last one with a BSD licence
set -euo pipefail
source=$(realpath "${1:?usage: tests/Server/Redis/suite.sh FOLDER [UNIT...]}")
units=("${@:2}")
((${#units[@]})) || units=(type/{incr,string,hash,list,set,zset} expire multi scripting pubsub tracking)
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../../bench/cluster.sh"
need curl dotnet redis-server tclsh:tcl
build src/Silo
start redis redis-server --bind 127.0.0.1 --port "$free_port" --save '' --enable-debug-command local
start_silos --Diststore:Redis:Port=$((base + 6)) --Diststore:Redis:AllowFlush=true
curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
until_complete 1 3

# Units choose encodings by CONFIG, and one error between two tests would end a unit. So CONFIG and MEMORY may fail, and an unknown setting is 128.
# A test that waits for something that is missing here fails after 4 s. The next one gets a new connection, unless it needs the old one.
# shellcheck disable=SC2016 # Tcl
prelude='rename r plain_r
proc r {args} {
  if {[string tolower [lindex $args 0]] ni {config memory}} { return [plain_r {*}$args] }
  if {[catch {plain_r {*}$args} reply] || $reply eq ""} { return [list [lindex $args 2] 128] }
  return $reply
}
rename test plain_test
proc test {args} {
  set failed $::num_failed
  uplevel 1 [list plain_test {*}$args]
  if {$::num_failed > $failed && ![string match *tracking* $::curfile]} { reconnect }
}
rename ::redis::redis_read_reply ::redis::plain_read_reply
proc ::redis::redis_read_reply {id fd} {
  set timer [after 4000 {set ::is_readable 0}]
  fileevent $fd readable {set ::is_readable 1}
  vwait ::is_readable
  fileevent $fd readable {}
  after cancel $timer
  if {!$::is_readable} { error "no reply" }
  ::redis::plain_read_reply $id $fd
}'

# passed HOST PORT UNIT: prints the names of the tests that pass. SUITE_LOG names a file for the whole output.
passed() {
  # The unit of scripts leaves out functions.
  { echo "$prelude"; sed 's/^foreach is_eval {0 1}/foreach is_eval {1}/' "$source/tests/unit/$3.tcl"; } >"$work/redis/tests/unit/$3.tcl"
  # It exits with 1 if a test fails.
  (cd "$work/redis" && TERM=dumb timeout 20m ./runtest --host "$1" --port "$2" --singledb --ignore-encoding --ignore-digest --durable --single "unit/$3" \
    --tags '-needs:debug -needs:repl -needs:config-maxmemory -needs:save' --skipfile "$root/tests/Server/Redis/suite-skips.txt" --baseport $((base + 10)) || true) |
    tee -a "${SUITE_LOG:-/dev/null}" | sed -nE "s|^\[ok\]: (.*) \([0-9]+ ms\)$|\1|p" | sort
}

cp -r "$source" "$work/redis"
for unit in "${units[@]}"; do
  redis-cli -p "$free_port" config set maxmemory 0 >/dev/null # a test that has failed may have set it
  passed 127.0.0.1 "$free_port" "$unit" >"$work/there"
  passed "$(host_with copies)" $((base + 6)) "$unit" >"$work/here"
  echo "$unit: $(comm -12 "$work/there" "$work/here" | wc -l) of the $(wc -l <"$work/there") tests that pass on Redis pass here"
  comm -23 "$work/there" "$work/here" | sed 's/^/    /'
done
