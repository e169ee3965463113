#!/usr/bin/env bash
# Times each feature through each interface that has it, at several sizes. Prints tables in Markdown: the cases with the
# worst ratio to a peer first, and then a summary with the targets. Three nodes and a gateway take turns with these:
#   - Kvrocks, which syncs each write to one disk
#   - Valkey with a replica: both sync each write, and WAITAOF follows each write of more than one connection
#   - the leader of three members of etcd, through gRPC, for the cases of HTTP
#   - an older build of Diststore, if BENCH_OLDER names one
# README.md explains the variables.
#
#   bench/wide.sh [ROUNDS [MILLISECONDS]]        default: 3 rounds of 400 ms, which takes about 15 minutes
set -euo pipefail
# shellcheck source=bench/systems.sh
. "$(dirname "${BASH_SOURCE[0]}")/systems.sh"
rounds=${1:-3} milliseconds=${2:-400} warm_up=${BENCH_WARM_UP:-60}
start_systems
set_load wide
echo "\`bench/wide.sh $rounds $milliseconds\`: seed $seed, $warm_up s of warm-up, $(nproc) cores for all processes, $disk."
echo
"${load[@]}" --cases "${BENCH_CASES:-.}" --rounds "$rounds" --milliseconds "$milliseconds" --warm-up "$warm_up"
