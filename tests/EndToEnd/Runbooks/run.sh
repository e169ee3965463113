#!/usr/bin/env bash
# Runs the commands of docs/runbooks on test machines, which see only each other. RunbookTests starts it in namespaces
# of its own, so that nothing is left when it ends.
#
#   unshare --mount --pid --fork --kill-child --mount-proc run.sh BUILD FOLDER [ORDER]
#
# BUILD is the configuration of the built programs. FOLDER has a file for each block of commands, in order, named
# NUMBER.PART.MACHINE. Its output goes to the same name with .out. The first block that fails ends the run.
# ORDER is as-written by default. With at-once or reversed, the first block makes join files, and the others are joins.
# With captured, the blocks set up the cluster whose traffic capture.sh examines.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
build=$1 steps=$(realpath "$2") order=${3:-as-written}
mkdir -p /run/netns
for private in /run/netns /mnt; do mount -t tmpfs runbooks "$private"; done
work=/mnt base=/
# shellcheck source=packaging/machines.sh
. "$root/packaging/machines.sh"
# shellcheck source=tests/EndToEnd/Runbooks/gateways.sh
. "$root/tests/EndToEnd/Runbooks/gateways.sh"
# shellcheck source=tests/EndToEnd/Runbooks/counter.sh
. "$root/tests/EndToEnd/Runbooks/counter.sh"
# shellcheck source=tests/EndToEnd/Runbooks/capture.sh
. "$root/tests/EndToEnd/Runbooks/capture.sh"
# shellcheck source=tests/EndToEnd/Runbooks/configuration.sh
. "$root/tests/EndToEnd/Runbooks/configuration.sh"
# Everything else ends with the namespaces.
trap '(($? == 0)) || tail -n 12 "$work"/*/var/log/diststore/*.log' EXIT
address=([hub]=10.0.0.1 [a]=10.0.0.11 [b]=10.0.0.12 [c]=10.0.0.13 [d]=10.0.0.14 [e]=10.0.0.15)
address+=([web]=10.0.0.21 [proxy]=10.0.0.30 [gw1]=10.0.0.31 [gw2]=10.0.0.32)
clean+=(DOTNET_gcServer=0 DOTNET_TieredPGO=0)
trust=(--cacert /etc/diststore/ca.pem) # for curl and redis-cli
token='' # the access token that a block has printed last

# on NAME COMMAND...: as in machines.sh, but the machine has a host name of its own, which is the name of its node.
on() { nsenter --net="/run/netns/$id-$1" --uts="$work/names/$1" chroot "$work/$1" "${clean[@]}" "${@:2}"; }

