# shellcheck shell=bash disable=SC2154,SC2016
# Sourced by test.sh. The tests with several machines. All but the last use one cluster, and build on each other. Its
# nodes are a, b, c and the cache-only node web. The machines have the same host name, so each needs --name.

node_a=https://${address[a]}:8444
ca=$work/ca.pem
api=http://${address[gateway]}:8080

ask() { nsenter --net="/run/netns/$id-hub" curl -s -m 10 --cacert "$ca" -H "@$work/header" "$@"; }
view() { ask "$api/v1/cluster"; }
of_view() { view | grep -o "\"$1\":\"[^\"]*\"" | head -n 1 | cut -d'"' -f4; }
two_masters() {
  local masters
  masters=$(view) && [[ $masters == *'"secondary":"'* && $masters == *'"writable":true'* && $masters == *'"role":"secondary"'* ]]
}
voters_at() { on "$1" diststore voters | grep -c '  voter  answers'; }
pid_on() { cat "$work/$1/run/diststored.pid"; }

new_machines() {
  local name
  for name; do
    machine "$name"
    install_on "$name" "$package"
  done
}

# power_off NAME...: ends all processes of these machines, which leaves the processors to the next test.
power_off() {
  local name
  for name; do running_in "$name" | xargs -r kill -KILL; done
}

is_off() { [[ -z $(running_in "$1") ]]; }

# start_load URL: starts four writers and four readers. A writer's value is its key without the last number.
start_load() {
  local client value
  load=()
  round=$((${round:-0} + 1))
  for client in 1 2 3 4; do
    value=load-$round-$client
    ask_on "writer-$client" PUT -d "$value" "$1/v1/kv/$value-[1-100000]"
    ask_on "reader-$client" GET "$1/v1/kv/key-[1-200]#[1-1000]"
  done
  until_ok 30 "the first answers for every client" all_go_on "$(answers)"
}

# ask_on FILE METHOD ARGUMENT...: sends fifty requests a second. Writes the status, time and URL of each to the file.
ask_on() {
  : >"$work/$1" # otherwise `answers` could count those of the last load
  nsenter --net="/run/netns/$id-hub" stdbuf -oL curl -s --rate 50/s -m 30 --cacert "$ca" -H "@$work/header" -o /dev/null \
    -w "$2 %{http_code} %{time_total} %{url}\n" -X "$2" "${@:3}" >"$work/$1" &
  load+=($!)
}

# answers: prints the number of successful requests of each client.
answers() { for file in "$work"/{writer,reader}-?; do grep -c '^[A-Z]* 20' "$file" || true; done; }
all_go_on() { paste <(echo "$1") <(answers) | awk '$2 < $1 + 30 { exit 1 }'; }

# end_load [PATTERN]: fails if a request has failed with a status that does not match, or if a client gets no more answers.
end_load() {
  until_ok 30 "further answers for every client" all_go_on "$(answers)"
  kill "${load[@]}"
  wait "${load[@]}" || true
  awk -v allowed="${1:-none}" '
    { all[$1]++; if ($3 > slowest) slowest = $3 }
    $2 !~ /^20/ { failed++ }
    $2 !~ /^20/ && $2 !~ allowed { forbidden++; print > "/dev/stderr" }
    END {
      printf "%d writes, %d reads, %d failed, the slowest took %.1f s\n", all["PUT"], all["GET"], failed, slowest
      exit forbidden > 0
    }' "$work"/{writer,reader}-? || fail "requests failed"
}

