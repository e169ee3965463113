# shellcheck shell=bash
# Sourced by the other scripts. Installs and builds what they need, and starts silos and a gateway on loopback.
# At the exit it stops exactly these processes. All data is below TMPDIR (/tmp).
#
# BENCH_COMPARE=COMMIT runs a script with the node and the gateway of that commit and with the present ones, in turns.
# BENCH_TURNS sets how often (2).
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
work=$(mktemp -d "${TMPDIR:-/tmp}/diststore-bench.XXXXXX")
scratch=$work # stays the same while $work is the folder of one of several clusters
pids=()
# How long a new node needs load, on two cores, until .NET has compiled its code.
# shellcheck disable=SC2034 # used by other scripts
warm_up_seconds=90
# use_ports BASE: sets the ten ports from BASE on, the addresses and a new cluster key. They are below the kernel's ephemeral
# ports.
use_ports() {
  base=$1
  nodes=("http://127.1.3.1:$base" "http://127.1.3.2:$base" "http://127.1.3.3:$base")
  gateway=http://127.0.0.1:$((base + 1))
  # shellcheck disable=SC2034 # used by other scripts
  free_port=$((base + 9))
  # The client addresses of three etcd members. Their peer port is the next one.
  members=("http://127.1.4.1:$((base + 6))" "http://127.1.4.2:$((base + 6))" "http://127.1.4.3:$((base + 6))")
  (umask 077 && head -c 32 /dev/urandom | base64 >"$work/cluster-key")
  common=(--Diststore:Cluster:Id="bench-$base" --Diststore:Security:ClusterKeyFile="$work/cluster-key")
  use_voters 3
}
# use_voters COUNT: makes the first nodes the voters. They must be started at once, because they wait for each other.
use_voters() {
  cluster=("${common[@]}" --Diststore:Cluster:Port=$((base + 2)) --Diststore:Cluster:Join="$(first_nodes "$1" $((base + 2)))")
}
first_nodes() { seq -s, -f "127.1.3.%g:$2" "$1"; }
use_ports $((20000 + RANDOM % 1200 * 10))
declare -A pid_of

