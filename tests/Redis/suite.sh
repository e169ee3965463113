#!/usr/bin/env bash
# Runs Redis' own tests against a real Redis and against a node without a master's role. Names each test that passes only there.
# Fails if fewer than nine in ten pass here. The tests are not part of this repository.
#
#   tests/Redis/suite.sh FOLDER        a checkout of Redis at the tag 7.2.4, the last one with a BSD licence
set -euo pipefail
source=$(realpath "${1:?usage: tests/Redis/suite.sh FOLDER}")
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../bench/cluster.sh"
need curl dotnet redis-server tclsh:tcl
build src/Silo
start redis redis-server --bind 127.0.0.1 --port "$free_port" --save '' --enable-debug-command local
start_silos --Diststore:Redis:Port=$((base + 6)) --Diststore:Redis:AllowFlush=true
curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
until_complete 1 3

# passed HOST PORT: prints the names of the tests that pass.
passed() {
  local unit
  for unit in type/incr type/string expire multi; do
    # It exits with 1 if a test fails.
    (cd "$source" && TERM=dumb timeout 20m ./runtest --host "$1" --port "$2" --singledb --ignore-encoding --ignore-digest --durable --single "unit/$unit" \
      --tags '-needs:debug -needs:repl -needs:config-maxmemory -needs:save' --baseport $((base + 10)) || true) |
      sed -nE "s|^\[ok\]: (.*) \([0-9]+ ms\)$|$unit: \1|p"
  done | sort
}

passed 127.0.0.1 "$free_port" >"$work/there"
passed "$(host_with copies)" $((base + 6)) >"$work/here"
comm -23 "$work/there" "$work/here"
there=$(wc -l <"$work/there") both=$(comm -12 "$work/there" "$work/here" | wc -l)
echo "$both of the $there tests that pass on Redis pass here"
((there > 0 && both * 10 >= there * 9))