test_growth() {
  step "a node with data leaves loopback, and grows to three voters under load"
  local name process joins=()
  new_machines a b c
  exits 0 a init --name a
  cp "$work/a/etc/diststore/ca.pem" "$ca"
  echo "Authorization: Bearer $(<"$work/a/etc/diststore/secrets/admin-token")" >"$work/header"
  nsenter --net="/run/netns/$id-a" curl -fsS -H "@$work/header" -X PUT -d value 'http://127.0.0.1:8181/v1/kv/key-[1-200]' >/dev/null
  exits 2 a join-file
  said a "First run 'diststore init' with the addresses"
  exits 0 a init "${address[a]}" "${address[b]}" "${address[c]}"
  said a "The cluster waits for ${address[b]} and ${address[c]}"
  until_ok 60 "a write at the new address" ask -fo /dev/null -X PUT -d first "$node_a/v1/kv/first"
  start_load "$node_a"
  for name in b c; do
    join_file a | exits 0 "$name" join - --name "$name" &
    joins+=($!)
  done
  for process in "${joins[@]}"; do wait "$process"; done
  [[ $(voters_at b) == 3 ]] || fail "the joins did not complete the voters"
  on c diststore check --nodes a,b,c --wait 2m
  end_load
}

# block PORT, unblock PORT: the firewall of web drops the packets to this port, in both directions.
block() { firewall --append "$1"; }
unblock() { firewall --delete "$1"; }
firewall() {
  local chain protocol
  for chain in INPUT OUTPUT; do
    for protocol in tcp udp; do nsenter --net="/run/netns/$id-web" iptables "$1" $chain -p $protocol --dport "$2" -j DROP; done
  done
}

test_web_servers() {
  step "a gateway joins, and a cache-only node whose ports are blocked at first"
  local name
  new_machines gateway web
  join_file a | exits 2 gateway join - --name gateway
  said gateway "--full-node"
  join_file a --gateway | exits 2 gateway join - --name gateway --address "${address[gateway]}"
  said gateway "--no-tls"
  join_file a --gateway | exits 0 gateway join - --name gateway --address "${address[gateway]}" --no-tls
  said gateway "diststore-gateway is ready"
  [[ $(ask "$api/v1/kv/key-200") == value ]] || fail "the gateway does not serve a key"
  if on gateway service diststored status >/dev/null; then fail "a node runs beside the gateway"; fi
  if grep -qFf "$work"/{a,gateway}/etc/diststore/secrets/cluster-key; then fail "the gateway has the cluster key"; fi

  join_file a --cache-only >"$work/join-file"
  block 12111
  block 11111
  exits 0 web join - --name web <"$work/join-file"
  said web "${address[a]}  silent: the machine is off, or a firewall blocks the TCP port 12111"
  said web "open it, and repeat this command"
  unblock 12111
  exits 3 web join - --timeout 10 <"$work/join-file"
  said web "Check that the firewalls let all nodes reach each other, in both directions, on the TCP ports 11111"
  unblock 11111
  exits 0 web join - <"$work/join-file"
  said web "diststored is ready"
  [[ $(nsenter --net="/run/netns/$id-web" curl -s -m 10 -H "@$work/header" http://127.0.0.1:8181/v1/kv/key-200) == value ]] ||
    fail "the cache-only node does not serve a key"
  on a diststore check --nodes a,b,c,web --gateways 1 --wait 2m
  [[ $(voters_at a) == 3 ]] || fail "a further machine has changed the voters"
  for name in gateway web; do
    if grep -rqFf "$work/a/etc/diststore/secrets/admin-token" "$work/$name/etc"; then fail "$name has the admin token"; fi
  done
}

# answers_token NAME STATUS REPLY: succeeds if a machine answers the token of shop so, by HTTP and at its Redis port.
answers_token() {
  local from=hub host=${address[$1]} url tls=()
  case $1 in
    gateway) url=$api ;;
    web) from=web host=127.0.0.1 url=http://127.0.0.1:8181 ;;
    *) url=https://$host:8444 tls=(--tls --cacert "$ca") ;;
  esac
  local client=(nsenter --net="/run/netns/$id-$from")
  [[ $("${client[@]}" curl -s -m 10 --cacert "$ca" -o /dev/null -w '%{http_code}' --oauth2-bearer "$shop" "$url/v1/kv/key-1") == "$2" &&
    $(REDISCLI_AUTH=$shop "${client[@]}" timeout 10 redis-cli "${tls[@]}" -h "$host" GET key-1 2>&1) == *"$3"* ]]
}

# create_token NAME: creates the token of shop on a machine.
create_token() {
  shop=$(traced "$1" token create shop --role write 2>>"$work/$1.log")
  echo "$shop" >>"$work/secrets"
}

