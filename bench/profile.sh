#!/usr/bin/env bash
# Profiles the nodes and the gateway under the cases of wide.sh that BENCH_CASES selects. Prints the shares of each
# process's samples: by kind of code, by thread and by function. Needs root for perf. README.md explains the variables.
#
#   bench/profile.sh [MILLISECONDS [FOLDER]]        default: a turn of 3,000 ms; FOLDER keeps the samples, with call stacks
set -euo pipefail
# shellcheck source=bench/systems.sh
BENCH_AGAINST='' . "$(dirname "${BASH_SOURCE[0]}")/systems.sh"
milliseconds=${1:-3000} samples=${2:-$work/samples} cases=${BENCH_CASES:?select a case} warm_up=${BENCH_WARM_UP:-20}
need perf:linux-perf
mkdir -p "$samples"
with_symbols start_systems
set_load wide

# Each perf records one process while the rest of the command runs.
recorders=()
while IFS=, read -r _ name pid; do
  recorders+=(perf record -q -F 999 ${2:+-g} -p "$pid" -o "$samples/$name.perf" --)
done < <(printf '%s\n' "${servers[@]}" | grep -E '^Diststore,[a-z]+,[0-9]+$')

"${load[@]}" --cases "$cases" --rounds 1 --milliseconds 1 --warm-up "$warm_up" >/dev/null
echo "\`bench/profile.sh $milliseconds\`: seed $seed, $warm_up s of warm-up, $(nproc) cores for all processes, $disk."
echo
"${recorders[@]}" "${load[@]}" --cases "$cases" --rounds 1 --milliseconds "$milliseconds"

# report NAME KEY: prints the shares of a process's samples.
report() {
  perf report -i "$samples/$1.perf" --sort "$2" --no-children -g none --stdio 2>/dev/null |
    awk '$1 ~ /^[0-9.]+%$/ { $1 = $1; sub(/ - -$/, ""); print substr($0, 1, 200) }'
}

echo
echo "| % of the samples | kernel | compiling | other runtime | RocksDB | .NET code and libc |"
echo "| --- | --- | --- | --- | --- | --- |"
for name in primary secondary node gateway; do
  report $name dso | awk -v name=$name '
    { share = $1 + 0 }
    /kernel|\[vdso\]/ { kernel += share; next }
    /clrjit/ { jit += share; next }
    /coreclr|clrgc/ { runtime += share; next }
    /rocksdb/ { rocksdb += share; next }
    { code += share }
    END { printf "| %s | %.0f | %.0f | %.0f | %.0f | %.0f |\n", name, kernel, jit, runtime, rocksdb, code }'
done
for name in primary secondary gateway; do
  printf '\nThe threads and the functions of the %s:\n\n' $name
  { report $name comm | sed -n 1,8p; echo; report $name symbol | sed -n 1,30p; } | sed 's/^./    &/'
done
