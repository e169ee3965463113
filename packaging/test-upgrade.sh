# shellcheck shell=bash disable=SC2154,SC2016
# Sourced by test.sh. Upgrades a cluster under load from $old_package to $package, and rolls it back. It uses the
# machines and the load of test-clusters.sh.

frozen=tests/Frozen/0.6
element=$(printf 'element%.0s' {1..10})

# build_old_package: builds the commit that froze the formats with its own script, and sets old_package.
build_old_package() {
  local root=${folder%/*} commit
  [[ $(git -C "$root" rev-parse --is-shallow-repository) == false ]] ||
    fail "the upgrade test needs the whole history. Run 'git fetch --unshallow' in a clone, or set OLD_PACKAGE"
  commit=$(git -C "$root" log -1 --format=%H -- "$frozen")
  [[ $commit ]] || fail "no commit has $frozen. Commit it, or set OLD_PACKAGE"
  step "building $commit, the oldest that must run beside this one"
  git clone --quiet --no-checkout "$root" "$work/old"
  git -C "$work/old" checkout --quiet --detach "$commit"
  rm "$work/old/global.json" # the present SDK also builds for an older .NET
  old_package=$(PACKAGE_NO_BUILD='' "$work/old/packaging/build.sh" 2>"$work/old-build.log")
  if [[ $commit != "$(git -C "$root" rev-parse HEAD)" ]]; then has_two_commits=1; fi
}

# version_in PACKAGE: prints the version that the programs of a package report.
version_in() {
  dpkg-deb -x "$1" "$work/extracted"
  "$work/extracted/usr/bin/diststored" --version | grep -oE '[0-9]+\.[0-9]+\.[0-9]+[^ ]*' | head -n 1
  rm -rf "$work/extracted"
}

# runs NAME VERSION: succeeds if the cluster reports this version for the process of a machine.
runs() { [[ $(view | jq -r --arg name "$1" '.nodes[], .gateways[] | select(.name == $name) | .version') == "$2" ]]; }

# full_syncs: counts the full syncs in the logs.
full_syncs() { cat "$work"/[abc]/var/log/diststore/diststored.log | grep -c 'Syncing from .*: Full' || true; }

redis_at() { REDISCLI_AUTH=$(<"$work/a/etc/diststore/secrets/admin-token") "${hub[@]}" redis-cli -h "${address[$1]}" "${@:2}"; }

# start_clients NAME: starts the HTTP load at the gateway, and a Redis client at this machine, which appends to a list.
start_clients() {
  start_load "$api"
  : >"$work/list-$round"
  REDISCLI_AUTH=$(<"$work/a/etc/diststore/secrets/admin-token") "${hub[@]}" stdbuf -oL \
    redis-cli -h "${address[$1]}" -r 100000 -i 0.02 RPUSH "list-$round" "$element" >"$work/list-$round" 2>&1 &
  pusher=$!
  until_ok 30 "the first reply of Redis" has_pushed_more_than 0
}
has_pushed_more_than() { (($(wc -l <"$work/list-$round") > $1)); }

# end_clients [PATTERN]: like end_load. No Redis command may fail, and each must have appended exactly one element.
end_clients() {
  end_load "$@"
  until_ok 30 "a further reply of Redis" has_pushed_more_than "$(wc -l <"$work/list-$round")"
  kill "$pusher"
  wait "$pusher" || true
  awk '$0 != NR { print "reply " NR " is " $0; exit 1 }' "$work/list-$round" || fail "a Redis command failed, or was lost or repeated"
  awk '$2 ~ /^20/ { sub(/.*\//, "", $4); print $4 }' "$work"/writer-? >>"$work/acknowledged"
}

# verify_writes: fails unless the cluster has each acknowledged write with its value.
verify_writes() {
  local keys list pushed stored elements=0
  while mapfile -t -n 1000 keys && ((${#keys[@]} > 0)); do
    redis_at gateway MGET "${keys[@]}" </dev/null
  done <"$work/acknowledged" >"$work/values"
  paste "$work/acknowledged" "$work/values" |
    awk '{ value = $1; sub(/-[0-9]+$/, "", value) } $2 != value { print "the key " $1 " has \"" $2 "\""; exit 1 }' ||
    fail "an acknowledged write is lost"
  for list in "$work"/list-*; do
    pushed=$(wc -l <"$list")
    stored=$(redis_at gateway LRANGE "${list##*/}" 0 -1 | grep -cx "$element" || true)
    # The client may have ended before it printed its last reply.
    ((stored == pushed || stored == pushed + 1)) || fail "${list##*/} has $stored elements instead of $pushed"
    elements=$((elements + pushed))
  done
  echo "all $(wc -l <"$work/acknowledged") acknowledged keys and $elements elements are there"
}

# replace_on NAME PACKAGE VERSION: installs a package, which must restart the machine's process with this version.
replace_on() {
  local began=$SECONDS pid_file=$work/$1/run/diststored.pid before
  if [[ $1 == gateway ]]; then pid_file=$work/$1/run/diststore-gateway.pid; fi
  before=$(<"$pid_file")
  install_on "$1" "$2"
  [[ $(<"$pid_file") != "$before" && ! -e /proc/$before ]] || fail "$1 was not restarted"
  two_masters || fail "the installation on $1 ended before there were two masters again"
  until_ok 30 "$1 runs $3" runs "$1" "$3"
  echo "$1 runs $3 after $((SECONDS - began)) s"
}

