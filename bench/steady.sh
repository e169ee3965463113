#!/usr/bin/env bash
# Sends SET with ever new keys from 50 connections to the primary. Prints the rate, the processor time and the longest
# write of each minute in Markdown. README.md explains the variables.
#
#   bench/steady.sh [MINUTES [PIPELINE]]        default: 10 minutes, one command at a time
set -euo pipefail
# shellcheck source=bench/systems.sh
BENCH_AGAINST='' . "$(dirname "${BASH_SOURCE[0]}")/systems.sh"
minutes=${1:-10} pipeline=${2:-1} warm_up=${BENCH_WARM_UP:-30}
start_systems
set_load steady
echo "\`bench/steady.sh $minutes $pipeline\`: seed $seed, $warm_up s of warm-up, $(nproc) cores for all processes, $disk."
echo
"${load[@]}" --minutes "$minutes" --pipeline "$pipeline" --warm-up "$warm_up"
