#!/usr/bin/env bash
# Counts the acknowledged writes that faults destroy. Three machines, which are network namespaces, run in turn:
#   diststore  a node each, with the default settings
#   valkey     a Valkey and a Sentinel each, with the settings in configure_valkey
#   waitaof    the same, but a write counts only after WAITAOF has found it on two disks
# Two clients on each machine append unique numbers to lists (faults.js). The seed orders the faults. Each six of them are
# a kill, a pause and a partition, of the primary and of another machine. A fault lasts 6 s, and the next one waits until
# the system has recovered. A kill leaves the kernel's page cache, so it is no power failure.
#
# A fourth machine never fails. It has a gateway, or HAProxy before Valkey, and a program that knows only this address. The
# program counts its errors, its closed connections and the messages that it misses. At the gateway, a second
# program does the same with plain HTTP.
#
# Prints two tables in Markdown, and draws docs/images/faults.svg. The exit code is 1 if Diststore lost or doubled a write.
# BENCH_HISTORY names a folder for the histories, in the format of Jepsen's list-append. Needs root. Installs Valkey
# like redis.sh.
#
#   bench/faults.sh [FAULTS [SEED]]        default: 12 faults, seed 1; about ten minutes
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
faults=${1:-12} seed=${2:-1}
fault_seconds=6 calm_seconds=2 lead_seconds=5 max_recovery_seconds=120
need_root
need curl dotnet haproxy ip:iproute2 iptables
need_peers
need_node_packages faults.js
disk=$(on_disk)
publish src/Silo src/Gateway
histories=${BENCH_HISTORY:-$work}
mkdir -p "$histories"

# Without an access token, a node's Redis port listens on loopback only. Valkey gets the same password.
PASSWORD=$(head -c 16 /dev/urandom | basenc --base16)
export PASSWORD

# --- Machines.
create_machines() {
  local machine
  for machine in hub 1 2 3 4; do create_machine "$machine"; done
  on hub ip link add hub up type bridge mcast_snooping 0
  for machine in 1 2 3 4; do
    on hub ip link add "to-$machine" up master hub type veth peer name eth0 netns "${pid_of[machine-$machine]}"
    connect_machine "$machine" "$machine"
  done
}

# --- Servers.
configure_valkey() { # MACHINE
  local folder=$work/$system-$1
  mkdir "$folder"
  cat >"$folder/server.conf" <<END
dir "$folder"
requirepass $PASSWORD
primaryauth $PASSWORD
save ""
appendonly yes
appendfsync always
min-replicas-to-write 1
min-replicas-max-lag 2
repl-diskless-sync-delay 0
END
  if (($1 > 1)); then echo "replicaof $network.1 6379" >>"$folder/server.conf"; fi
  # The defaults are 30 s and 3 minutes. With them, Sentinel would sit out every fault.
  cat >"$folder/sentinel.conf" <<END
dir "$folder"
requirepass $PASSWORD
sentinel monitor mymaster $network.1 6379 2
sentinel auth-pass mymaster $PASSWORD
sentinel down-after-milliseconds mymaster 1000
sentinel failover-timeout mymaster 3000
END
}

# start_process NAME MACHINE: Valkey and Sentinel rewrite their files, so a restart finds the last role.
start_process() {
  case $1 in
    node)
      start_on "$2" node dotnet "$(program src/Silo Diststore.Silo)" "${common[@]}" --Diststore:Node:Name="node-$2" \
        --Diststore:Node:Address="$network.$2" --Diststore:Cluster:Join="$network.1,$network.2,$network.3" \
        --Diststore:Redis:Port=6379 --Diststore:Security:Tokens="$PASSWORD"
      ;;
    server) start_on "$2" server "$peers/valkey-server" "$work/$system-$2/server.conf" ;;
    sentinel) start_on "$2" sentinel "$peers/valkey-server" "$work/$system-$2/sentinel.conf" --sentinel ;;
  esac
}

takes_writes() { [[ $(on 4 timeout 2 "$peers/valkey-cli" --no-auth-warning -a "$PASSWORD" set ready 1 2>>"$work/ask.log") == OK ]]; }

start_one_address() {
  if [[ $system == diststore ]]; then
    start_on 4 address dotnet "$(program src/Gateway Diststore.Gateway)" "${common[@]}" --Diststore:Redis:Port=6379 \
      --Diststore:Cluster:Join="$network.1,$network.2,$network.3" --Diststore:Security:RequireTokens=true
  else
    configure_haproxy address 127.0.0.1:6379 "$PASSWORD" "$network".{1,2,3}:6379
    start_on 4 address haproxy -db -f "$work/address.conf"
  fi
  within $max_recovery_seconds takes_writes
}

