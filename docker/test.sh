#!/usr/bin/env bash
# Builds the image and tries compose.yaml as the guides say: an import from Redis, "down" and "up" without a variable,
# "stop" and "start", tokens, settings, HTTP, multicast, the dashboard, monitoring, backup and restore, and the loss of
# each node under writes.
#
#   [SDK_IMAGE=...] [RUNTIME_IMAGE=...] docker/test.sh
#   DISTSTORE_IMAGE=IMAGE docker/test.sh                    tries an image that exists
#
# It has its own Compose project, and removes its containers and volumes at the exit. If the default ports or the subnet
# are taken, export the variables of README.md. Needs a Docker engine and Compose 2 or later. Installs curl and Redis.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
project=diststore-test-$$
http_port=${DISTSTORE_HTTP_PORT:-8080} redis_port=${DISTSTORE_REDIS_PORT:-6379} other_redis_port=16380
gateway=http://127.0.0.1:$http_port
prometheus=http://127.0.0.1:${DISTSTORE_PROMETHEUS_PORT:-9090} grafana=http://127.0.0.1:${DISTSTORE_GRAFANA_PORT:-3000}
token='' kept='' revoked='' source_pid='' writer_pid=''

step() { echo "== $* (after $SECONDS s)"; }
fail() { echo "FAILED: $*" >&2; exit 1; }

# expect PATTERN COMMAND...: fails unless the command succeeds, and its whole output matches the shell pattern.
expect() {
  local output
  output=$("${@:2}") || fail "${*:2}: exit code $?, after '$output'"
  # shellcheck disable=SC2053
  [[ $output == $1 ]] || fail "${*:2}: expected '$1', but got '${output:0:500}'"
}

# await PATTERN COMMAND...: repeats a command until its output matches, for at most a minute.
await() {
  local deadline=$((SECONDS + 60))
  until (expect "$@") 2>/dev/null; do
    if ((SECONDS > deadline)); then expect "$@"; return; fi
    sleep 0.3
  done
}

compose() { timeout --foreground 20m "${compose_program[@]}" --project-name "$project" --env-file /dev/null "$@"; }
quietly() { compose "$@" >"$scratch/compose.log" 2>&1 || fail "compose $*: $(tail -n 30 "$scratch/compose.log")"; }
diststore() { compose --progress quiet run --rm -T diststore "$@"; }
http() { curl -fsS -m 10 -H "Authorization: Bearer $token" "$gateway$1" "${@:2}"; }
status() { curl -sS -m 10 -o /dev/null -w '%{http_code}' "$gateway$1" "${@:2}"; }
status_with() { status "$2" -H "Authorization: Bearer $1"; }
anonymous() { timeout 10 redis-cli -p "$redis_port" "$@"; }
redis() { REDISCLI_AUTH=$token anonymous "$@"; }
primary() { http /v1/cluster | grep -o '"primary":"[^"]*"' | cut -d'"' -f4; }
print_token() { compose exec -T gateway cat /secrets/token; }
print_keys() {
  compose exec -T silo-1 sha256sum /cluster-key/key && compose exec -T gateway sha256sum /secrets/gateway-key
}
published() { compose ps --quiet | xargs -n 1 docker port | sort; }
await_health() { expect 'OK*' diststore check --nodes 3 --wait 2m; }

clean_up() {
  local code=$?
  set +e # each removal runs, even if an earlier one fails
  [[ -z $writer_pid ]] || kill "$writer_pid"
  [[ -z $source_pid ]] || kill "$source_pid"
  ((code == 0)) || compose logs --tail=15
  compose --progress quiet --profile monitoring down --volumes --remove-orphans --timeout 1 || code=1
  rm -r "$scratch"
  ((code != 0)) || echo "docker: passed in $SECONDS s"
  exit "$code"
}

prepare() {
  docker info >/dev/null || fail "no Docker engine answers. Start one, or run .ci/with-docker docker/test.sh."
  compose_program=(docker compose)
  docker compose version >/dev/null 2>&1 || compose_program=(docker-compose)
  compose config --quiet || fail "Compose cannot read compose.yaml. Install version 2 or later."
  if ! hash curl redis-cli redis-check-rdb 2>/dev/null; then
    timeout 1m apt-get update -qq
    DEBIAN_FRONTEND=noninteractive timeout 5m apt-get install -y -qq --no-install-recommends curl redis-tools
  fi

  local version
  version=$(sed -nE 's|.*<VersionPrefix>(.*)</VersionPrefix>.*|\1|p' ../Directory.Build.props)
  grep -qF "diststore:$version}" compose.yaml || fail "compose.yaml must name the image diststore:$version."
}

# Redis is one program with several names. The package redis-server would add a service that takes the port.
start_source() {
  (exec -a redis-server redis-check-rdb --bind 127.0.0.1 --port "$redis_port" --save '' --logfile "$scratch/redis.log") &
  source_pid=$!
  await "*process_id:${source_pid}[!0-9]*" anonymous INFO server
}

