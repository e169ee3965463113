#!/usr/bin/env bash
# Times the jobs of the command line, an expiry and a sync, at three sizes. Each round has a new cluster of three nodes
# and a gateway. With BENCH_OLDER, that build takes turns with the present one. Prints a table in Markdown. README.md
# explains the variables.
#
#   bench/jobs.sh [ROUNDS]        default: 1
set -euo pipefail
# shellcheck source=bench/systems.sh
. "$(dirname "${BASH_SOURCE[0]}")/systems.sh"
rounds=${1:-1} cases=${BENCH_CASES:-.}
read -r -a sizes <<<"${BENCH_ENTRIES:-1000 10000 100000}"
job_names=(put get import pipe keys export backup restore delete expiry apply history rollback sync)
selected() { printf '%s\n' "$@" | grep -P "$cases" >/dev/null; } # NAME...
selected "${job_names[@]}" || { say "$cases matches none of these jobs: ${job_names[*]}"; exit 1; }
need /usr/bin/time:time
need_peers
publish src/Silo src/Gateway src/Cli

at_primary() { "$peers/valkey-cli" -h "$(host_with primary)" -p "$redis_port" "$@"; }
now_ms() { date +%s%3N; }
quietly() { "$@" >/dev/null 2>>"$work/jobs.log"; }

# begin: starts the clocks. record NAME SIZE [KIB]: records their times since then.
begin() { began_ticks=$(ticks_of "${pid_of[@]}") began=$(now_ms); }
record() {
  local ms=$(($(now_ms) - began)) server_ms=$((($(ticks_of "${pid_of[@]}") - began_ticks) * 1000 / $(getconf CLK_TCK)))
  if selected "$1"; then echo "$1 $2 $system $ms $server_ms ${3:-0}" >>"$scratch/jobs"; fi
}

# job NAME SIZE COMMAND...: runs a command, and records its time and its largest memory.
job() {
  begin
  quietly /usr/bin/time -o "$work/time" -f %M "${@:3}"
  record "$1" "$2" "$(<"$work/time")"
}
optional_job() { if selected "$1"; then job "$@"; fi; }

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
  optional_job keys "$1" "${cli[@]}" keys job/
  optional_job export "$1" "${cli[@]}" export --prefix job/ -
  if selected backup restore; then job backup "$1" "${cli[@]}" backup "$work/$1.backup"; fi
  optional_job restore "$1" dotnet "$(program src/Silo Diststore.Silo)" --data="$work/restored-$1" --name=restored \
    --Diststore:Cluster:Id="bench-$base" --restore "$work/$1.backup"
  if selected sync && [[ $1 == "${sizes[-1]}" ]]; then time_sync "$1"; fi
  job delete "$1" "${cli[@]}" delete --prefix job/ --yes
}

# The peer of an import: valkey-cli --pipe into Valkey.
time_pipe() { # COUNT
  lines "$1" 'SET job/%09d %s' >"$work/commands"
  job pipe "$1" "$peers/valkey-cli" -h 127.1.5.1 -p "$free_port" --pipe <"$work/commands"
}

# All entries expire in the same second. The time before it must suffice to store them.
time_expiry() { # COUNT
  local at=$(($(date +%s) + 10 + $1 / 1000))
  lines "$1" '{"key":"mortal/%09d","text":"%s","expiresAt":"'"$(date -u -d @$at +%FT%TZ)"'"}' >"$work/entries"
  quietly "${cli[@]}" import "$work/entries"
  (($(date +%s) < at)) || { say "the entries were stored too slowly to expire together"; exit 1; }
  sleep "$(awk -v ms=$((at * 1000 - $(now_ms))) 'BEGIN { print ms / 1000 }')"
  begin
  within 600 is_empty
  record expiry "$1"
}

time_configuration() { # COUNT
  local prefix=config/job-$1/ folder=$work/folder-$1 before name text
  mkdir "$folder"
  lines "$1" '%d %s' | while read -r name text; do echo "$text" >"$folder/$name"; done
  quietly "${cli[@]}" apply "$folder" --prefix "$prefix" --yes
  before=$(date -u +%FT%T.%3NZ)
  sed -i 's/^/new /' "$folder"/*
  job apply "$1" "${cli[@]}" apply "$folder" --prefix "$prefix" --yes
  job history "$1" "${cli[@]}" history --prefix "$prefix"
  job rollback "$1" "${cli[@]}" rollback --prefix "$prefix" --to "$before" --yes
}

# The time from the kill of the secondary until the cache node has copied the store, with the tombstones of earlier jobs.
time_sync() { # COUNT
  local primary secondary
  primary=$(cluster_of 1 | named primary) secondary=$(cluster_of 1 | named secondary)
  stop "silo-$secondary"
  unset "pid_of[silo-$secondary]"
  begin
  until_cluster "$primary" "\"secondary\":\"node-$((6 - primary - secondary))\""
  record sync "$1"
}

# Runs the selected jobs, and ends the cluster. The transfers come last, because their sync kills a node.
run_jobs() {
  local count name cli=(dotnet "$(program src/Cli diststore)")
  export DISTSTORE_URL=$gateway
  optional_job put 1 "${cli[@]}" put first value
  optional_job get 1 "${cli[@]}" get first
  quietly "${cli[@]}" delete --all --yes
  if selected expiry; then for count in "${sizes[@]}"; do time_expiry "$count"; done; fi
  if selected apply history rollback; then for count in "${sizes[@]}"; do time_configuration $(((count + 99) / 100)); done; fi
  if selected import keys export backup restore delete sync; then for count in "${sizes[@]}"; do time_transfers "$count"; done; fi
  for name in "${!pid_of[@]}"; do stop "$name"; done
  rm -r "$work"
}

systems=(Diststore)
if has_older; then systems+=(older); fi
for ((round = 1; round <= rounds; round++)); do
  for system in "${systems[@]}"; do with_cluster "$system" run_jobs; done
done
if selected pipe; then
  system=Diststore
  start_valkeys
  for count in "${sizes[@]}"; do time_pipe "$count"; done
fi

# median_of NAME SIZE SYSTEM COLUMN
median_of() { median <(grep "^$1 $2 $3 " "$work/jobs" | cut -d ' ' -f "$4"); }
# gain_of NAME SIZE COLUMN: prints the older build's figure as a multiple of the present one.
gain_of() { awk -v older="$(median_of "$1" "$2" older "$3")" -v now="$(median_of "$1" "$2" Diststore "$3")" 'BEGIN { printf "%.2f", older / (now ? now : 1) }'; }

echo "\`bench/jobs.sh $rounds\`: medians, seed $seed, through a gateway, $(nproc) cores for all processes, $disk."
echo
echo "| job | entries | ms | ms of the servers' processor time | MiB of the command | ratio to the older build | by processor time |"
echo "| --- | --- | --- | --- | --- | --- | --- |"
for name in "${job_names[@]}"; do
  awk -v name="$name" '$1 == name && !seen[$2]++ { print $2 }' "$work/jobs" | while read -r count; do
    row="| ${name/pipe/valkey-cli --pipe into Valkey} | $count | $(median_of "$name" "$count" Diststore 4) | $(median_of "$name" "$count" Diststore 5) |"
    kib=$(median_of "$name" "$count" Diststore 6)
    row+=" $((${kib%.*} / 1024)) |"
    if has_older && [[ $name != pipe ]]; then echo "$row $(gain_of "$name" "$count" 4) | $(gain_of "$name" "$count" 5) |"; else echo "$row | |"; fi
  done
done