test_tokens() {
  step "a token is created on one node, and revoked on another"
  local name
  create_token b
  for name in a b c web gateway; do until_ok 2 "$name accepts the token" answers_token "$name" 200 value; done
  join_file a >"$work/old-join-file"
  exits 0 c token revoke shop
  for name in a b c web gateway; do answers_token "$name" 401 WRONGPASS || fail "$name does not refuse the revoked token"; done
}

test_failover() {
  local killed began
  killed=$(of_view primary)
  step "killing $killed, the primary"
  kill -KILL "$(pid_on "$killed")"
  began=$SECONDS
  until_ok 30 "a write after the kill" ask -fo /dev/null -X PUT -d after "$api/v1/kv/after"
  echo "writes go on after $((SECONDS - began)) s, primary is $(of_view primary)"
  [[ $(ask "$api/v1/kv/key-200") == value ]] || fail "a key is gone"
  on "$killed" service diststored start
  until_ok 60 "two masters again" two_masters
}

test_replacement() {
  local lost settings revoked=$shop
  lost=$(of_view secondary)
  step "$lost, the secondary, is replaced from an old join file, and gets the present settings and tokens"
  exits 0 a config set Masters:MinInSync 2
  exits 0 b config set Data:MaxBytes 1GiB
  create_token c
  settings=$(on a diststore config -o plain)
  has "$settings" $'Masters:MinInSync\t2\tset'
  power_off "$lost"
  until_ok 30 "$lost is off" is_off "$lost"
  on "$lost" find /var/lib/diststore -mindepth 1 -delete
  on "$lost" find /etc/diststore -type f -delete
  exits 0 "$lost" join - --name "$lost" <"$work/old-join-file"
  on "$lost" diststore check --nodes a,b,c,web --wait 2m
  [[ $(on "$lost" diststore config -o plain) == "$settings" ]] || fail "$lost has other settings"
  answers_token "$lost" 200 value || fail "$lost does not accept the new token"
  shop=$revoked answers_token "$lost" 401 WRONGPASS || fail "$lost does not refuse the revoked token"
}

# Each join is the repeat of the one that was killed before it, and must get one step further.
test_killed_join() {
  step "the join that completes the voters is killed after each of its steps"
  local count=0 file
  new_machines first second last
  exits 0 first init "${address[first]}" --name first
  on first diststore put greeting hello >/dev/null
  exits 0 first init "${address[first]}" "${address[second]}" "${address[last]}"
  join_file first >"$work/join-file"
  exits 0 second join - --name second <"$work/join-file"
  said second "The cluster waits for ${address[last]}."
  on last update-rc.d diststored disable
  for file in secrets/{cluster-key,tokens,admin-token} ca.pem secrets/{ca-key,server}.pem; do
    count=$((count + 1))
    kill_join_at_rename last "$count" "$file"
    hides_secrets last
  done
  kill_join_after last '*.partial --where'
  on last service diststored start >>"$work/last.log" # as at a boot
  [[ -z $(running_in last) ]] || fail "a node has started before its settings were complete"
  kill_join_at_rename last $((count + 1)) diststore.json
  kill_join_after last 'update-rc.d diststored enable'
  kill_join_after last 'service diststored start*'
  kill_join_after last '*--voters show*'
  [[ $(voters_at first) == 1 ]] || fail "the voters were complete before the last step"
  kill_join_after last '*--voters add*'
  exits 0 last join - --name last <"$work/join-file"
  said last "diststored is ready"
  [[ $(voters_at last) == 3 ]] || fail "the repeats did not complete the voters"
  on last diststore check --nodes first,second,last --wait 2m
  [[ $(on last diststore get greeting) == hello ]] || fail "data is missing after the repeats"
  [[ $(running_in last | wc -l) == 1 ]] || fail "the repeats have started several processes"
  has "$(ls "$work/last/etc/rc2.d")" S01diststored
  [[ -z $(find "$work/last/etc/diststore" -name '*.partial') ]] || fail "an incomplete file is left"
}
