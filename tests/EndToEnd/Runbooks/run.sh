#!/usr/bin/env bash
# Runs the commands of docs/runbooks on test machines, which see only each other. RunbookTests starts it in namespaces
# of its own, so that nothing is left when it ends.
#
#   unshare --mount --pid --fork --kill-child --mount-proc run.sh BUILD FOLDER
#
# BUILD is the configuration of the built programs. FOLDER has a file for each block of commands, in order, named
# NUMBER.PAGE.MACHINE. Its output goes to the same name with .out. The first block that fails ends the run.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
build=$1 steps=$(realpath "$2")
mkdir -p /run/netns
for private in /run/netns /mnt; do mount -t tmpfs runbooks "$private"; done
work=/mnt base=/
# shellcheck source=packaging/machines.sh
. "$root/packaging/machines.sh"
# shellcheck source=tests/EndToEnd/Runbooks/gateways.sh
. "$root/tests/EndToEnd/Runbooks/gateways.sh"
# Everything else ends with the namespaces.
trap '(($? == 0)) || tail -n 12 "$work"/*/var/log/diststore/*.log' EXIT
address=([hub]=10.0.0.1 [a]=10.0.0.11 [b]=10.0.0.12 [c]=10.0.0.13)
address+=([web]=10.0.0.21 [proxy]=10.0.0.30 [gw1]=10.0.0.31 [gw2]=10.0.0.32)

# on NAME COMMAND...: as in machines.sh, but the machine has a host name of its own, which is the name of its node.
on() { nsenter --net="/run/netns/$id-$1" --uts="$work/names/$1" chroot "$work/$1" "${clean[@]}" "${@:2}"; }

# make_package: packs the built programs. packaging/build.sh, which publishes them first, would take minutes.
make_package() {
  local debian=$root/packaging/debian stage=$work/stage project lib
  lib=$stage/usr/lib/diststore
  mkdir -p "$lib" "$stage"/{DEBIAN,usr/bin,etc/init.d}
  for project in Cli Gateway Silo; do cp -r "$root/src/$project/bin/$build/net10.0/." "$lib"; done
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
  local here=$work/$1 other
  machine "$1"
  mount --rbind /dev "$here/dev"
  mount -t tmpfs runbooks "$here/root"
  mount -t tmpfs runbooks "$here/tmp"
  cp /etc/skel/.profile "$here/root"
  cp "$work"/diststore_0.3.0_*.deb "$here/tmp"
  rm -rf "$here"/{etc,var/lib,var/log}/diststore "$here/usr/sbin/runlevel"
  # An installation starts no service, because the pages restart it soon. packaging/test.sh tests that start.
  printf '#!/bin/sh\nexit 101\n' >"$here/usr/sbin/policy-rc.d"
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
  # There is no systemd, and no SSH: each machine finds the files of the others in /machines.
  printf '#!/bin/sh\necho N 2\n' >"$here/usr/sbin/runlevel"
  cat >"$here/usr/local/bin/systemctl" <<'END'
#!/bin/sh
# systemctl ACTION [--now | --no-block] SERVICE
for service; do :; done
case $1 in enable) action=start ;; disable) action=stop ;; *) action=$1 ;; esac
if [ "$2" = --no-block ]; then
  trap '' HUP # the terminal may close before setsid has run
  setsid service "$service" "$action" >/dev/null 2>&1 </dev/null &
  exit
fi
exec service "$service" "$action"
END
  cat >"$here/usr/local/bin/scp" <<'END'