start_machine() {
  local name
  for name in "${processes[@]}"; do start_process "$name" "$1"; done
}

kill_machine() {
  local name
  for name in "${processes[@]}"; do stop "$name-$1"; done
}

# restart_exited: acts as a service manager. A node exits if the others have declared it dead.
restart_exited() {
  local machine name
  for machine in 1 2 3; do
    for name in "${processes[@]}"; do
      if kill -0 "${pid_of[$name-$machine]}" 2>/dev/null; then continue; fi
      say "$system: $name-$machine has exited, and starts again"
      stop "$name-$machine"
      start_process "$name" "$machine"
    done
  done
}

ask() { # MACHINE PORT COMMAND...
  on "$1" timeout 2 "$peers/valkey-cli" -h "$network.$1" -p "$2" --no-auth-warning -a "$PASSWORD" "${@:3}" 2>>"$work/ask.log"
}

# agree_on_primary: succeeds if all three Sentinels or nodes name the same machine, and sets $primary to it.
agree_on_primary() {
  local machine reply named=()
  for machine in 1 2 3; do
    reply=$(ask "$machine" "$sentinel_port" sentinel get-master-addr-by-name mymaster) || return 1
    [[ $reply =~ ^$network\.([123]) ]] || return 1
    named+=("${BASH_REMATCH[1]}")
  done
  primary=${named[0]}
  ((named[1] == primary && named[2] == primary))
}

has_two_masters() {
  local state
  state=$(on "$primary" curl -fs -m 2 --oauth2-bearer "$PASSWORD" "http://$network.$primary:8181/v1/cluster") || return 1
  [[ $state == *'"role":"secondary"'* && $state == *'"secondary":"node-'* ]] &&
    (($(grep -o '"reachable":true' <<<"$state" | wc -l) == 3))
}

# has_two_replicas: also requires that each Sentinel knows both replicas and the other Sentinels, and can act.
has_two_replicas() {
  local machine state
  (($(ask "$primary" 6379 info replication | grep -c state=online) == 2)) || return 1
  for machine in 1 2 3; do
    state=$(ask "$machine" "$sentinel_port" info sentinel) || return 1
    [[ $state == *sentinel_tilt:0*status=ok*slaves=2,sentinels=3* ]] || return 1
  done
}

has_recovered() {
  restart_exited
  agree_on_primary || return 1
  if [[ $system == diststore ]]; then has_two_masters; else has_two_replicas; fi
}

# --- Faults.
# schedule: prints the faults as "KIND DISTANCE". The distance counts machines from the primary.
schedule() {
  local round kind hash distance
  for ((round = 0; round * 6 < faults; round++)); do
    for kind in {kill,pause,partition}-{primary,other}; do
      hash=$(md5sum <<<"$seed $round $kind")
      if [[ $kind == *-primary ]]; then distance=0; else distance=$((1 + 16#${hash:31:1} % 2)); fi
      echo "${hash:0:32} ${kind%-*} $distance"
    done | sort
  done | sed -n "1,${faults}s/^[^ ]* //p"
}

# note FUNCTION MACHINE: adds an operation of Jepsen's nemesis to the history.
note() {
  echo "{\"time\":${EPOCHREALTIME/[.,]/},\"process\":\"nemesis\",\"type\":\"info\",\"f\":\"$1\",\"value\":$2}" >>"$work/$system/nemesis.jsonl"
}

# cut_off MACHINE: drops packets at the receiver. A sender would notice a drop in its own machine.
cut_off() {
  local machine
  on "$1" iptables -A INPUT -i eth0 -j DROP
  for machine in 1 2 3 4; do on "$machine" iptables -A INPUT -i eth0 -s "$network.$1" -j DROP; done
}

reconnect() {
  local machine
  for machine in 1 2 3 4; do on "$machine" iptables -F; done
}

# inject KIND MACHINE: a pause spares the Sentinel, which would refuse to act for 30 s afterwards (TILT).
# A partition leaves the machine's clients with its server.
inject() {
  local server=${pid_of[${processes[0]}-$2]}
  note "start-$1" "$2"
  case $1 in
    kill) kill_machine "$2" ;;
    pause) kill -STOP "$server" ;;
    partition) cut_off "$2" ;;
  esac
  sleep $fault_seconds
  case $1 in
    kill) start_machine "$2" ;;
    pause) kill -CONT "$server" ;;
    partition) reconnect ;;
  esac
  note "stop-$1" "$2"
}

