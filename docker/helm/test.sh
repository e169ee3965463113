#!/usr/bin/env bash
# Installs the chart in a new namespace of the current kubectl context, and disturbs it under a job queue. Fails if an
# acknowledged job is lost. Needs helm, kubectl, curl, openssl, and three machines that can run the image; five for "scale".
#
#   [IMAGE=REPOSITORY:TAG] docker/helm/test.sh [STEP...]       without steps: all, in this order
#
#   test         runs `helm test`, and asks Sentinel for the primary
#   forward      uses the dashboard and the Redis port through `kubectl port-forward`
#   configure    changes the quota by `helm upgrade`, which must restart no pod; creates a token, and revokes one of
#                the Secret. Each later step must keep these changes.
#   primary      deletes the primary's pod
#   upgrade      restarts all pods by `helm upgrade`, which must keep the Secret
#   secret       upgrades to an existing Secret, which has one more token
#   drain        cordons the primary's machine, and evicts the pod from it
#   scale        goes to five pods, makes the two new ones the masters, and goes back to three
#   all-pods     deletes all pods, and prints the time from the last start to the first write
#   gateways     adds the gateways and the sidecar of the chart's README.md, and counts through them while the gateways
#                restart, and while the primary's pod is deleted twice. No write may fail, be lost or count twice.
#   tls          mounts a certificate, and uses the port for HTTPS of the nodes and of a gateway
#   restore      makes a backup and restores it, by the commands of the chart's README.md
set -euo pipefail
here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
all_steps=(test forward configure primary upgrade secret drain scale all-pods gateways tls restore)
(($#)) || set -- "${all_steps[@]}"
for step in "$@"; do
  [[ " ${all_steps[*]} " == *" $step "* ]] || { echo "usage: docker/helm/test.sh [${all_steps[*]}]" >&2; exit 2; }
done

image=${IMAGE:-diststore:$(sed -n 's/^appVersion: //p' "$here/diststore/Chart.yaml")}
namespace=diststore-test-$RANDOM
selector=app.kubernetes.io/instance=diststore,app.kubernetes.io/component=node
work=$(mktemp -d)
cordoned='' forwarder='' created_token='' nodes_secret=diststore

k() { kubectl --namespace "$namespace" "$@"; }
fail() { echo "FAILED: $*" >&2; exit 1; }

cleanup() {
  local status=$?
  set +e
  if ((status)); then
    k get pods --output wide
    k logs --selector job-name=diststore-configure --prefix
    k logs --selector "$selector" --prefix --tail 40
    k logs --selector app.kubernetes.io/component=gateway --all-containers --prefix --tail 40
    k logs --selector diststore/gateway-of --container gateway --prefix --tail 40
  fi
  [[ -z $forwarder ]] || kill "$forwarder"
  [[ -z $cordoned ]] || kubectl uncordon "$cordoned"
  kubectl delete namespace "$namespace" --ignore-not-found --timeout 5m
  rm -r "$work"
  exit "$status"
}
trap cleanup EXIT

# Repeats a command until it succeeds, for at most five minutes.
wait_for() { # DESCRIPTION COMMAND...
  local deadline=$((SECONDS + 300))
  until "${@:2}" >"$work/attempt" 2>&1; do
    ((SECONDS < deadline)) || fail "timed out waiting for $1: $(tail -20 "$work/attempt")"
    sleep 1
  done
}

release() { # HELM_OPTION...
  helm upgrade --install diststore "$here/diststore" --namespace "$namespace" --reset-then-reuse-values \
    --timeout 10m "$@" >/dev/null
  k rollout status statefulset/diststore --timeout 10m >/dev/null
}

# Runs the command line in the worker's pod.
cli() { k exec work -- diststore "$@"; }
node_with() { cli cluster --output plain | awk -F '\t' -v role="$1" '$2 == role { print $1 }' | grep .; }
pod_field() { k get pod "$1" --output "jsonpath={$2}"; }
secret() { k get secret diststore --output "jsonpath={.data$1}"; }
metrics_token() { secret .metrics-token | base64 -d; }
pod_ids() { k get pods --selector "$selector" --output 'jsonpath={range .items[*]}{.metadata.uid}{"\n"}{end}'; }
acknowledged() { k logs produce | grep '^acknowledged '; }

healthy() { # PODS
  wait_for "$1 ready pods" k wait statefulset/diststore --for "jsonpath={.status.readyReplicas}=$1" --timeout 10s
  wait_for "two masters in sync" cli check --nodes "$1"
  cat "$work/attempt"
}

start_client() { # ROLE
  k apply --filename - >/dev/null <<END
apiVersion: v1
kind: Pod
metadata: {name: $1}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  enableServiceLinks: false
  containers:
    - name: jobs
      image: $image
      imagePullPolicy: IfNotPresent
      command: [bash, /jobs/jobs.sh, $1]
      env:
        - {name: TOKEN, valueFrom: {secretKeyRef: {name: diststore, key: token}}}
        - {name: DISTSTORE_URL, value: "http://diststore:8181"}
        - {name: DISTSTORE_TOKEN_FILE, value: /secrets/token}
      volumeMounts: [{name: jobs, mountPath: /jobs}, {name: secrets, mountPath: /secrets}]
  volumes: [{name: jobs, configMap: {name: jobs}}, {name: secrets, secret: {secretName: diststore}}]
END
  k wait "pod/$1" --for condition=Ready --timeout 3m >/dev/null
}

forwarded_port() { sed -n "s/^Forwarding from 127.0.0.1:\([0-9]*\) -> $1$/\1/p" "$work/forward" | grep .; }

# Forwards free ports to the Service, and sets $url and $redis_port.
start_forwarding() {
  : >"$work/forward" # otherwise the wait could find the ports of the last call
  kubectl --namespace "$namespace" port-forward service/diststore :8181 :6379 >"$work/forward" 2>&1 &
  forwarder=$!
  wait_for "the forwarded ports" forwarded_port 6379
  redis_port=$(forwarded_port 6379)
  url=http://127.0.0.1:$(forwarded_port 8181)
}

stop_forwarding() {
  kill "$forwarder"
  forwarder=''
}

request() { curl --silent --show-error --max-time 30 --header "@$work/authorization" "$@"; }

expect_status() { # STATUS PATH TOKEN
  local status
  status=$(curl --silent --show-error --max-time 30 --output /dev/null --write-out '%{http_code}' "$url$2" \
    --header "Authorization: Bearer $3")
  [[ $status == "$1" ]] || fail "$2 replied $status instead of $1"
}

has_more_jobs_than() { (($(acknowledged | wc -l) > $1)); }
jobs_flow() { wait_for "new jobs" has_more_jobs_than $(($(acknowledged | wc -l) + 20)); }

# Succeeds if each job of the file "acknowledged" has run or still waits. Otherwise prints the others.
has_all_jobs() {
  k logs work | sed -n 's/^ran //p' >"$work/ran" || return
  k exec work -- bash /jobs/jobs.sh waiting >"$work/waiting" || return
  cut -d ' ' -f 2 "$work/acknowledged" | sort | comm -23 - <(sort "$work/ran" "$work/waiting") >"$work/lost"
  [[ ! -s $work/lost ]] || { echo "$(wc -l <"$work/lost") are lost, such as $(head -5 "$work/lost" | xargs)"; return 1; }
}

# Reads lines whose third word is a time, and prints the longest pause between two of them, in seconds.
longest_pause() { awk 'NR > 1 && $3 - last > max { max = $3 - last } { last = $3 } END { printf "%.2f", max }'; }

# Checks all jobs so far, and prints the longest pause between two jobs since the last check.
checked=1
check_jobs() {
  local pause
  jobs_flow
  acknowledged >"$work/acknowledged"
  wait_for "all acknowledged jobs" has_all_jobs
  pause=$(tail -n "+$checked" "$work/acknowledged" | longest_pause)
  checked=$(wc -l <"$work/acknowledged")
  echo "$checked jobs acknowledged, none lost, $(sort "$work/ran" | uniq -d | wc -l) ran twice; longest pause $pause s"
}

step_test() {
  local announced
  helm test diststore --namespace "$namespace" >"$work/test" || fail "helm test: $(cat "$work/test"; k logs diststore-test)"
  announced=$(k exec work -- bash /jobs/jobs.sh sentinel)
  [[ $announced == "$(pod_field "$(node_with primary)" .status.podIP)" ]] || fail "Sentinel names $announced"
}

step_forward() {
  local reply
  start_forwarding
  [[ $(curl --silent --show-error --fail --max-time 30 "$url/ui/") == *'<title>'* ]] || fail "no dashboard"
  [[ $(request --fail "$url/v1/cluster") == *'"failoverPossible":true'* ]] || fail "no state for the dashboard"
  [[ $(curl --silent --max-time 30 --output /dev/null --write-out '%{http_code}' "$url/v1/cluster") == 401 ]] ||
    fail "a request without a token was not refused"
  expect_status 200 /metrics "$(metrics_token)"
  expect_status 200 /v1/queues/metrics "$(metrics_token)"
  expect_status 403 /v1/kv/later "$(metrics_token)"
  exec 3<>"/dev/tcp/127.0.0.1/$redis_port"
  printf 'AUTH %s\r\nEXISTS later\r\n' "$(secret .token | base64 -d)" >&3
  reply=$(timeout 30 head -2 <&3 | tr -d '\r' | xargs)
  exec 3>&-
  [[ $reply == '+OK :1' ]] || fail "the Redis port replied: $reply"
  stop_forwarding
}

step_configure() {
  pod_ids >"$work/pods"
  [[ $(cli config export) == *'Data:MaxBytes=256 MiB'* ]] || fail "the installation did not set the quota"
  follow_guide Settings >/dev/null
  k rollout status statefulset/diststore --timeout 10m >/dev/null
  [[ $(pod_ids) == "$(<"$work/pods")" ]] || fail "a cluster-wide setting restarted pods"
  created_token=$(k exec diststore-0 -- diststore token create shop --role write)
  k exec diststore-0 -- diststore token revoke metrics
}

check_configuration() {
  [[ $(cli config export) == *'Data:MaxBytes=200 MiB'* ]] || fail "the cluster lacks the changed quota"
  start_forwarding
  expect_status 200 /v1/cluster "$created_token"
  expect_status 401 /metrics "$(metrics_token)"
  stop_forwarding
}

step_primary() { k delete pod "$(node_with primary)" --timeout 10m; }

step_upgrade() {
  local before
  before=$(secret '')
  pod_ids >"$work/pods"
  release --set-string "podAnnotations.upgraded=$SECONDS"
  [[ $(secret '') == "$before" ]] || fail "the upgrade changed the Secret"
  [[ $(pod_ids | grep -cFf "$work/pods") == 0 ]] || fail "the upgrade did not restart all pods"
}

# The cluster key stays the same. Otherwise a restarted pod could not reach the others.
step_secret() {
  local token=own-$RANDOM-$RANDOM-$RANDOM-$RANDOM key
  mkdir "$work/own"
  for key in cluster-key tokens token metrics-token; do secret ".$key" | base64 -d >"$work/own/$key"; done
  echo "own read $(printf %s "$token" | sha256sum | cut -d ' ' -f 1)" >>"$work/own/tokens"
  nodes_secret=own
  k create secret generic "$nodes_secret" --from-file "$work/own" >/dev/null
  release --set "existingSecret=$nodes_secret"
  start_forwarding
  expect_status 200 /v1/cluster "$token"
  stop_forwarding
}

# The selector keeps the pods of others on the machine.
drain() { kubectl drain "$1" --pod-selector "$selector" "${@:2}"; }

step_drain() {
  local pod other
  pod=$(node_with primary)
  cordoned=$(pod_field "$pod" .spec.nodeName)
  drain "$cordoned" --timeout 10m
  jobs_flow
  # The pod has no machine if no other one is free, or if its volume is local.
  if [[ -z $(pod_field "$pod" .spec.nodeName) ]]; then
    other=$(pod_field "$(node_with primary)" .spec.nodeName)
    if drain "$other" --dry-run=server --timeout 3s >"$work/drain" 2>&1; then fail "a second drain was allowed"; fi
    grep -m 1 'disruption budget' "$work/drain" || fail "the second drain: $(<"$work/drain")"
  fi
  kubectl uncordon "$cordoned"
  cordoned=''
}

# The registry prefers former masters, but skips a node for 2 s after it has stepped down. So the requests follow each
# other closely. A node that is no master refuses them.
move_masters_to_new_pods() {
  local step_down="$url/v1/cluster/step-down?node=diststore-[0-2]"
  request --request POST "$step_down" "$step_down" "$step_down"
  [[ $(cli check --nodes 5 --wait 20s) == 'OK: diststore-'[34]' is the primary, diststore-'[34]' the secondary'* ]]
}

step_scale() {
  (($(kubectl get nodes --output name | wc -l) >= 5)) || fail "this step needs five machines"
  release --set replicas=5
  healthy 5
  start_forwarding
  wait_for "masters on the new pods" move_masters_to_new_pods
  stop_forwarding
  healthy 5
  check_jobs
  release --set replicas=3
  k wait pod/diststore-3 pod/diststore-4 --for delete --timeout 10m
}

# Prints the start of the last pod in seconds since 1970. Fails until all pods run.
last_start() {
  local starts
  starts=$(k get pods --selector "$selector" \
    --output 'jsonpath={range .items[*]}{.status.containerStatuses[0].state.running.startedAt}{"\n"}{end}' | grep .)
  (($(wc -l <<<"$starts") == 3)) && date --date "$(sort <<<"$starts" | tail -1)" +%s
}

step_all-pods() {
  local start
  k delete pods --selector "$selector" --timeout 10m
  wait_for "three new pods" last_start
  start=$(<"$work/attempt")
  jobs_flow
  # Kubernetes rounds the start down to a second.
  acknowledged | awk -v start="$start" '$3 >= start && !found++ {
    printf "The first write came %.1f s after the start of the last pod. The target is 15 s.\n", $3 - start }'
}

in_application() { k exec deployment/web --container web "$@"; }

# The process of each running counter, by its key.
declare -A counters

start_counter() { # PROTOCOL HOST KEY
  in_application --stdin -- bash -s "$@" <"$here/counter.sh" >"$work/$3" 2>&1 &
  counters[$3]=$!
  wait_for "the first writes of $3" grep '^counted 20 ' "$work/$3"
}

# Stops all counters, and compares their replies with the stored numbers.
check_counters() {
  local key count stored failures pause wrong=''
  for key in "${!counters[@]}"; do
    in_application -- touch "/dev/shm/$key"
    wait "${counters[$key]}" || echo "failed: the counter ended with an error" >>"$work/$key"
    count=$(grep -c '^counted ' "$work/$key")
    failures=$(grep -c '^failed' "$work/$key" || true)
    pause=$(grep '^counted ' "$work/$key" | longest_pause)
    stored=$(cli get "$key")
    echo "$key: $count writes acknowledged, $stored stored, $failures wrong replies; longest pause $pause s"
    if grep -m 5 '^failed' "$work/$key" || ((stored != count)); then wrong+=" $key"; fi
  done
  counters=()
  [[ -z $wrong ]] || fail "writes failed, were lost or counted twice:$wrong"
}

check_no_cluster_key() { # DEPLOYMENT
  local visible
  visible=$(k exec "deployment/$1" --container gateway -- \
    bash -c 'env; grep -rhs "" /etc/diststore /secrets /cluster-key /dev/shm; true')
  [[ $visible == *"gateway:$1"* ]] || fail "$1 has no gateway key"
  [[ $visible != *"$(secret .cluster-key | base64 -d)"* ]] || fail "$1 can read the cluster key"
}

step_gateways() {
  follow_guide Gateways >/dev/null
  follow_guide 'A gateway as a sidecar'
  awk '/^```/ { inside = /yaml/; next } inside' "$here/diststore/README.md" |
    sed -e "s|registry.example.org/diststore:.*|$image|" -e "s|{name: diststore,|{name: $nodes_secret,|" |
    k apply --filename -
  k rollout status deployment/web --timeout 5m >/dev/null
  check_no_cluster_key diststore-gateway
  check_no_cluster_key web

  # Only HTTP, because a gateway that stops closes the connections of its Redis clients.
  start_counter http diststore-gateway restart-http
  k get pods --selector app.kubernetes.io/component=gateway --output name >"$work/pods"
  k rollout restart deployment/diststore-gateway
  xargs kubectl --namespace "$namespace" wait --for delete --timeout 5m <"$work/pods" >/dev/null
  check_counters

  start_counter redis diststore-gateway service-redis
  start_counter http diststore-gateway service-http
  start_counter redis 127.0.0.1 sidecar-redis
  # At the second deletion, one node has another address than at the gateways' start.
  for _ in 1 2; do
    step_primary
    healthy 3
  done
  check_counters
  k delete deployment web >/dev/null
}

step_tls() {
  openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=diststore -keyout "$work/tls.key" -out "$work/tls.crt" \
    -addext subjectAltName=DNS:diststore,DNS:diststore-gateway 2>/dev/null
  k create secret tls my-certificate --cert "$work/tls.crt" --key "$work/tls.key" >/dev/null
  sed -n 's/^#   //p' "$here/diststore/values.yaml" >"$work/tls.yaml" # the example there
  release --values "$work/tls.yaml" --set gateways.replicas=1 --wait
  k exec diststore-0 -- diststore check --wait 1m --url https://diststore:8444 --ca-file /tls/tls.crt
  k exec diststore-0 -- diststore check --wait 1m --url https://diststore-gateway:8443 --ca-file /tls/tls.crt
}

# Runs the commands of the chart's README.md that follow a heading, in this script's namespace.
follow_guide() { # HEADING
  local commands
  commands=$(sed -n "/^## $1\$/,/^\`\`\`\$/p" "$here/diststore/README.md" | grep -E '^(helm |kubectl |  xargs )')
  commands=${commands//kubectl /kubectl --namespace $namespace }
  (cd "$here/../.." && eval "${commands//helm upgrade/helm --namespace $namespace upgrade}")
}

# Jobs after the backup would be lost, so the producer stops first.
step_restore() {
  acknowledged >"$work/acknowledged"
  k delete pod produce >/dev/null
  follow_guide 'Back up'
  cli put after-the-backup 1
  FILE=$(k logs job/first-backup) follow_guide Restore
  healthy 3
  if cli get after-the-backup; then fail "the data was not replaced"; fi
  wait_for "all jobs of the backup" has_all_jobs
  echo "$(wc -l <"$work/waiting") waiting jobs are restored"
  start_client produce
  checked=1
}

echo "== install"
kubectl create namespace "$namespace"
release --values "$here/diststore/values-trial.yaml" --set onePodPerMachine=true,networkPolicy.enabled=true \
  --set-string "image.repository=${image%:*},image.tag=${image##*:}"
echo "Authorization: Bearer $(secret .token | base64 -d)" >"$work/authorization"
k create configmap jobs --from-file "$here/jobs.sh" >/dev/null
start_client work
start_client produce
jobs_flow
healthy 3
check_jobs

for step in "$@"; do
  echo "== $step (after $SECONDS s)"
  "step_$step"
  healthy 3
  [[ -z $created_token ]] || check_configuration
  check_jobs
done
echo "Passed after $SECONDS s: $*"