stop_all() {
  local status=$?
  trap - EXIT
  if ((${#pids[@]})); then
    # The data is deleted, so the nodes need not hand over their roles.
    kill -KILL "${pids[@]}" 2>/dev/null || true
    wait "${pids[@]}" 2>/dev/null || true
  fi
  if ((status)); then
    for log in "$scratch"/{,cluster-*/}*.log; do
      [[ -e $log ]] && { echo "--- ${log#"$scratch"/}"; tail -n 8 "$log"; } >&2
    done
  fi
  rm -rf "$scratch"
  exit "$status"
}
trap stop_all EXIT
trap 'exit 130' INT TERM

say() { echo "$@" >&2; }

if [[ -n ${BENCH_COMPARE:-} ]]; then
  mkdir "$work/source"
  git -C "$root" archive "$BENCH_COMPARE" | tar -x -C "$work/source" --exclude=global.json
  export DOTNET_ROLL_FORWARD=Major # the commit may be for an older .NET
  for ((turn = 1; turn <= ${BENCH_TURNS:-2}; turn++)); do
    printf '\n### %s, turn %d\n' "$BENCH_COMPARE" $turn
    BENCH_COMPARE='' BENCH_NO_BUILD='' BENCH_SOURCE=$work/source "$0" "$@"
    printf '\n### now, turn %d\n' $turn
    BENCH_COMPARE='' "$0" "$@"
  done
  exit
fi

# folder_of PROJECT: prints the folder of a project. The load generators are always the present ones.
folder_of() { if [[ $1 == src/* ]]; then echo "${BENCH_SOURCE:-$root}/$1"; else echo "$root/$1"; fi; }

# need PROGRAM[:PACKAGE]...: installs the Debian packages of missing programs.
need() {
  local pair missing=()
  for pair in "$@"; do
    command -v "${pair%%:*}" >/dev/null || missing+=("${pair##*:}")
  done
  if ((${#missing[@]} == 0)); then return; fi
  say "installing ${missing[*]}"
  apt-get update -qq
  # RUNLEVEL=1 keeps the packages from starting their own servers.
  RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >"$work/apt.log" 2>&1
}

# need_peers: sets $peers to a folder with Valkey and Kvrocks. Installs them from conda-forge, unless BENCH_PEERS has them.
need_peers() {
  peers=${BENCH_PEERS:-$work/peers/bin}
  if [[ -x $peers/valkey-server ]]; then return; fi
  command -v micromamba >/dev/null || { say "install micromamba, or set BENCH_PEERS to a folder with Valkey and Kvrocks"; exit 1; }
  micromamba create -q -y -p "$work/peers" -c conda-forge valkey-server=9.1.0 kvrocks=2.14.0 >"$work/build.log"
}

# need_node_packages PROGRAM: copies a program of this folder to $work, and installs its libraries there.
need_node_packages() {
  need npm
  cp "$root"/tests/EndToEnd/Redis/Scripts/package*.json "$root/bench/$1" "$work"
  npm ci --prefix "$work" --prefer-offline --ignore-scripts --no-audit --no-fund >"$work/build.log" 2>&1
}

# on_disk: prints the file system of the data. Fails if it is in memory, where a sync costs nothing.
on_disk() {
  local type
  type=$(df --output=fstype "$work" | tail -1)
  case $type in
    tmpfs | ramfs) say "$work is in memory ($type); set TMPDIR to a folder on a disk"; exit 1 ;;
  esac
  echo "$type on $(df --output=source "$work" | tail -1)"
}

# build PROJECT...: builds in Release. BENCH_NO_BUILD=1 uses the last build.
build() {
  if [[ -n ${BENCH_NO_BUILD:-} ]]; then return; fi
  local project
  for project in "$@"; do
    dotnet build -c Release -v quiet --nologo "$(folder_of "$project")" >"$work/build.log" || { cat "$work/build.log" >&2; exit 1; }
  done
}

# publish PROJECT...: publishes with machine code, as in a release. Later starts use the published program.
# If the folder DISTSTORE_PROGRAMS has it already, below the project's path, that one is used.
publish() {
  local project
  for project in "$@"; do
    if [[ -z ${BENCH_SOURCE:-} && -n ${DISTSTORE_PROGRAMS:-} && -d $DISTSTORE_PROGRAMS/$project ]]; then
      mkdir -p "$(dirname "$work/published/$project")"
      cp -a "$DISTSTORE_PROGRAMS/$project" "$work/published/$project"
      continue
    fi
    dotnet publish "$(folder_of "$project")" -c Release -o "$work/published/$project" -v quiet --nologo >"$work/build.log" || { cat "$work/build.log" >&2; exit 1; }
  done
}

# program FOLDER ASSEMBLY: prints the path of the published program, or else of the built one.
program() {
  local published=$work/published/$1/$2.dll
  if [[ -e $published ]]; then echo "$published"; else echo "$(folder_of "$1")/bin/Release/net11.0/$2.dll"; fi
}

# start NAME COMMAND...: runs a command in the background, with its output in NAME.log.
start() {
  local name=$1
  shift
  (cd "$work" && exec "$@") >>"$work/$name.log" 2>&1 </dev/null &
  pids+=($!)
  pid_of[$name]=$!
}

alive() { kill -0 "${pid_of[$1]}" 2>/dev/null || { say "$1 has exited"; exit 1; }; }

# ready NAME URL: waits until the URL returns 200, for at most a minute.
ready() {
  local name=$1 url=$2 deadline=$((SECONDS + 60))
  until curl -fso /dev/null "$url"; do
    alive "$name"
    ((SECONDS < deadline)) || { say "$name is not ready after a minute"; exit 1; }
    sleep 0.1
  done
  alive "$name" # otherwise another process has responded on this port
}

# within SECONDS COMMAND...: repeats a command until it succeeds.
within() {
  local deadline=$((SECONDS + $1))
  until "${@:2}"; do
    ((SECONDS < deadline)) || { say "'${*:2}' still fails after $1 s"; exit 1; }
    sleep 0.3
  done
}

until_logged() { within 60 has_logged "$@"; } # NAME TEXT
has_logged() { alive "$1" && grep -qs "$2" "$work/$1.log"; }

# stop NAME: kills a process and waits for its end.
stop() {
  local pid=${pid_of[$1]} other
  kill -KILL "$pid" 2>/dev/null || true
  wait "$pid" 2>/dev/null || true
  local left=()
  for other in "${pids[@]}"; do [[ $other == "$pid" ]] || left+=("$other"); done
  pids=("${left[@]}")
}

# start_silo NUMBER OPTION...
start_silo() {
  run_silo "$@"
  ready "silo-$1" "${nodes[$1 - 1]}/health/ready"
}
run_silo() {
  local number=$1
  shift
  start "silo-$number" dotnet "$(program src/Silo Diststore.Silo)" "${cluster[@]}" --Diststore:Node:Name="node-$number" \
    --Diststore:Node:Address="127.1.3.$number" --Diststore:Http:Port="$base" --Diststore:Silo:Port=$((base + 3)) \
    --Diststore:Silo:GatewayPort=$((base + 4)) --Diststore:Multicast:Port=$((base + 5)) "$@"
}

# start_silos OPTION...: starts three silos.
# shellcheck disable=SC2120 # the options are optional
start_silos() {
  local number
  for number in 1 2 3; do run_silo "$number" "$@"; done
  for number in 1 2 3; do ready "silo-$number" "${nodes[number - 1]}/health/ready"; done
}

# start_gateway OPTION...
# shellcheck disable=SC2120 # the options are optional
start_gateway() {
  start gateway dotnet "$(program src/Gateway Diststore.Gateway)" "${common[@]}" \
    --Diststore:Cluster:Join="$(first_nodes 3 $((base + 4)))" --Diststore:Http:Port=$((base + 1)) "$@"
  ready gateway "$gateway/health/ready"
}

start_cluster() {
  start_silos
  start_gateway
}

# start_member NUMBER: starts one member of etcd.
start_member() {
  local port=$((base + 7)) client=${members[$1 - 1]}
  local peer=http://127.1.4.$1:$port
  start "etcd-$1" etcd --name "m$1" --data-dir "$work/etcd-$1" --logger zap --log-level warn \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --initial-cluster "m1=http://127.1.4.1:$port,m2=http://127.1.4.2:$port,m3=http://127.1.4.3:$port" --initial-cluster-state new \
    --initial-cluster-token "bench-$base"
}

start_etcd() {
  local number
  for number in 1 2 3; do start_member "$number"; done
  for number in 1 2 3; do ready "etcd-$number" "${members[number - 1]}/health"; done
}

start_valkey() { # NAME ADDRESS OPTION...
  rm -rf "${work:?}/$1" "$work/$1.log"
  mkdir "$work/$1"
  start "$1" "$peers/valkey-server" --bind "$2" --port "$free_port" --dir "$work/$1" --protected-mode no "${@:3}"
}

# start_valkeys: starts a primary and its replica, which both sync each write.
start_valkeys() {
  local synced=(--save '' --appendonly yes --appendfsync always)
  need_peers
  start_valkey valkey 127.1.5.1 "${synced[@]}" --repl-diskless-sync-delay 0
  start_valkey replica 127.1.5.2 "${synced[@]}" --replicaof 127.1.5.1 "$free_port"
  until_logged replica 'Finished with success'
}

start_kvrocks() {
  need_peers
  rm -rf "$work/kvrocks"
  start kvrocks "$peers/kvrocks" --bind 127.1.5.3 --port "$free_port" --dir "$work/kvrocks" --rocksdb.write_options.sync yes
  until (: <>"/dev/tcp/127.1.5.3/$free_port") 2>/dev/null; do alive kvrocks && sleep 0.1; done
}

# configure_haproxy NAME ADDRESS PASSWORD SERVER...: writes $work/NAME.conf. The password can be empty. HAProxy sends all
# connections to the Valkey that says that it is the primary, and closes them when it no longer is.
configure_haproxy() {
  local server login=${3:+AUTH $3\\r\\n}
  cat >"$work/$1.conf" <<END
listen valkey
  bind $2
  timeout connect 500ms
  timeout client 1h
  timeout server 1h
  option tcp-check
  tcp-check send "${login}INFO replication\r\n"
  tcp-check expect string role:master
  default-server check inter 500ms fall 2 rise 2 on-marked-down shutdown-sessions
$(for server in "${@:4}"; do echo "  server ${server%:*} $server"; done)
END
}

# --- Machines are network namespaces. A namespace has no name, so it ends with its processes.
network=192.0.2
need_root() { ((EUID == 0)) || { say "network namespaces need root"; exit 1; }; }
on() { nsenter --net --target "${pid_of[machine-$1]}" "${@:2}"; } # MACHINE COMMAND...
start_on() { start "$2-$1" nsenter --net --target "${pid_of[machine-$1]}" "${@:3}"; } # MACHINE NAME COMMAND...
has_namespace() { alive "$1" && [[ ! /proc/${pid_of[$1]}/ns/net -ef /proc/$$/ns/net ]]; }

create_machine() {
  start "machine-$1" unshare --net sleep infinity
  within 10 has_namespace "machine-$1"
}

# connect_machine MACHINE NUMBER...: gives the machine's eth0 these addresses of the network.
connect_machine() {
  local number
  for number in "${@:2}"; do on "$1" ip address add "$network.$number/24" dev eth0; done
  on "$1" ip link set eth0 up
  on "$1" ip link set lo up
  on "$1" ip route add 224.0.0.0/4 dev eth0
}

# --- Loads and their figures.
# write_put_script: writes $work/put.lua, with which wrk puts new keys with 100-byte values. Its argument is the prefix
# of the paths.
write_put_script() {
  cat >"$work/put.lua" <<'EOF'
local n, body = 0, string.rep("x", 100)
init = function(args) path = args[1]; wrk.headers["Content-Type"] = "application/octet-stream" end
request = function() n = n + 1; return wrk.format("PUT", path .. n, nil, body) end
EOF
}

# load_with SCRIPT CONNECTIONS SECONDS URL ARGUMENT...: runs wrk with $work/SCRIPT.lua.
# Prints "requests/s p50-µs p99-µs".
load_with() {
  wrk -t1 -c"$2" -d"$3"s --latency -s "$work/$1.lua" "$4" -- "${@:5}" | awk '
    function us(text) { return text ~ /us$/ ? text + 0 : text ~ /ms$/ ? text * 1000 : text * 1000000 }
    $1 == "50%" { p50 = us($2) } $1 == "99%" { p99 = us($2) } /Requests\/sec/ { rate = $2 }
    /Non-2xx|Socket errors/ { print > "/dev/stderr" } END { printf "%.0f %.0f %.0f\n", rate, p50, p99 }'
}

# until_cluster NUMBER TEXT: waits until a node's /v1/cluster contains the text, for at most two minutes.
until_cluster() {
  local deadline=$((SECONDS + 120)) cluster
  until cluster=$(curl -fsS "${nodes[$1 - 1]}/v1/cluster") && [[ $cluster == *"$2"* ]]; do
    ((SECONDS < deadline)) || { say "node-$1 still returns $cluster, without $2"; exit 1; }
    sleep 0.1
  done
}

# cluster_of NUMBER: prints a node's /v1/cluster.
cluster_of() { curl -fsS -m 5 "${nodes[$1 - 1]}/v1/cluster"; }

# named ROLE: prints the number of the node with this role in the view, from /v1/cluster on standard input.
named() { sed -nE "s/.*\"$1\":\"node-([0-9])\".*/\1/p"; }

# reads_and_misses: prints the counters of a local cache, from /metrics on standard input.
reads_and_misses() {
  awk '/^diststore_cache_reads_total/ { reads += $2 } /^diststore_cache_misses_total/ { misses += $2 } END { print reads + 0, misses + 0 }'
}

# ticks_of PID...: prints the total CPU time of the processes, in ticks of the kernel's clock (getconf CLK_TCK).
ticks_of() {
  local pid
  for pid in "$@"; do awk '{ sub(/^.*\) /, ""); print $12 + $13 }' "/proc/$pid/stat"; done | awk '{ all += $1 } END { print all }'
}

# node_with ROLE: prints the address of the first node with the role, according to node-1.
node_with() {
  local number state
  state=$(cluster_of 1)
  for number in 1 2 3; do
    if [[ $state == *'"name":"node-'$number'","role":"'"$1"'"'* ]]; then
      echo "${nodes[number - 1]}"
      return
    fi
  done
}

# host_with ROLE: prints the IP address of that node.
host_with() { node_with "$1" | sed -E 's|http://(.*):.*|\1|'; }

# is_complete NUMBER NODES: succeeds if a node reaches so many nodes, and two of them report to be masters. Sets $state
# to its /v1/cluster.
is_complete() {
  state=$(cluster_of "$1" 2>&1) &&
    [[ $state == *'"role":"primary"'* && $state == *'"role":"secondary"'* && $state == *'"secondary":"node-'* ]] &&
    (($(grep -o '"reachable":true' <<<"$state" | wc -l) == $2))
}

# until_complete NUMBER NODES: waits for that, for at most two minutes.
until_complete() {
  local deadline=$((SECONDS + 120)) state
  until is_complete "$1" "$2"; do
    ((SECONDS < deadline)) || { say "node-$1 still returns $state, not two masters and $2 nodes"; exit 1; }
    sleep 0.1
  done
}

# write_on API URL...: starts the writers. end_writing stops them.
write_on() {
  local api=$1
  shift
  start_writers outages --api "$api" --urls "$(IFS=,; echo "$*")"
}
# start_writers ARGUMENT...: does the same with any command of the load generator that answers input lines.
start_writers() {
  coproc load { exec dotnet "$(program bench/Load Diststore.Load)" "$@" 2>>"$work/load.log"; }
  pids+=("$!")
  pid_of[load]=$!
}
# since: prints the writers' statistics since the last call: "outage-ms acknowledged failed".
since() {
  alive load
  echo >&"${load[1]}"
  read -r -t 60 now <&"${load[0]}"
  echo "$now"
}
end_writing() {
  # shellcheck disable=SC1083,SC2093 # closes the descriptor in an array's element, which ShellCheck cannot parse
  exec {load[1]}>&-
  wait "${pid_of[load]}"
}

# median FILE: prints the median of the numbers. met VALUE RELATION TARGET: prints "met" or "missed".
median() { sort -g "$1" | awk '{ v[NR] = $1 } END { printf "%.10g\n", (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2 }'; }
met() { awk -v value="$1" -v relation="$2" -v target="$3" 'BEGIN { print ((relation == ">=" ? value >= target : relation == "<=" ? value <= target : value < target) ? "met" : "missed") }'; }

# add_round NAME FILE: adds the three figures in the file to NAME.rates, NAME.p50.rates and NAME.p99.rates.
add_round() {
  local rate p50 p99
  read -r rate p50 p99 <"$2"
  echo "$rate" >>"$work/$1.rates"
  echo "$p50" >>"$work/$1.p50.rates"
  echo "$p99" >>"$work/$1.p99.rates"
}

# rounded NUMBER: prints two significant digits, such as 12,000 or 0.050. rounded_median NAME: the same for NAME.rates.
rounded() {
  awk -v number="$1" 'BEGIN {
    text = sprintf("%.1e", number)
    exponent = substr(text, 5) + 0
    printf "%." (exponent < 1 ? 1 - exponent : 0) "f\n", text
  }' | sed -E ':next; s/^([0-9]+)([0-9]{3})/\1,\2/; t next'
}
rounded_median() { rounded "$(median "$work/$1.rates")"; }
