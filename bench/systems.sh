# shellcheck shell=bash
# Sourced by wide.sh and the scripts that share its servers. README.md explains their variables.
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
against=${BENCH_AGAINST-Kvrocks Valkey etcd older} seed=${BENCH_SEED:-1}
# shellcheck disable=SC2034 # used by other scripts
disk=$(on_disk)
servers=() # the load generator's options for the ports and the processes
need curl dotnet

is_against() { [[ " $against " == *" $1 "* ]]; }
has_older() { is_against older && [[ -n ${BENCH_OLDER:-} ]]; }
add_server() { servers+=(--server "$1,$2,$3,${4#http://}"); } # SYSTEM PLACE PROTOCOL ADDRESS
add_process() { servers+=(--process "$1,$2,${pid_of[$3]}"); } # SYSTEM LABEL NAME

# with_cluster SYSTEM COMMAND...: starts three nodes and a gateway of the build "Diststore" or "older", in a new folder
# and on new ports. Runs the command, which can use the functions of cluster.sh on them. The processes keep running.
with_cluster() {
  local programs=$work/published
  if [[ $1 == older ]]; then programs=$(realpath "$BENCH_OLDER"); fi
  [[ -e $programs/src/Silo/Diststore.Silo.dll ]] || { say "$programs has no published node in src/Silo"; exit 1; }
  local work base=$((base + 10 * ++clusters)) nodes gateway free_port members common cluster redis_port
  local -A pid_of
  work=$(mktemp -d "$scratch/cluster-$1.XXX")
  ln -s "$programs" "$work/published"
  use_ports "$base"
  redis_port=$((base + 8))
  start_silos --Diststore:Redis:Port=$redis_port
  curl -fsS -o /dev/null -X PUT -d 1 "${nodes[0]}/v1/kv/first" # the first write elects the masters
  start_gateway --Diststore:Redis:Port=$redis_port
  until_complete 1 3
  "${@:2}"
}
clusters=0

add_cluster() { # SYSTEM
  local place host
  for place in primary secondary node; do
    host=$(host_with "${place/node/cache}")
    add_server "$1" $place http "$host:$base"
    add_server "$1" $place redis "$host:$redis_port"
    add_process "$1" $place "silo-${host##*.}"
  done
  add_server "$1" gateway http "$gateway"
  add_server "$1" gateway redis "127.0.0.1:$redis_port"
  add_process "$1" gateway gateway
}

add_kvrocks() {
  start_kvrocks
  add_server Kvrocks server redis "127.1.5.3:$free_port"
  add_process Kvrocks server kvrocks
}

add_valkey() {
  start_valkeys
  add_server Valkey primary redis "127.1.5.1:$free_port"
  add_process Valkey primary valkey
  add_process Valkey replica replica
}

add_etcd() {
  local number member
  need jq etcd:etcd-server
  start_etcd
  for number in 1 2 3; do
    member=${members[number - 1]}
    if [[ $(curl -fsS -d '{}' "$member/v3/maintenance/status" | jq '.header.member_id == .leader') == true ]]; then
      add_server etcd leader grpc "$member"
      add_process etcd leader "etcd-$number"
    else
      add_process etcd follower "etcd-$number"
    fi
  done
}

# start_systems: starts Diststore and the selected peers, or takes those that serve.sh runs. Sets $servers.
start_systems() {
  build bench/Load
  if [[ -n ${BENCH_SERVERS:-} ]]; then
    mapfile -t servers <"$BENCH_SERVERS"
    return
  fi
  publish src/Silo src/Gateway
  with_cluster Diststore add_cluster Diststore
  if has_older; then with_cluster older add_cluster older; fi
  if is_against Kvrocks; then add_kvrocks; fi
  if is_against Valkey; then add_valkey; fi
  if is_against etcd; then add_etcd; fi
}

# with_symbols COMMAND...: runs a command. The .NET programs that it starts name their compiled methods for perf.
with_symbols() { DOTNET_PerfMapEnabled=3 DOTNET_PerfMapShowOptimizationTiers=0 DOTNET_EnableWriteXorExecute=0 "$@"; }

# set_load COMMAND: sets $load to a command of the load generator, with the servers and the selections.
set_load() {
  local pair word
  load=(dotnet "$(program bench/Load Diststore.Load)" "$1" "${servers[@]}" --seed "$seed")
  for pair in "against=$against" "at=${BENCH_AT:-}" "bytes=${BENCH_BYTES:-}" "elements=${BENCH_ELEMENTS:-}" "keys=${BENCH_KEYS:-}"; do
    for word in ${pair#*=}; do load+=("--${pair%%=*}" "$word"); done
  done
}

# check_words VARIABLE WORD...: fails if the variable has another word. Otherwise a typo would drop a peer or a place.
check_words() {
  local word
  for word in ${!1:-}; do
    [[ " ${*:2} " == *" $word "* ]] || { say "$1 has $word, but takes only some of: ${*:2}"; exit 1; }
  done
}
check_words BENCH_AGAINST Kvrocks Valkey etcd older
check_words BENCH_AT primary secondary node gateway