# --- A run.
start_system() {
  local machine
  for machine in 1 2 3; do
    if [[ $system != diststore ]]; then configure_valkey "$machine"; fi
    start_machine "$machine"
  done
  if [[ $system == diststore ]]; then
    # The first write elects the masters.
    within $max_recovery_seconds on 1 curl -fs -m 10 -o /dev/null --oauth2-bearer "$PASSWORD" -X PUT -d 1 "http://$network.1:8181/v1/kv/first"
  fi
  within $max_recovery_seconds has_recovered
}

# Writes at the gateway, to a key that the check does not read. A killed node starts cold all the same.
warm_up() {
  say "warming up for $warm_up_seconds s"
  on 4 "$peers/valkey-benchmark" -a "$PASSWORD" -c 6 --duration $warm_up_seconds rpush warm-up 1 >"$work/warm-up.log" 2>&1
}

run() {
  local machine fault kind distance
  mkdir "$work/$system"
  start_system
  start_one_address
  if [[ $system == diststore ]]; then
    warm_up
    start_on 4 http node "$work/faults.js" observeHttp "$work/http.seen"
  fi
  start_on 4 clients node "$work/faults.js" observe "$work/$system.seen"
  for machine in 1 2 3; do
    start_on "$machine" clients node "$work/faults.js" append "$work/$system" "$sentinels" "$machine" "$system"
  done
  sleep $lead_seconds
  for fault in "${planned[@]}"; do
    read -r kind distance <<<"$fault"
    within $max_recovery_seconds has_recovered
    machine=$(((primary - 1 + distance) % 3 + 1))
    say "$system, $SECONDS s: $kind of machine $machine; the primary is on $primary"
    inject "$kind" "$machine"
    within $max_recovery_seconds has_recovered
    sleep $calm_seconds
  done
  if [[ $system == diststore ]]; then
    kill -TERM "${pid_of[http-4]}"
    wait "${pid_of[http-4]}"
    stop http-4
  fi
  for machine in 1 2 3 4; do kill -TERM "${pid_of[clients-$machine]}"; done
  for machine in 1 2 3 4; do
    wait "${pid_of[clients-$machine]}"
    stop "clients-$machine"
  done
  within $max_recovery_seconds has_recovered
  on 1 node "$work/faults.js" check "$work/$system" "$sentinels" "$histories/$system.edn" >"$work/$system.row"
  for machine in 1 2 3; do kill_machine "$machine"; done
  stop address-4
}

mapfile -t planned < <(schedule)
create_machines
for system in diststore valkey waitaof; do
  if [[ $system == diststore ]]; then processes=(node) sentinel_port=6379; else processes=(server sentinel) sentinel_port=26379; fi
  sentinels=$(seq -s, -f "$network.%g:$sentinel_port" 3)
  run
done

echo
echo "\`bench/faults.sh $faults $seed\`: $("$peers/valkey-server" --version | sed -E 's/ server v=([^ ]*).*/ \1/'), $disk," \
  "$(nproc) cores for all processes, load average $(cut -d ' ' -f 1-3 /proc/loadavg)."
echo
tee "$work/table.md" <<END
| | acknowledged writes | lost | duplicates | seconds without a write | seconds in all | median ms of a write |
| --- | --- | --- | --- | --- | --- | --- |
| Diststore | $(<"$work/diststore.row") |
| Valkey | $(<"$work/valkey.row") |
| Valkey with \`WAITAOF\` | $(<"$work/waitaof.row") |
END
cat <<END

| at one address | commands | errors | closed connections | missed messages | longest pause, s |
| --- | --- | --- | --- | --- | --- |
| Diststore, through a gateway | $(<"$work/diststore.seen") |
| the same with plain HTTP | $(<"$work/http.seen") |
| Valkey with Sentinel, through HAProxy | $(<"$work/valkey.seen") |
END
node "$work/faults.js" draw "$work/table.md" "$faults" "$seed" "$root/docs/images/faults.svg"
[[ $(cut -d '|' -f 2,3 "$work/diststore.row") == ' 0 | 0 ' ]] || { say "Diststore lost or doubled a write"; exit 1; }
