#!/usr/bin/env bash
# Profiles the masters under durable PUTs: right after the start and after a minute of load, with 64 and 256
# connections. Uses three published silos. Prints a table in Markdown. Needs root for perf.
#
#   bench/profile.sh [SECONDS]        the length of each profile; default: 5
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
seconds=${1:-5} warm=60
disk=$(on_disk)
need curl wrk dotnet perf:linux-perf
publish src/Silo

# shares ROLE: prints the shares of a process's samples in %: kernel, JIT compiler, other runtime, RocksDB, .NET code.
shares() {
  perf report -i "$work/$1.perf" --sort dso --stdio 2>/dev/null | awk '
    $1 !~ /^[0-9.]+%$/ { next }
    { share = $1 + 0; all += share }
    /kernel|\[vdso\]/ { kernel += share; next }
    /clrjit/ { jit += share; next }
    /coreclr|clrgc/ { runtime += share; next }
    /rocksdb/ { rocksdb += share; next }
    { code += share }
    END { printf "%.0f | %.0f | %.0f | %.0f | %.0f\n", 100 * kernel / all, 100 * jit / all, 100 * runtime / all, 100 * rocksdb / all, 100 * code / all }'
}

# profile WHEN CONNECTIONS: prints the rows of the primary and the secondary.
profile() {
  local role number profiles=()
  load_with put "$2" $((seconds + 2)) "$url" "/v1/kv/$RANDOM-" >"$work/asked" &
  local loader=$!
  sleep 1
  for role in primary secondary; do
    number=$(cluster_of 1 | named "$role")
    perf record -q -F 199 -p "${pid_of[silo-$number]}" -o "$work/$role.perf" -- sleep "$seconds" >/dev/null 2>&1 &
    profiles+=("$!")
  done
  wait "$loader" "${profiles[@]}"
  for role in primary secondary; do echo "| $1 | $2 | $(cut -d' ' -f1 "$work/asked") | $role | $(shares "$role") |"; done
}

for connections in 64 256; do
  start_silos
  curl -fsS -o /dev/null -X PUT --data-binary x "${nodes[0]}/v1/kv/key"
  until_complete 1 3
  write_put_script
  url=${nodes[$(cluster_of 1 | named primary) - 1]}
  profile "at once" "$connections" >>"$work/rows"
  load_with put "$connections" "$warm" "$url" /v1/kv/warm- >/dev/null
  profile "after a minute" "$connections" >>"$work/rows"
  for number in 1 2 3; do stop "silo-$number"; done
done

echo "\`bench/profile.sh $seconds\`: shares of each process's samples (\`perf record\`) in %, new keys with 100-byte values, data on $disk, $(nproc) cores."
echo
echo "| load | connections | PUTs/s | process | kernel | compiling | other runtime | RocksDB | .NET code |"
echo "| --- | --- | --- | --- | --- | --- | --- | --- | --- |"
cat "$work/rows"