#!/bin/bash
# scp FILE... root@ADDRESS:FOLDER
to=${!#}
to=${to#root@}
cp "${@:1:$#-1}" "/machines/${to%%:*}/${to#*:}"
END
  chmod 755 "$here"/usr/local/bin/{systemctl,scp} "$here"/usr/sbin/{runlevel,policy-rc.d}
  for other in "${machines[@]}"; do share "$1" "$other"; share "$other" "$1"; done
}
share() {
  [[ $1 != "$2" ]] || return 0
  local there=$work/$1/machines/${address[$2]}
  mkdir -p "$there"
  mount --bind "$work/$2" "$there"
  mount --bind "$work/$2/tmp" "$there/tmp"
}

# lose NAME: a machine fails for good, and an empty one takes its address.
lose() {
  local other
  running_in "$1" | xargs -r kill -KILL
  for other in "${machines[@]}"; do umount --recursive --lazy "$work/$other/machines/${address[$1]}" 2>/dev/null || true; done
  umount --recursive --lazy "$work/$1"
  ip -n "$id-hub" link delete "to-$1"
  ip netns delete "$id-$1"
  rm -rf "$work/upper/$1"
  boot "$1"
}

# add_certificate: node a gets a certificate for HTTPS, which it serves after its next restart, and the operator a renewed one.
add_certificate() {
  local secrets=$work/a/etc/diststore/secrets
  local folder
  for folder in "$work"/a/root/{old,new}; do
    mkdir -p "$folder"
    openssl req -x509 -newkey rsa:2048 -noenc -days 365 -subj /CN=a -addext subjectAltName=IP:10.0.0.11 \
      -keyout "$folder/a-key.pem" -out "$folder/a.pem" 2>/dev/null
  done
  cp "$work"/a/root/old/a{,-key}.pem "$secrets"
  chmod 640 "$secrets/a-key.pem"
  sed -i 's|"Data":|"Https": { "CertificateFile": "/etc/diststore/secrets/a.pem", "KeyFile": "/etc/diststore/secrets/a-key.pem" },\n    &|' \
    "$work/a/etc/diststore/diststore.json"
}

# start_redis: Redis runs on the hub and has data. Node a gets a Redis port, and is empty.
start_redis() {
  local hub=(ip netns exec "$id-hub")
  "${hub[@]}" redis-server --bind "${address[hub]}" --protected-mode no --save '' --dir "$work" >"$work/redis.log" &
  until_ok 30 "Redis answers" "${hub[@]}" redis-cli -h "${address[hub]}" set greeting hello
  on a bash -lc 'diststore delete greeting'
  open_redis_port
}

# stop_redis: leaves node a with the settings and the entry of the first page.
stop_redis() {
  ip netns exec "$id-hub" redis-cli -h "${address[hub]}" shutdown nosave
  sed -i '/"Redis":/d' "$work/a/etc/diststore/diststore.json"
  on a bash -lc 'diststore put greeting hello'
}

# add_collection: node a gets a Redis port, and a list that needs pages.
add_collection() {
  open_redis_port
  redis_on_a rpush jobs:mail "$(seq -s ' ' 3000)"
}
open_redis_port() {
  sed -i 's|^    "Data":|    "Redis": { "Port": 6379 },\n&|' "$work/a/etc/diststore/diststore.json"
  on a service diststored restart
}
redis_on_a() { on a bash -lc "REDISCLI_AUTH=\$(cat \$DISTSTORE_TOKEN_FILE) redis-cli -e -h ${address[a]} $*"; }

# quarantine_store: node a quarantines its store, as if the others had lost its writes. The cluster loses two keys.
quarantine_store() {
  local store=01234567-89ab-cdef-0123-456789abcdef marker=/var/lib/diststore/diststore.quarantine-2027-01-02T03-04-05Z
  on a bash -lc 'diststore put order-17 paid'
  on a service diststored stop
  printf '{"store":{"name":"","reason":"lost-writes","text":"it has applied acknowledged writes that the primary does not have",
    "at":"2027-01-02T03:04:05Z","storeId":"%s","timeline":"%s",
    "applied":{"epoch":1,"sequence":1},"last":{"epoch":1,"sequence":1},
    "keys":2,"bytes":0},"hasLocalEntries":true}' "$store" "$store" >"$work/a$marker"
  on a chown --reference=/var/lib/diststore "$marker"
  on a service diststored start
  on a bash -lc 'diststore delete order-17 && diststore delete jobs:mail'
}

# reset_masters: makes a the primary and b the secondary again, as the next page shows them.
reset_masters() {
  local masters
  for _ in {1..6}; do
    masters=$(on a bash -lc 'diststore check --nodes a,b,c --wait 2m' || true)
    case $masters in
      *"a is the primary, b the secondary"*) return ;;
      *"c is the primary"* | *"c the secondary"*) on a bash -lc 'diststore step-down c' ;;
      *) on a bash -lc 'diststore step-down b' ;;
    esac
  done
  fail "a and b are not the masters: $masters"
}

# Runs a block after a login, in a terminal, because its output looks different without one.
terminal=(TERM=dumb NO_COLOR=1 DOTNET_gcServer=0 DOTNET_TieredPGO=0
  script --quiet --return --command 'stty cols 130; cd; timeout --foreground 300 bash -leo pipefail /run/step' /dev/null)

make_package
make_hub
for name in a b c; do boot "$name"; done
gateway_steps=("$steps"/*.connect-programs.*)
page=
for step in "$steps"/*; do
  IFS=. read -r _ next name <<<"${step##*/}"
  if [[ $next != "$page" ]]; then
    page=$next
    step "$page"
    # What has happened before an operator opens the dashboard.
    case $page in
      move-from-redis) start_redis ;;
      grow) stop_redis ;;
      connect-programs) for new in web proxy gw1 gw2; do boot "$new"; done ;;
      replace-a-dead-machine) lose b ;;
      rotate-secrets) add_certificate ;;
      back-up-and-restore) add_collection ;;
      lost-writes) quarantine_store ;;
      upgrade)
        [[ $(redis_on_a lindex jobs:mail 2999) == 3000 ]] || fail "the list was not recovered"
        sed -i '/"Redis":/d' "$work/a/etc/diststore/diststore.json"
        reset_masters
        rm "$work"/[abc]/{tmp/diststore_*.deb,usr/sbin/policy-rc.d}
        cp "$work"/diststore_0.4.0_*.deb "$work/a/tmp"
        ;;
      lost-voters)
        on b service diststored stop
        on a bash -lc 'diststore put greeting "only a has this"'
        lose a
        on b /usr/local/bin/systemctl start --no-block diststored
        ;;
    esac
  fi
  cp "$step" "$work/$name/run/step"
  began=$SECONDS
  on "$name" "${terminal[@]}" </dev/null >"$step.out" 2>&1 || { tail -n 20 "$step.out"; fail "${step##*/}"; }
  echo "${step##*/}: $((SECONDS - began)) s"
  if [[ $step == "${gateway_steps[-1]}" ]]; then
    test_gateway_failures
    stop_gateways
  fi
done
