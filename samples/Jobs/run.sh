#!/usr/bin/env bash
# Starts three nodes, a worker and a producer, kills the primary while they run, and counts the jobs.
# DISTSTORE_NODE names a built Diststore.Silo.dll. Without it, the script builds one.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
jobs=2000
work=$(mktemp -d)
declare -A pids
trap 'kill -KILL "${pids[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT

# start NAME COMMAND...: runs a command in the background, with its output in NAME.log.
start() {
  "${@:2}" >"$1.log" 2>&1 &
  pids[$1]=$!
  disown
}

# await COMMAND...: repeats a command until it succeeds, for at most two minutes.
await() {
  local deadline=$((SECONDS + 120))
  until "$@"; do
    ((SECONDS < deadline)) || { tail -n 5 ./*.log; echo "waited in vain for: $*"; exit 1; }
    sleep 0.1
  done
}

have_run() { (($(sort -u sent | wc -l) >= $1)); }
have_two_masters() { [[ $(curl -s http://127.0.0.11:8181/v1/cluster) == *'"secondary":"'* ]]; }

node=${DISTSTORE_NODE:-$work/node/Diststore.Silo.dll}
[[ -e $node ]] || dotnet build "$here/../../src/Silo" -c Release -o "$work/node" -v quiet --nologo >&2
cd "$work"
(umask 077 && head -c 32 /dev/urandom | base64 >cluster-key)
for number in 1 2 3; do
  start node-$number dotnet "$node" --name node-$number --address 127.0.0.1$number \
    --join 127.0.0.11,127.0.0.12,127.0.0.13 --key-file cluster-key --Diststore:Redis:Port=6400
done
await curl -fso /dev/null -X PUT -d 1 http://127.0.0.11:8181/v1/kv/first # the first write elects the masters
await have_two_masters
for number in 1 2 3; do await curl -fso /dev/null http://127.0.0.1$number:8181/health/ready; done
echo "Three nodes run."

touch sent
start worker sidekiq --require "$here/worker.rb"
start producer ruby "$here/producer.rb" $jobs
await have_run $((jobs / 4))

primary=$(curl -s http://127.0.0.11:8181/v1/cluster | sed -E 's/.*"primary":"([^"]*)".*/\1/')
kill -KILL "${pids[$primary]}"
unset "pids[$primary]"
echo "Killed the primary after $(wc -l <sent) jobs."

await have_run $jobs
echo "All $jobs jobs have run, and $(sort sent | uniq -d | wc -l) of them twice."