# The move of README.md. Nothing waits after "up", because a user's next command must work at once.
check_import() {
  step "starting beside a Redis, and importing from it"
  start_source
  expect 2 anonymous -n 1 RPUSH moved first second
  DISTSTORE_REDIS_PORT=$other_redis_port quietly up --wait
  token=$(print_token)
  expect '1*' diststore import "redis://127.0.0.1:$redis_port" --to redis://gateway --to-password-file /secrets/token
  expect $'first\nsecond' redis -p "$other_redis_port" -n 1 LRANGE moved 0 -1
  kill "$source_pid"
  wait "$source_pid"
  source_pid=''
}

check_configuration() {
  step "tokens and settings"
  kept=$(diststore token create reports --role read)
  revoked=$(diststore token create shop --role write)
  expect 200 status_with "$revoked" /v1/cluster
  diststore config export >"$scratch/old.conf"
  diststore token revoke shop
  expect '*skipped the token shop*' diststore config apply - <"$scratch/old.conf"
  diststore config set Data:MaxBytes 1GiB
  expect 401 status_with "$revoked" /v1/cluster
}

expect_configuration() {
  expect 200 status_with "$kept" /v1/cluster
  expect 401 status_with "$revoked" /v1/cluster
  expect 'WRONGPASS*' anonymous AUTH "$revoked"
  expect '*Data:MaxBytes=1 GiB*' diststore config export
}

check_down_and_up() {
  step "down and up"
  local keys
  keys=$(print_keys)
  quietly down
  quietly up --wait
  expect "$token" print_token
  expect "$keys" print_keys
  expect_configuration
  expect $'first\nsecond' redis -n 1 LRANGE moved 0 -1
  await_health
}

check_stop_and_start() {
  step "stop and start"
  expect OK redis SET stopped after-this
  quietly stop
  quietly start
  await after-this redis GET stopped
  await_health
}

check_clients() {
  step "HTTP, Redis and the command line"
  expect stored http / -d key=greeting -d value=posted
  expect posted redis GET greeting
  expect OK redis SET greeting hello
  expect hello http /get/greeting
  expect '*' http /v1/kv/answer -X PUT -d 42
  expect 42 redis GET answer
  expect hello diststore get greeting
  expect 404 status_with "$token" /get/missing
  expect $'127.0.0.1\n'"$redis_port" redis SENTINEL GET-MASTER-ADDR-BY-NAME mymaster
}

# Prints a field of the cache node, which is the only node that lacks keys.
cache_node() { http /v1/cluster | grep -o '{[^{}]*"role":"cache"[^{}]*}' | grep -o "\"$1\":\"[^\"]*" | cut -d'"' -f4; }
http_at() { gateway=$1 http "${@:2}"; }

answered_queries() {
  sleep 0.4 # the exporter of /metrics repeats its last response for 300 ms
  http_at "$1" /metrics | awk '/^diststore_whohas_answered_total/ { sum += $2 } END { print sum + 0 }'
}

# Reads a new key at the cache node, and prints how that node found it.
read_new_key() {
  local key=new-$EPOCHREALTIME node mode before value after
  http "/v1/kv/$key" -X PUT -d found >/dev/null
  node=$(cache_node url)
  mode=$(cache_node whoHas)
  before=$(answered_queries "$node")
  value=$(http_at "$node" "/v1/kv/$key")
  after=$(answered_queries "$node")
  echo "value: $value, answered queries: $((after - before)), mode: $mode, then $(cache_node whoHas)"
}

# The value alone proves nothing, because a node without an answer asks the primary. Neither does the answer alone,
# because a node without multicast changes to unicast. On a busy machine an answer can be late, so the read is repeated.
check_multicast() {
  step "a miss is answered by multicast"
  await 'value: found, answered queries: 1, mode: multicast, then multicast' read_new_key
}

check_refusals() {
  step "only loopback, and only with the token"
  expect "6379/tcp -> 127.0.0.1:$redis_port"$'\n'"8080/tcp -> 127.0.0.1:$http_port" published
  expect 401 status /v1/cluster
  expect 401 status /v1/kv/greeting -X PUT -d stranger
  expect 401 status_with "wrong$token" /v1/kv/greeting
  expect 'NOAUTH*' anonymous SET greeting stranger
  expect 'WRONGPASS*' anonymous AUTH "wrong$token"
  expect 401 compose exec -T gateway bash -c \
    'exec 3<>/dev/tcp/silo-1/8181 && printf "GET /v1/cluster HTTP/1.0\r\n\r\n" >&3 && head -n 1 <&3 | cut -d" " -f2'
  expect '' compose exec -T gateway ls -A /cluster-key
  expect $'gateway-key\ntoken' compose exec -T gateway ls -A /secrets
}