# make_package: packs the built programs. packaging/build.sh, which publishes them first, would take minutes.
make_package() {
  local debian=$root/packaging/debian stage=$work/stage project lib
  lib=$stage/usr/lib/diststore
  mkdir -p "$lib" "$stage"/{DEBIAN,usr/bin,etc/init.d}
  for project in Cli Gateway Silo; do cp -r "$root/src/$project/bin/$build/net11.0/." "$lib"; done
  mv "$lib/Diststore.Silo" "$lib/diststored"
  mv "$lib/Diststore.Gateway" "$lib/diststore-gateway"
  install -m 755 "$root/docker/healthy.sh" "$lib/healthy"
  install -m 755 "$debian/planned-restart" "$lib/planned-restart"
  for project in diststore diststored diststore-gateway; do ln -s "../lib/diststore/$project" "$stage/usr/bin/$project"; done
  sed 's/@NAME@/diststored/; s/@DESCRIPTION@/Diststore node/; s/@CONFIG@/diststore.json/' "$debian/init" >"$stage/etc/init.d/diststored"
  sed 's/@NAME@/diststore-gateway/; s/@DESCRIPTION@/Diststore gateway/; s/@CONFIG@/gateway.json/' "$debian/init" >"$stage/etc/init.d/diststore-gateway"
  install -m 755 "$debian"/{postinst,prerm,postrm} "$stage/DEBIAN"
  chmod 755 "$stage"/etc/init.d/*
  (cd "$stage" && find etc -type f -printf '/%p\n') >"$stage/DEBIAN/conffiles"
  for version in 0.3.0 0.4.0; do
    sed "s/@VERSION@/$version/; s/@ARCH@/$(dpkg --print-architecture)/; s/@SIZE@/1/" "$debian/control" >"$stage/DEBIAN/control"
    dpkg-deb --root-owner-group -Znone --build "$stage" "$work/diststore_${version}_$(dpkg --print-architecture).deb" >/dev/null
  done
}

# boot NAME: starts an empty machine: a copy of this one without the product, with its own network.
boot() {
  local here=$work/$1
  machine "$1"
  mount --rbind /dev "$here/dev"
  mount -t tmpfs runbooks "$here/root"
  mount -t tmpfs runbooks "$here/tmp"
  cp /etc/skel/.profile "$here/root"
  cp "$work"/diststore_0.3.0_*.deb "$here/tmp"
  rm -rf "$here"/{etc,var/lib,var/log}/diststore "$here"/usr/sbin/{runlevel,policy-rc.d}
  if [[ ! -e $work/names/$1 ]]; then
    mkdir -p "$work/names"
    touch "$work/names/$1"
    unshare --uts="$work/names/$1" hostname "$1"
  fi
  mkdir -p "$here/etc/dotnet" "$here/etc/apt/apt.conf.d"
  dirname "$(readlink -f "$(command -v dotnet)")" >"$here/etc/dotnet/install_location"
  # The network has no package mirror. What the package needs is installed here, and apt is faster without lists.
  rm -rf "$here"/var/lib/apt/lists/* "$here"/var/cache/apt/*.bin
  echo 'APT::Install-Recommends "false";' >"$here/etc/apt/apt.conf.d/99runbooks"
  # There is no systemd, and no SSH server.
  printf '#!/bin/sh\necho N 2\n' >"$here/usr/sbin/runlevel"
  cat >"$here/usr/local/bin/systemctl" <<'END'
#!/bin/sh
# systemctl ACTION [--now | --no-block] SERVICE
# The form with --root is that of update-rc.d.
for service; do :; done
case $1 in --root=* | daemon-reload) exit ;; disable) action=stop ;; *) action=$1 ;; esac
if [ "$2" = --no-block ]; then exec service "$service" "$action" --no-block; fi
exec service "$service" "$action"
END
  cat >"$here/usr/local/bin/ssh" <<END
#!/bin/bash
# ssh ADDRESS WORD...: leaves this machine through the root of run.sh, and runs the words on the other one.
$(declare -p address clean id work)
$(declare -f on)
END
  cat >>"$here/usr/local/bin/ssh" <<'END'
[[ / -ef /proc/1/root ]] || exec chroot /proc/1/root bash -c "$(<"$0")" ssh "$@"
for name in "${!address[@]}"; do
  [[ ${address[$name]} == "$1" ]] || continue
  on "$name" sh -c "cd; ${*:2}" 2>&1 | cat # without a terminal
  exit "${PIPESTATUS[0]}"
done
exit 255
END
  cat >"$here/usr/local/bin/scp" <<'END'
#!/bin/bash
# scp FILE... ADDRESS:FOLDER
set -e
to=${!#}
for file in "${@:1:$#-1}"; do
  ssh "${to%%:*}" "install -m $(stat -c %a "$file") /dev/stdin ${to#*:}/${file##*/}" <"$file"
done
END
  chmod 755 "$here"/usr/local/bin/{systemctl,ssh,scp} "$here/usr/sbin/runlevel"
}

# lose NAME: a machine fails for good, and an empty one takes its address.
lose() {
  running_in "$1" | xargs -r kill -KILL
  umount --recursive --lazy "$work/$1"
  ip -n "$id-hub" link delete "to-$1"
  ip netns delete "$id-$1"
  rm -rf "$work/upper/$1"
  boot "$1"
}

# install_package NAME...: starts machines that have the package.
install_package() {
  local name
  for name; do
    boot "$name"
    on "$name" sh -c 'apt-get install -y /tmp/diststore_*.deb' >/dev/null
  done
}

