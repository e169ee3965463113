#!/usr/bin/env bash
# Measures what TLS costs, as the servers' processor time per request: hits by HTTPS and by HTTP at one node, and durable
# PUTs with and without a cluster key, and thus TLS, between three nodes. Rounds alternate. Prints a table in Markdown.
#
#   bench/tls.sh [ROUNDS [SECONDS]]        default: 7 rounds of 4 s
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
rounds=${1:-7} seconds=${2:-4}
bytes=100 connections=64
disk=$(on_disk)
need curl wrk dotnet
build src/Silo src/Cli bench/Load
dotnet "$(program src/Cli diststore)" certificates "$work/certificates" --https node-1=127.1.3.1 --https node-2=127.1.3.2 --https node-3=127.1.3.3 >/dev/null
top=$work
# files NUMBER: prints the options for a node's certificate.
files() { echo "--Diststore:Https:CertificateFile=$top/certificates/node-$1.pem --Diststore:Https:KeyFile=$top/certificates/node-$1-key.pem"; }

# Two clusters, each with its own folder and ports. Only one is under load at a time.
declare -A silos all
for kind in plain tls; do
  work=$top/$kind
  mkdir "$work"
  use_ports $((base + 10))
  if [[ $kind == plain ]]; then
    common=("${common[0]}") # the name without the key
    use_voters 3
  fi
  for number in 1 2 3; do
    options="--Diststore:Https:Port=$((base + 8)) $(files "$number")"
    # shellcheck disable=SC2086 # several options
    run_silo "$number" $options
  done
  for number in 1 2 3; do ready "silo-$number" "${nodes[number - 1]}/health/ready"; done
  curl -fsS -o /dev/null -X PUT --data-binary "$(head -c $bytes /dev/zero | tr '\0' x)" "${nodes[0]}/v1/kv/key"
  until_cluster 1 '"secondary":"node-'
  silos[$kind]="${pid_of[silo-1]} ${pid_of[silo-2]} ${pid_of[silo-3]}" all[$kind]=$(IFS=,; echo "${nodes[*]}")
done
work=$top
node=${pid_of[silo-1]}

# hits URL SECONDS: prints the processor time per hit in microseconds.
hits() {
  local before requests
  before=$(ticks_of "$node")
  requests=$(wrk -t1 -c$connections -d"$2"s "$1/v1/kv/key" | awk '/requests in/ { print $1 } /Non-2xx|Socket errors/ { print > "/dev/stderr" }')
  per_request $(($(ticks_of "$node") - before)) "$requests"
}

# puts KIND SECONDS: prints the processor time of all three nodes per PUT in microseconds.
# shellcheck disable=SC2086 # several process ids
puts() { put_cost "${all[$1]}" "$2" ${silos[$1]}; }

http=${nodes[0]} secure=https://127.1.3.1:$((base + 8))
say "warming up"
for url in "$http" "$secure"; do hits "$url" 10 >/dev/null; done
for kind in plain tls; do puts $kind 10 >/dev/null; done
for ((round = 1; round <= rounds; round++)); do
  hits "$http" "$seconds" >>"$work/http"
  hits "$secure" "$seconds" >>"$work/https"
  puts plain "$seconds" >>"$work/puts-plain"
  puts tls "$seconds" >>"$work/puts-tls"
  say "round $round of $rounds: $(tail -qn1 "$work"/{http,https,puts-plain,puts-tls} | tr '\n' ' ')"
done
paste "$work/https" "$work/http" | awk '{ printf "%.3f\n", $1 / $2 }' >"$work/hits.ratio"
paste "$work/puts-tls" "$work/puts-plain" | awk '{ printf "%.3f\n", $1 / $2 }' >"$work/puts.ratio"
echo
echo "\`bench/tls.sh $rounds $seconds\`: medians of $rounds interleaved rounds of $seconds s, $connections connections, $bytes-byte values, data on $disk, $(nproc) cores."
echo
echo "| processor time per request | µs | ratio | bar | |"
echo "| --- | --- | --- | --- | --- |"
echo "| hit by HTTP | $(median "$work/http") | 1 | | |"
echo "| hit by HTTPS | $(median "$work/https") | $(median "$work/hits.ratio") | at most 1.3 | $(met "$(median "$work/hits.ratio")" '<=' 1.3) |"
echo "| durable PUT, all three nodes | $(median "$work/puts-plain") | 1 | | |"
echo "| the same with TLS between the nodes | $(median "$work/puts-tls") | $(median "$work/puts.ratio") | at most 1.15 | $(met "$(median "$work/puts.ratio")" '<=' 1.15) |"
