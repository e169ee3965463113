#!/usr/bin/env bash
# Runs the servers of wide.sh until it is stopped, and writes their addresses to a file once they are ready. With
# BENCH_SERVERS=FILE, wide.sh, profile.sh and steady.sh use them, and so need no start, no fill and no new warm-up.
#
#   bench/serve.sh FILE
set -euo pipefail
file=${1:?name a file for the addresses}
# shellcheck source=bench/systems.sh
. "$(dirname "${BASH_SOURCE[0]}")/systems.sh"
BENCH_SERVERS='' with_symbols start_systems
printf '%s\n' "${servers[@]}" >"$file"
say "The servers are ready. Stop them with Ctrl+C, or with: kill $$"
wait