set_up_without_tls() {
  local name
  install_package a b c
  on a diststore init "${address[a]}" "${address[b]}" "${address[c]}" --no-tls
  for name in b c; do on a diststore join-file | on "$name" diststore join -; done
  on a diststore put greeting hello
}

# add_certificate: the operator gets a certificate of their own for node a, from a CA that the cluster trusts.
add_certificate() {
  on a mkdir /root/new
  on a openssl req -x509 -newkey rsa:2048 -noenc -days 365 -subj /CN=a -keyout /root/new/a-key.pem -out /root/new/a.pem \
    -CA /etc/diststore/ca.pem -CAkey /etc/diststore/secrets/ca-key.pem \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:10.0.0.11 2>/dev/null
}

# start_redis: Redis runs on the hub and has data. The cluster is empty.
start_redis() {
  local hub=(ip netns exec "$id-hub")
  "${hub[@]}" redis-server --bind "${address[hub]}" --protected-mode no --save '' --dir "$work" >"$work/redis.log" &
  until_ok 30 "Redis answers" "${hub[@]}" redis-cli -h "${address[hub]}" set greeting hello
  on a diststore delete greeting
}

redis_on_a() { on a REDISCLI_AUTH="$(<"$work/a/etc/diststore/secrets/admin-token")" redis-cli -e "$@"; }

# make_daily_backup: does the work of the timer, and gives the files the time that the page shows.
make_daily_backup() {
  local made
  daily=/var/backups/diststore/auto/diststore-20270102T030405Z
  on a mkdir -p "${daily%/*}"
  made=$(on a diststore backup "${daily%/*}" --keep 7)
  on a mv "$made" "$daily.backup"
  on a mv "${made%.backup}.conf" "$daily.conf"
}

# quarantine_store: node a quarantines its store, as if the others had lost its writes. The cluster loses two keys.
quarantine_store() {
  local store=01234567-89ab-cdef-0123-456789abcdef marker=/var/lib/diststore/diststore.quarantine-2027-01-02T03-04-05Z
  on a diststore put order-17 paid
  on a service diststored stop
  printf '{"store":{"name":"","reason":"lost-writes","text":"it has applied acknowledged writes that the primary does not have",
    "at":"2027-01-02T03:04:05Z","storeId":"%s","timeline":"%s",
    "applied":{"epoch":1,"sequence":1},"last":{"epoch":1,"sequence":1},
    "keys":2,"bytes":0},"hasLocalEntries":true}' "$store" "$store" >"$work/a$marker"
  on a chown --reference=/var/lib/diststore "$marker"
  on a service diststored start
  on a diststore delete order-17
  on a diststore delete jobs:mail
}

# reset_masters: makes a the primary and b the secondary again, as the next runbook shows them.
reset_masters() {
  local masters
  for _ in {1..6}; do
    masters=$(on a diststore check --nodes a,b,c --wait 2m || true)
    case $masters in
      *"a is the primary, b the secondary"*) return ;;
      *"c is the primary"* | *"c the secondary"*) on a diststore step-down c ;;
      *) on a diststore step-down b ;;
    esac
  done
  fail "a and b are not the masters: $masters"
}

# prepare PART: does what has happened before an operator begins that runbook.
prepare() {
  case $1 in
    move-from-redis) start_redis ;;
    connect-programs) boot proxy ;;
    replace-a-dead-machine)
      outdate_join_file
      lose b
      ;;
    turn-on-tls) set_up_without_tls ;;
    back-up-and-restore)
      redis_on_a rpush jobs:mail {1..3000} # a list that needs pages
      leaked=$(on a diststore token create leaked --role read)
      make_daily_backup
      revoke "$leaked"
      redis_on_a del jobs:mail
      ;;
    acknowledged-writes-were-lost) quarantine_store ;;
    upgrade)
      [[ $(redis_on_a lindex jobs:mail 2999) == 3000 ]] || fail "the list was not recovered"
      reset_masters
      rm "$work"/[abc]/tmp/diststore_*.deb
      cp "$work"/diststore_0.4.0_*.deb "$work/a/tmp"
      ;;
    most-voters-are-lost)
      on b service diststored stop
      on a diststore put greeting "only a has this"
      lose a
      on b service diststored start --no-block
      ;;
  esac
}

