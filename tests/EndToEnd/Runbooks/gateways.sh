# shellcheck shell=bash disable=SC2154
# Sourced by run.sh. Tests the gateways and the HAProxy of docs/runbooks/set-up.md, with clients on web.

silence=55 # seconds; Debian's own haproxy.cfg closes a silent connection after 50
failover=18 # seconds; the page says about eight, and a busy machine needs more

# proxy_redis SECONDS ARGUMENT... and proxy_http SECONDS PATH OPTION...: send a request through HAProxy, with a timeout.
proxy_redis() { on web REDISCLI_AUTH="$token" timeout "$1" redis-cli -e --tls "${trust[@]}" -h "${address[proxy]}" "${@:2}"; }
proxy_http() { on web curl -fsN -m "$1" --oauth2-bearer "$token" "${trust[@]}" "https://${address[proxy]}:8443$2" "${@:3}"; }

proxy_writes() { proxy_redis 1 set route redis >/dev/null && proxy_http 1 /v1/kv/route -X PUT -d http >/dev/null; }
has_redis_clients() { [[ $(on "$1" ss -Htn state established 'sport = 6379') ]]; }
has_blocked_worker() { [[ $(proxy_redis 5 info clients) == *blocked_clients:1* ]]; }
has_ended() { ! kill -0 "$1" 2>/dev/null; }

# start_waiters: starts a subscriber, a blocked worker and a watcher. Each ends when its connection closes.
start_waiters() {
  rm -f "$work"/{subscriber,worker,watcher}
  proxy_redis 300 subscribe news &>"$work/subscriber" &
  waiters=($!)
  proxy_redis 300 -r -1 blpop queue 0 &>"$work/worker" &
  waiters+=($!)
  proxy_http 300 /v1/changes &>"$work/watcher" &
  waiters+=($!)
  until_ok 20 "the subscriber begins" grep -qs news "$work/subscriber"
  until_ok 20 "the worker blocks" has_blocked_worker
  until_ok 20 "the watcher begins" test -s "$work/watcher"
}

# reach_waiters WORD: sends a word to each waiter, and fails unless it arrives.
reach_waiters() {
  local waiter
  proxy_redis 10 publish news "$1" >/dev/null
  proxy_redis 10 rpush queue "$1" >/dev/null
  proxy_redis 10 set "$1" 1 ex 5 >/dev/null
  for waiter in subscriber worker watcher; do until_ok 20 "the $waiter gets $1" grep -q "$1" "$work/$waiter"; done
}

# fail_gateway NAME SIGNAL: signals the waiters' gateway. Their connections must close, and new ones must work.
fail_gateway() {
  local began=$SECONDS waiter
  has_redis_clients "$1" || fail "$1 has no clients"
  kill "-$2" "$(<"$work/$1/run/diststore-gateway.pid")"
  for waiter in "${waiters[@]}"; do until_ok $failover "a connection closes after SIG$2" has_ended "$waiter"; done
  until_ok $failover "writes after SIG$2" proxy_writes
  echo "programs go on $((SECONDS - began)) s after SIG$2 to $1"
  start_waiters
  reach_waiters "after-$2"
}

test_gateway_failures() {
  local first=gw1 second=gw2
  start_waiters
  has_redis_clients gw1 || first=gw2 second=gw1
  fail_gateway $first STOP
  kill -CONT "$(<"$work/$first/run/diststore-gateway.pid")"

  # The time itself is under test. Meanwhile HAProxy finds that the first gateway is back.
  sleep $silence
  has_blocked_worker || fail "the silent worker was disconnected, or a new connection went to another gateway"
  reach_waiters after-silence
  fail_gateway $second KILL
  on $second service diststore-gateway start
}

# stop_gateways: leaves the cluster as it was before the page, because the next pages have no commands for gateways.
stop_gateways() {
  local gateway
  proxy_redis 10 del route >/dev/null
  on proxy service haproxy stop
  for gateway in web gw1 gw2; do on $gateway service diststore-gateway stop; done
}

# resume_gateways: starts HAProxy, its gateways and the waiters again, with the new key of maintain.md.
resume_gateways() {
  local gateway key
  key=$(on a diststored --config /etc/diststore/diststore.json --gateway-key gateway)
  for gateway in gw1 gw2; do
    echo "$key" >"$work/$gateway/etc/diststore/secrets/cluster-key"
    on $gateway service diststore-gateway start
  done
  on proxy service haproxy start
  until_ok 60 "writes through HAProxy" proxy_writes
  start_waiters
}

serves_with_ca() { on web curl -fs -m 10 -o /dev/null "${trust[@]}" "https://${address[$1]}:8443/health/live"; }

# test_new_ca: a client that trusts only the new CA reaches both gateways, and the waiters have kept their connections.
test_new_ca() {
  local gateway
  cat "$work/a/etc/diststore/ca.pem" >"$work/web/etc/diststore/ca.pem"
  for gateway in gw1 gw2; do until_ok 20 "$gateway has a certificate of the new CA" serves_with_ca $gateway; done
  reach_waiters after-new-ca
}