# The page needs no token. It then sends these requests with the token, and with a browser's headers.
check_dashboard() {
  step "the dashboard"
  local browser=(-H "Origin: $gateway" -H 'Sec-Fetch-Site: same-origin')
  expect '*app.js*' curl -fsS -m 10 "$gateway/ui/"
  expect 200 status /ui/app.js
  expect '*"role":"admin"*' http /v1/access "${browser[@]}"
  expect '*"primary":"silo-*' http /v1/cluster "${browser[@]}"
  await '*silo-3*' http /v1/activity "${browser[@]}"
}

query() { curl -fsS -m 10 "$prometheus/api/v1/query" --data-urlencode "query=$1"; }

check_monitoring() {
  step "the profile monitoring"
  expect 40 redis RPUSH queue:mail {1..40}
  quietly --profile monitoring up --wait
  await '*"value":[[]*,"5"]*' query 'count(up == 1)'
  await '*"key":"queue:mail"*,"40"]*' query diststore_queue_length
  await '*"kind":"write"*' query diststore_redis_command_duration_seconds_count
  expect '*DiststoreQueueLong*' curl -fsS -m 10 "$prometheus/api/v1/rules"
  await '*Redis clients*' curl -fsS -m 10 "$grafana/api/dashboards/home"
  await '*"status":"success"*' curl -fsS -m 10 "$grafana/api/datasources/proxy/uid/prometheus/api/v1/query?query=up"

  local metrics_token
  metrics_token=$(compose exec -T prometheus cat /secrets/token)
  expect 403 status_with "$metrics_token" /v1/kv/greeting
  token=$metrics_token expect 'NO@(AUTH|PERM)*' redis GET greeting
  quietly rm --stop --force grafana prometheus
}

# Runs the commands of README.md that follow a heading, with this script's project.
follow_guide() { # HEADING
  local commands
  commands=$(sed -n "/^## $1\$/,/^\`\`\`\$/p" README.md | grep '^docker compose ')
  commands=${commands//\$PWD\//}
  commands=${commands//monday./$scratch/monday.}
  eval "${commands//docker compose/compose --progress quiet}" </dev/null
}

check_backup() {
  step "a backup, and its restore over later data and after the loss of all volumes"
  if diststore backup /tmp/vanishes 2>"$scratch/refusal"; then fail "a backup went into memory"; fi
  expect '*in memory*' cat "$scratch/refusal"
  follow_guide 'Back up'
  expect OK redis SET greeting later
  follow_guide Restore
  expect hello redis GET greeting
  expect_configuration
  quietly --profile monitoring down --volumes
  follow_guide Restore
  token=$(print_token)
  expect $'first\nsecond' redis -n 1 LRANGE moved 0 -1
  await_health
}

# Appends numbers to a list, and prints those that were acknowledged. Other writes may or may not take effect.
append_numbers() {
  local number
  for ((number = 1; number <= 100000; number++)); do
    if [[ $(redis RPUSH "$1" "$number" 2>&1) =~ ^[0-9]+$ ]]; then echo "$number"; fi
  done
}

acknowledged() { wc -l <"$scratch/acknowledged"; }
has_acknowledged() { (($(acknowledged) >= $1)); }
await_writes() { await '' has_acknowledged $(($(acknowledged) + 20)); }
lost_from() { comm -23 <(sort "$scratch/acknowledged") <(redis LRANGE "$1" 0 -1 | sort); }

check_loss_of() {
  step "killing $1 under writes; the primary is $(primary)"
  : >"$scratch/acknowledged"
  append_numbers "numbers:$1" >>"$scratch/acknowledged" &
  writer_pid=$!
  await_writes
  quietly kill "$1"
  local killed_at=$SECONDS

  # As in README.md: each request is sent once, and waits for the failover. The later -m wins.
  expect stored http / -m 20 -d key=killed -d "value=$1"
  expect "$1" http '/get/killed?consistency=strong' -m 20
  await_writes
  kill "$writer_pid"
  wait "$writer_pid" || (($? == 143))
  writer_pid=''
  echo "writes went on within $((SECONDS - killed_at)) s; $(acknowledged) were acknowledged"

  expect '' lost_from "numbers:$1"
  expect hello http /get/greeting -m 20
  await "silo-[!${1#silo-}]" primary
  quietly up --wait
  await_health
}

prepare
scratch=$(mktemp -d)
trap clean_up EXIT
trap 'exit 130' INT TERM

if [[ -z ${DISTSTORE_IMAGE:-} ]]; then
  step "building"
  quietly build
fi

check_import
check_configuration
check_down_and_up
check_stop_and_start
check_clients
check_multicast
check_refusals
check_dashboard
check_monitoring
check_backup

first=$(primary)
check_loss_of "$first"
for silo in silo-1 silo-2 silo-3; do
  [[ $silo == "$first" ]] || check_loss_of "$silo"
done