# prepare_block FILE: does what has happened in the middle of a runbook.
prepare_block() {
  case ${1##*/}:$(<"$1") in
    *.replace-a-dead-machine.*'diststore join -'*) on b diststore join - <"$work/old.join" ;; # the block repeats it
    *'>>ca.pem'*) resume_gateways ;;
    *new/a-key.pem*) # not earlier, because the runbook replaces the CA first
      test_new_ca
      add_certificate
      ;;
    *'token recover'*) lose_admin_tokens ;;
  esac
}

# finish PART: tests what the runbook has set up, and what it describes without a block.
finish() {
  case $1 in
    first-cluster) count_through_failover ;;
    move-from-redis) ip netns exec "$id-hub" redis-cli -h "${address[hub]}" shutdown nosave ;;
    connect-programs)
      test_gateway_failures
      stop_gateways
      ;;
    replace-a-dead-machine) test_replaced_machine ;;
    rotate-secrets)
      stop_gateways
      keeps_configuration a b c
      ;;
    back-up-and-restore)
      keeps_configuration a b c
      has "$(on a diststore config apply "$daily.conf")" "skipped the token leaked"
      keeps_configuration a
      ;;
    both-masters-are-lost) keeps_configuration b ;; # after "voters new", and an election forced with the admin token
    turn-on-tls) on a diststore backup /var/tmp/ ;;
    grow)
      stop_counter
      [[ $(on a diststore get greeting --strong --url "https://${address[c]}:8444" \
        --token-file /etc/diststore/secrets/admin-token) == hello ]] || fail "the single node's data is lost"
      [[ ! -e $work/e/etc/diststore/secrets/admin-token ]] || fail "the cache-only node has the admin token"
      ;;
  esac
}

# run_block FILE: runs a block after a login, in a terminal, because its output looks different without one.
run_block() {
  local name=${1##*.} began=$SECONDS
  [[ -d $work/$name ]] || boot "$name"
  cp "$1" "$work/$name/run/step"
  on "$name" TERM=dumb NO_COLOR=1 TOKEN="$token" script --quiet --return \
    --command 'stty cols 130; cd; timeout --foreground 300 bash -leo pipefail /run/step' /dev/null </dev/null >"$1.out" 2>&1 ||
    { tail -n 20 "$1.out"; fail "${1##*/}"; }
  echo "${1##*/}: $((SECONDS - began)) s"
  if grep -q 'token create .* --role write' "$1"; then token=$(tr '\r' '\n' <"$1.out" | grep -Ex '[A-Za-z0-9_=-]{40,}'); fi
}

# run_part PART: runs the blocks of a runbook in the order in which they are written.
run_part() {
  local block
  step "$1"
  prepare "$1"
  for block in "$steps"/*."$1".*; do
    prepare_block "$block"
    run_block "$block"
    # The first block has restarted the single node. The others must not disturb its clients.
    if [[ $1 == grow && ! $counter ]]; then
      token=$(<"$work/a/etc/diststore/secrets/admin-token")
      start_counter a
    fi
  done
  finish "$1"
}

# run_unattended: does the work of cloud-init or Ansible.
run_unattended() {
  local blocks=("$steps"/*) name block job joins=() i
  install_package a b c web
  run_block "${blocks[0]}"
  for name in b c; do cp "$work/a/root/node.join" "$work/$name/root"; done
  cp "$work/a/root/gateway.join" "$work/web/root"
  if [[ $order == at-once ]]; then
    for block in "${blocks[@]:1}"; do
      run_block "$block" &
      joins+=($!)
    done
    for job in "${joins[@]}"; do wait "$job"; done
  else
    for ((i = ${#blocks[@]} - 1; i > 0; i--)); do run_block "${blocks[i]}"; done
  fi
  token=$(<"$work/a/etc/diststore/secrets/admin-token")
  count_through_failover
}

make_package
make_hub
if [[ $order == as-written ]]; then
  for part in $(cd "$steps" && printf '%s\n' * | cut -d . -f 2 | uniq); do run_part "$part"; done
elif [[ $order == captured ]]; then
  run_captured
else
  run_unattended
fi