warns_of_versions() { [[ $(on a diststore check || true) == *"versions differ"* ]]; }

# roll PACKAGE FROM TO: replaces the version FROM on one node after the other. The primary is killed while only it
# and the gateway have the former version.
roll() {
  local primary secondary third name synced
  primary=$(of_view primary) secondary=$(of_view secondary)
  third=$(printf '%s\n' a b c | grep -vx -e "$primary" -e "$secondary")
  synced=$(full_syncs)
  ((synced > 0)) || fail "the logs do not say that the first learner synced"
  for name in a b c web gateway; do runs "$name" "$2" || fail "$name does not run $2: $(view)"; done

  start_clients gateway
  for name in web "$third" "$secondary"; do replace_on "$name" "$1" "$3"; done
  end_clients
  [[ "$(of_view primary) $(of_view secondary)" == "$primary $secondary" ]] || fail "the masters were $primary and $secondary: $(view)"
  (($(full_syncs) == synced)) || fail "$(($(full_syncs) - synced)) full syncs during the installations"
  if [[ $2 != "$3" ]]; then until_ok 30 "check warns of different versions" warns_of_versions; fi

  start_clients gateway
  test_failover
  end_clients 503
  until_ok 30 "$primary runs $2 again" runs "$primary" "$2"

  start_clients gateway
  replace_on "$primary" "$1" "$3"
  end_clients
}

# permit_is_free NAME: fails unless a node with another name gets the restart permit from this machine's voters.
permit_is_free() {
  local permit=(timeout 60 diststored --config /etc/diststore/diststore.json --Diststore:Node:Name=other --restart-permit)
  [[ $(on "$1" "${permit[@]}" take </dev/null) == taken ]] || fail "the restart permit was not released"
  on "$1" "${permit[@]}" release </dev/null >/dev/null
}

# nodes_down: prints a line with the letters of the nodes that refuse connections, which curl reports as 7.
nodes_down() {
  local name status
  for name in a b c; do
    status=0
    ask -o /dev/null -m 1 "http://${address[$name]}:8181/health/ready" || status=$?
    if ((status == 7)); then printf %s "$name"; fi
  done
  echo
}

# replace_at_once PACKAGE VERSION: installs a package on all nodes at the same time, as Ansible does.
replace_at_once() {
  local name process synced installations=() began=$SECONDS
  synced=$(full_syncs)
  start_clients gateway
  for name in a b c web; do
    install_on "$name" "$1" &
    installations+=($!)
  done
  for process in "${installations[@]}"; do
    while [[ -e /proc/$process ]]; do
      nodes_down >>"$work/down"
      ((SECONDS < began + 600)) || fail "the installations do not end"
      sleep 0.5
    done
    wait "$process"
  done
  if grep -m 1 .. "$work/down"; then fail "these nodes were down at the same time"; fi
  for name in a b c; do grep -qx "$name" "$work/down" || fail "$name was not restarted"; done
  two_masters || fail "the installations ended before there were two masters again"
  for name in a b c web; do until_ok 30 "$name runs $2" runs "$name" "$2"; done
  echo "all nodes run $2 after $((SECONDS - began)) s"
  end_clients
  (($(full_syncs) == synced)) || fail "$(($(full_syncs) - synced)) full syncs during the installations"
  permit_is_free a
}

# finish_on_gateway PACKAGE VERSION: installs a package on the last machine, and checks the cluster and its data.
finish_on_gateway() {
  # While the gateway restarts, it answers 503 or cannot be reached, which curl reports as 000.
  start_clients web
  replace_on gateway "$1" "$2"
  end_clients '000|503'

  on a diststore check --nodes a,b,c,web --gateways 1 --wait 2m
  verify_writes
}

# The earlier tests check how the new package sets a cluster up. So this test sets the same machines up again.
set_up_old_cluster() {
  local name
  for name in a b c web gateway; do
    on "$name" dpkg -P diststore >>"$work/$name.log" 2>&1
    install_on "$name" "$old_package"
  done
  # The clients of this test call the gateway and the cache-only node from the hub.
  exits 0 a init "${address[a]}" "${address[b]}" "${address[c]}" --name a --no-tls
  echo "Authorization: Bearer $(<"$work/a/etc/diststore/secrets/admin-token")" >"$work/header"
  for name in b c; do join_file a | exits 0 "$name" join - --name "$name"; done
  join_file a --cache-only | exits 0 web join - --name web
  join_file a --gateway | exits 0 gateway join - --name gateway --address "${address[gateway]}"
  on a diststore check --nodes a,b,c,web --gateways 1 --wait 2m
  ask -f -X PUT -d value "$api/v1/kv/key-[1-200]" >/dev/null
}

test_upgrade() {
  local old new hub=(nsenter --net="/run/netns/$id-hub")
  old=$(version_in "$old_package")
  new=$(version_in "$package")
  if [[ ${has_two_commits:-} && $old == "$new" ]]; then fail "the programs of two commits have the same version, $old"; fi
  step "a cluster of $old"
  set_up_old_cluster
  step "the upgrade to $new, under load"
  roll "$package" "$old" "$new"
  finish_on_gateway "$package" "$new"
  # The installed package takes the restart permit. So it is the rollback that tests the permit of the new package.
  step "the rollback to $old on all nodes at once, under load"
  replace_at_once "$old_package" "$old"
  finish_on_gateway "$old_package" "$old"
}
