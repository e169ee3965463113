#!/usr/bin/env bash
# Searches for inputs that break a property of a parser, with coverage-guided fuzzing by AFL++ and SharpFuzz.
#
#   tests/Fuzz/run.sh [MINUTES] [TARGET...]      default: an hour for all targets, which share it equally
#
# Installs what it needs. The exit code is 1 if an input breaks a property; the output names the file. Move it to
# Corpus/TARGET: `dotnet test tests/Fuzz` runs all inputs there. FUZZ_NO_BUILD=1 uses what was built last.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1
minutes=60
if [[ ${1:-} =~ ^[1-9][0-9]*$ ]]; then minutes=$1; shift; fi
built=tests/Fuzz/bin/Release/net11.0
results=artifacts/fuzz
instrumented=$(mktemp -d "${TMPDIR:-/tmp}/diststore-fuzz.XXXXXX")
trap 'rm -rf "$instrumented"' EXIT
mkdir -p "$results"

if ! command -v afl-fuzz >/dev/null; then
  timeout 2m apt-get update -qq
  DEBIAN_FRONTEND=noninteractive timeout 5m apt-get install -y -qq --no-install-recommends afl++ >"$results/apt.log" 2>&1 || { tail -20 "$results/apt.log"; exit 1; }
fi
if [[ -z ${FUZZ_NO_BUILD:-} ]]; then dotnet build tests/Fuzz -c Release --nologo -v quiet; fi
cp -r "$built/." "$instrumented"
dotnet "$built/Diststore.Fuzz.dll" --instrument "$instrumented"

mapfile -t all < <(dotnet "$built/Diststore.Fuzz.dll" --list)
targets=("${@:-"${all[@]}"}")
for target in "${targets[@]}"; do
  [[ " ${all[*]} " == *" $target "* ]] || { echo "unknown target '$target'; there are ${all[*]}" >&2; exit 2; }
done

# One process for each core. Each target runs on one core.
jobs=$(nproc)
if ((jobs > ${#targets[@]})); then jobs=${#targets[@]}; fi
seconds=$((minutes * 60 * jobs / ${#targets[@]}))
if ((seconds < 1)); then seconds=1; fi

# Only an endless loop reaches the time limit, also on a busy machine. Program.cs limits the processor time.
export AFL_SKIP_CPUFREQ=1 AFL_I_DONT_CARE_ABOUT_MISSING_CRASHES=1 AFL_NO_AFFINITY=1 AFL_SKIP_BIN_CHECK=1 AFL_NO_UI=1 AFL_FAST_CAL=1
export AFL_FORKSRV_INIT_TMOUT=60000 DOTNET_GCHeapHardLimit=0x20000000 DOTNET_TieredPGO=0
export results instrumented seconds
fuzz() {
  rm -rf "${results:?}/$1"
  afl-fuzz -i "tests/Fuzz/Corpus/$1" -o "$results/$1" -x tests/Fuzz/words.dict -V "$seconds" -t 30000 -m none -G 65536 \
    -- dotnet "$instrumented/Diststore.Fuzz.dll" "$1" >"$results/$1.log" 2>&1 || echo "afl-fuzz failed" >>"$results/$1.log"
}
export -f fuzz
echo "${#targets[@]} targets, $seconds s each, $jobs at a time"
printf '%s\n' "${targets[@]}" | xargs -P "$jobs" -I '{}' bash -c 'fuzz {}'

# Runs each reported input again, without instrumentation. Prints the reason of a failure.
failures=0
for target in "${targets[@]}"; do
  state=$results/$target/default
  if [[ $(tail -n 1 "$results/$target.log") == "afl-fuzz failed" ]]; then
    tail -n 20 "$results/$target.log"
    failures=$((failures + 1))
    continue
  fi
  awk -v target="$target" '{ value[$1] = $3 }
    END { printf "%-16s %10d runs, %5d inputs with new coverage\n", target, value["execs_done"], value["corpus_count"] }' "$state/fuzzer_stats"
  while read -r file; do
    if ! timeout 60s dotnet "$built/Diststore.Fuzz.dll" "$target" "$file" >"$results/replay.log" 2>&1; then
      echo "$file breaks a property of $target:"
      head -n 8 "$results/replay.log"
      failures=$((failures + 1))
    fi
  done < <(find "$state/crashes" "$state/hangs" -name 'id*' | sort)
done
((failures == 0))
