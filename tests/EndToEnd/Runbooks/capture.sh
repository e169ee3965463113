# shellcheck shell=bash disable=SC2154
# Sourced by run.sh. Captures all traffic between the machines of a first cluster, and looks for secrets in it.

hidden_key=key-$(openssl rand -hex 16) hidden_value=value-$(openssl rand -hex 16)

# http_on MACHINE ARGUMENT... and redis_on MACHINE ARGUMENT...: send a request with the program's access token.
http_on() { on "$1" curl -fsS -m 30 "${trust[@]}" --oauth2-bearer "$token" "${@:2}"; }
redis_on() { on "$1" REDISCLI_AUTH="$token" timeout 30 redis-cli -e "${@:2}"; }

# use_every_way: writes and reads through the gateway on web, the cache-only node e, and the ports of the other nodes.
use_every_way() {
  local name
  redis_on web set "$hidden_key-web" "$hidden_value"
  redis_on e set "$hidden_key-e" "$hidden_value"
  for name in a b c; do
    http_on web -X PUT -d "$hidden_value" "https://${address[$name]}:8444/v1/kv/$hidden_key-$name"
    has "$(redis_on web --tls "${trust[@]}" -h "${address[$name]}" get "$hidden_key-e")" "$hidden_value"
    has "$(redis_on web --tls "${trust[@]}" -h "${address[$name]}" -p 6380 get "$hidden_key-web")" "$hidden_value"
    has "$(http_on web "http://127.0.0.1:8080/v1/kv/$hidden_key-$name")" "$hidden_value"
    has "$(http_on e "http://127.0.0.1:8181/get/$hidden_key-$name")" "$hidden_value" # a who-has query
  done
}

refuses_plain_clients() {
  local port
  for port in 6379 6380; do has "$(on web redis-cli -h "${address[a]}" -p $port ping 2>&1)" "requires TLS"; done
  for port in "${address[a]}/8181" "${address[e]}"/{8181,6379,6380} "${address[web]}"/{8080,6379,6380}; do
    if on b bash -c ": </dev/tcp/$port" 2>/dev/null; then fail "$port is open without TLS"; fi
  done
}

# back_up_beside_a_thief: a user takes the HTTP port while node a is down. The backup must come from another node.
back_up_beside_a_thief() {
  on a service diststored stop
  ip netns exec "$id-a" socat -u TCP-LISTEN:8181,reuseaddr,fork "OPEN:$work/stolen,create,append" &
  until_ok 10 "the thief listens" on a bash -c 'echo listens >/dev/tcp/127.0.0.1/8181' 2>/dev/null
  on a diststore backup /var/tmp/
  [[ $(<"$work/stolen") == listens ]] || fail "the port 8181 has got a request"
}

run_captured() {
  local block protocol secret last=end-of-the-capture
  ip netns exec "$id-hub" tcpdump -i bridge -U -Z root -B 65536 -w "$work/capture" 2>"$work/tcpdump.log" &
  until_ok 30 "tcpdump listens" grep -qs "listening on" "$work/tcpdump.log"
  for block in "$steps"/*; do run_block "$block"; done
  install_package e
  on a diststore join-file --cache-only | on e diststore join -
  refuses_plain_clients
  use_every_way
  back_up_beside_a_thief

  # This text crosses the network in clear. When it is in the file, all earlier packets are too.
  on web bash -c "echo $last >/dev/udp/${address[b]}/9"
  until_ok 30 "the capture is complete" grep -qF $last "$work/capture"
  [[ $(tcpdump -nr - -c 1 "udp and src ${address[e]}" <"$work/capture") ]] || fail "the capture has no datagram of e"
  for protocol in tcp 'not tcp'; do
    tcpdump -r - -w - "$protocol" <"$work/capture" >"$work/packets"
    for secret in "$token" "$(<"$work/a/etc/diststore/secrets/admin-token")" "$hidden_value" "$hidden_key"; do
      if grep -qF "$secret" "$work/packets"; then fail "the packets of '$protocol' show $secret"; fi
    done
  done
}
