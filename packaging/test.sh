#!/usr/bin/env bash
# Runs the archive and installs the package in clean Debian roots. Tests a single node, its upgrade and its removal. Then
# it tests a machine that boots systemd, and a cluster of three machines and a gateway: it kills one node, and upgrades
# all under load. At the exit it removes everything that it created.
#
#   packaging/test.sh [--small] [PACKAGE]      builds the package unless one is named; --small tests the single node only
#
# The archive and the bill of materials must be beside the package. Needs root, a Debian with a package mirror, and the
# .NET SDK. PACKAGE_ROOT=FOLDER keeps the clean Debian for the next run.
# shellcheck disable=SC2016 # dpkg-query and the inner shells expand their own variables
set -euo pipefail
folder=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
small=
if [[ ${1:-} == --small ]]; then small=1; shift; fi
package=${1:-}
work=$(mktemp -d "${TMPDIR:-/tmp}/diststore-package-test.XXXXXX")
chmod 755 "$work"
base=${PACKAGE_ROOT:-$work/base}
left_out=
# shellcheck source=packaging/machines.sh
. "$folder/machines.sh"

need debootstrap:debootstrap ip:iproute2 curl:curl socat:socat lintian:lintian systemd-nspawn:systemd-container jq:jq \
  redis-server:redis-server
if [[ -z $package ]]; then
  step "building the package"
  package=$(DPKG_DEB_COMPRESSOR_TYPE=${DPKG_DEB_COMPRESSOR_TYPE:-gzip} "$folder/build.sh" 2>"$work/build.log")
fi
step "lintian"
lintian --allow-root --fail-on error,warning "$package"
dpkg-deb -R "$package" "$work/next"

step "the bill of materials"
materials=${package%.deb}.cdx.json
orleans=$(sed -nE 's|.*"Microsoft.Orleans.Server" Version="([^"]+)".*|\1|p' "$folder/../Directory.Packages.props")
[[ $(jq -r '.components[] | select(.name == "Microsoft.Orleans.Server") | "\(.version) \(.licenses[0].license.id)"' "$materials") == "$orleans MIT" ]] ||
  fail "$materials does not list Orleans $orleans with its license"
"$folder/libraries.sh" "$work/next/usr/lib/diststore" | sed -nE 's|^(runtime)?pack(age)? (.*)/(.*)|pkg:nuget/\3@\4|p' | sort >"$work/installed"
jq -r '.. | .purl? // empty' "$materials" | sort -u >"$work/listed"
unlisted=$(comm -23 "$work/installed" "$work/listed")
[[ -s $work/installed && -z $unlisted ]] || fail "$materials lacks $unlisted"
[[ $(grep -c '^pkg:npm/' "$work/listed") == 3 ]] || fail "$materials lacks the libraries of the dashboard"

sed -i 's/^Version: .*/&+next/' "$work/next/DEBIAN/control"
DPKG_DEB_COMPRESSOR_TYPE=none dpkg-deb --root-owner-group -b "$work/next" "$work/next.deb" >/dev/null
rm -rf "$work/next"
make_base
make_hub

step "the archive: a user without privileges runs it on a machine without .NET and ICU"
machine unpacked
[[ -z $(on unpacked find / -xdev -name libhostfxr.so -o -name 'libicu*') ]] || fail "the clean Debian has .NET or ICU"
on unpacked tar -xz -C /opt <"${package%.deb}.linux.tar.gz"
on unpacked useradd --create-home guest
version=$(dpkg-deb -f "$package" Version)
beside=(nsenter --net="/run/netns/$id-unpacked")
as_guest=("${beside[@]}" chroot --userspec=guest:guest "$work/unpacked"
  /usr/bin/env -i --chdir=/home/guest "PATH=/opt/diststore-$version/bin")
for program in diststore diststored diststore-gateway; do has "$("${as_guest[@]}" $program --version)" "$version"; done
"${as_guest[@]}" diststored >"$work/unpacked.log" 2>&1 &
daemon=$!
"${beside[@]}" redis-server --bind 127.0.0.1 --port 6390 --save '' --dir "$work" >"$work/redis.log" 2>&1 &
source=$!
until_ok 60 "the archive's node" "${as_guest[@]}" diststore check --masters 1 >"$work/check.log" 2>&1
"${as_guest[@]}" diststore-gateway --Diststore:Redis:Port=6379 >"$work/unpacked-gateway.log" 2>&1 &
gateway=$!
until_ok 60 "the archive's gateway" "${beside[@]}" curl -fs -m 10 -o /dev/null http://127.0.0.1:8080/health/ready
until_ok 10 "a write to Redis" "${beside[@]}" redis-cli -p 6390 SET moved here
"${as_guest[@]}" diststore import redis://127.0.0.1:6390 --to redis://127.0.0.1
"${as_guest[@]}" diststore put greeting hello
has "$("${beside[@]}" curl -fsS -m 10 http://127.0.0.1:8080/v1/kv/greeting)" hello
"${beside[@]}" curl -fsS -m 10 -o /dev/null -X PUT -d world http://127.0.0.1:8080/v1/kv/name
has "$("${as_guest[@]}" diststore get name)" world
has "$("${beside[@]}" redis-cli EVAL "return redis.call('GET', KEYS[1]):upper()" 1 moved)" HERE
for process in "$source" "$gateway" "$daemon"; do
  kill -TERM "$process"
  wait "$process" || fail "a process of the archive's test exited with $?"
done

step "the archive runs the tour of the README"
# In a block "sh", each line is a command. In a block "console", the commands begin with a prompt, and the rest is output.
tour() { sed -n '/^### A tour/,/^## /p' "$folder/../README.md" | awk "/^\`\`\`/ { block = \$0; next } $1"; }
any_node() { sed -E 's/node-[0-9]/NODE/; s/\r$//'; }
"${as_guest[@]}" diststored --nodes 3 --data tour >"$work/tour.log" 2>&1 &
daemon=$!
until_ok 60 "the archive's three nodes" grep -q Ctrl-C "$work/tour.log"
commands=$(tour 'block == "```sh" || sub(/^\$ /, "")')
# redis-cli prints quotes only to a terminal.
printed=$("${beside[@]}" timeout 2m bash -c "${commands//redis-cli/redis-cli --no-raw}" 2>"$work/tour-errors.log")
diff <(tour 'block == "```console" && !/^\$ /' | any_node) <(any_node <<<"$printed") || fail "the tour prints something else"
kill -TERM "$daemon"
wait "$daemon" || fail "the archive's three nodes exited with $?"

step "a single machine: it serves requests after the installation"
machine lone
files_of lone >"$work/files"
# First, another program uses the port.
nsenter --net="/run/netns/$id-lone" socat TCP-LISTEN:8181,bind=127.0.0.1,reuseaddr,fork OPEN:/dev/null &
other=$!
until_ok 5 "a listener" nsenter --net="/run/netns/$id-lone" bash -c '</dev/tcp/127.0.0.1/8181'
install_on lone "$package"
has "$(<"$work/lone.log")" "diststored does not start"
kill "$other"
wait "$other" || true
until_ok 10 "a node that starts once the port is free" on lone service diststored start >/dev/null
on lone diststore put greeting hello >/dev/null
[[ $(on lone diststore get greeting) == hello ]] || fail "a stored value cannot be read"
has "$(on lone diststore keys)" greeting
has "$(on lone diststore cluster)" primary
on lone diststore check --masters 1
# Otherwise a shell's background process would ignore SIGINT.
nsenter --net="/run/netns/$id-lone" chroot "$work/lone" /usr/bin/env --default-signal=INT /usr/bin/diststore watch --prefix news/ \
  >"$work/watched" 2>"$work/watch.log" &
watch=$!
number=0
seen() { number=$((number + 1)); on lone diststore put "news/$number" "number $number" >/dev/null && grep -q news/ "$work/watched"; }
until_ok 20 "diststore watch shows a change" seen
kill -INT "$watch"
wait "$watch" || fail "diststore watch exited with $?"
for program in diststore diststored diststore-gateway; do has "$(on lone $program --version)" "$version"; done
[[ $(on lone stat -c '%a %U' /var/lib/diststore /etc/diststore/secrets) == $'700 diststore\n2750 root' ]] || fail "wrong owner or mode of a folder"

step "systemd verifies the units"
units=(/lib/systemd/system/diststored.service /lib/systemd/system/diststore-gateway.service)
on lone systemd-analyze verify --man=no "${units[@]}"
for unit in "${units[@]}"; do
  on lone systemd-analyze security --offline=true --threshold=20 --no-pager "$unit" >"$work/security.log" || fail "$unit is exposed"
  tail -n 1 "$work/security.log"
done

step "notifications to systemd"
on lone service diststored stop >/dev/null
socat -u "UNIX-RECV:$work/lone/run/notify,mode=666" "CREATE:$work/notified" &
listener=$!
until_ok 5 "a socket" test -S "$work/lone/run/notify"
nsenter --net="/run/netns/$id-lone" chroot --userspec="$(stat -c %u:%g "$work/lone/var/lib/diststore")" "$work/lone" \
  /usr/bin/env -i NOTIFY_SOCKET=/run/notify WATCHDOG_USEC=2000000 /usr/bin/diststored --config /etc/diststore/diststore.json \
  >"$work/notify.log" 2>&1 &
daemon=$!
until_ok 60 READY=1 grep -q READY=1 "$work/notified"
until_ok 10 WATCHDOG=1 grep -q WATCHDOG=1 "$work/notified"
if grep -q STOPPING=1 "$work/notified"; then fail "STOPPING before the stop"; fi
kill -TERM "$daemon"
wait "$daemon" || fail "the stopped daemon exited with $?"
grep -q STOPPING=1 "$work/notified" || fail "no STOPPING"
kill "$listener" 2>/dev/null || true
wait "$listener" || true

on lone service diststored start >/dev/null
[[ $(on lone diststore get greeting) == hello ]] || fail "data is missing after a restart"

step "an upgrade that waits for its cluster"
# Replaces the command that planned-restart uses. It reports a cluster of two in the state that in_sync or syncing has set.
cat >"$work/lone/usr/sbin/diststore" <<'END'
#!/bin/sh
if [ "$1" = cluster ]; then cat /tmp/cluster; fi
END
chmod 755 "$work/lone/usr/sbin/diststore"
node=$(on lone diststored --config /etc/diststore/diststore.json --where | cut -d' ' -f1)
in_sync() { printf '%s\tprimary\tup\nother\tsecondary\tup\n' "$node" >"$work/lone/tmp/cluster"; }
syncing() { printf '%s\tprimary\tup\nother\tlearner\tsyncing\n' "$node" >"$work/lone/tmp/cluster"; }
shorten_timeout() { sed -i 's/^timeout=.*/timeout=1/' "$work/lone/usr/lib/diststore/planned-restart"; }
state() { on lone dpkg-query -W -f '${Version} ${Status}' diststore; }
cp "$work/next.deb" "$work/lone/tmp/package.deb"
before=$(<"$work/lone/run/diststored.pid") installed=$(state)
syncing
shorten_timeout
if on lone dpkg --unpack /tmp/package.deb >>"$work/lone.log" 2>&1; then fail "an upgrade stopped a node while the other master syncs"; fi
[[ $(<"$work/lone/run/diststored.pid") == "$before" && -e /proc/$before && $(state) == "$installed" ]] || fail "a refused upgrade changed something"
in_sync
on lone dpkg --unpack /tmp/package.deb >>"$work/lone.log" 2>&1 || fail "an upgrade was refused with two masters in sync"
syncing
shorten_timeout
if on lone dpkg --configure -a >>"$work/lone.log" 2>&1; then fail "an upgrade succeeded without a second master"; fi
in_sync
on lone dpkg --configure -a >>"$work/lone.log" 2>&1 || fail "an upgrade does not continue with two masters"
has "$(state)" "+next install ok installed"
rm "$work/lone/usr/sbin/diststore" "$work/lone/tmp/cluster"

step "an upgrade that fails, and the next one, which repairs it"
settings=$work/lone/etc/diststore/diststore.json
cp "$settings" "$work/settings"
sed -i 's|"/var/lib/diststore"|"/proc/nowhere"|' "$settings"
if on lone dpkg -i /tmp/package.deb >>"$work/lone.log" 2>&1; then fail "an upgrade succeeded with a node that does not start"; fi
cat "$work/settings" >"$settings"
install_on lone "$work/next.deb"
[[ $(on lone diststore get greeting) == hello ]] || fail "the node does not run after the second upgrade"

step "removed, then purged"
on lone dpkg -r diststore >>"$work/lone.log" 2>&1
[[ -z $(running_in lone) ]] || fail "a process is still running after the removal"
[[ -d $work/lone/var/lib/diststore && -e $work/lone/etc/diststore/diststore.json ]] || fail "the removal deleted data or settings"
on lone dpkg -P diststore >>"$work/lone.log" 2>&1
files_of lone | diff "$work/files" - || fail "the purge left files, or deleted foreign ones"
if on lone getent passwd diststore; then fail "the purge left the user"; fi

if [[ $small ]]; then echo "package: passed after $SECONDS s"; exit 0; fi

step "a machine that boots systemd, with the unit's restrictions, and its upgrade"
machine booted
install_on booted "$package"
on booted diststore put greeting hello >/dev/null
on booted service diststored stop >/dev/null
umount "$work/booted/proc" # the container mounts its own
in_groups 'mkdir "$id"; echo $$ >"$id/cgroup.procs"; exec "$@"' systemd-nspawn --quiet --register=no --keep-unit \
  --network-namespace-path="/run/netns/$id-booted" --machine="$id" -D "$work/booted" /lib/systemd/systemd </dev/null >"$work/systemd.log" 2>&1 &
container=$!
within() { nsenter -t "$leader" -a "${clean[@]}" "$@"; }
# A failed boot is no failure of the test: the kernel, or a container around this test, may not allow it.
deadline=$((SECONDS + 60))
until leader=$(pgrep -P "$container") && within systemctl is-active --quiet basic.target 2>/dev/null; do
  if ((SECONDS >= deadline)) || ! kill -0 "$container" 2>/dev/null; then
    left_out="a machine that boots systemd, which is impossible here: $(tail -n 1 "$work/systemd.log")"
    kill -KILL "$container" 2>/dev/null || true
    break
  fi
  sleep 0.3
done
if [[ $left_out ]]; then
  echo "left out: $left_out"
else
  until_ok 90 "diststored is active" within systemctl is-active --quiet diststored
  [[ $(within diststore get greeting) == hello ]] || fail "data is missing after a restart"
  cp "$work/next.deb" "$work/booted/root/next.deb"
  within dpkg -i /root/next.deb >>"$work/booted.log" 2>&1 || fail "the upgrade"
  rm "$work/booted/root/next.deb"
  within systemctl is-active diststored
  [[ $(within diststore get greeting) == hello ]] || fail "data is missing after an upgrade"
  if within systemctl is-active --quiet diststore-gateway; then fail "the gateway runs without being enabled"; fi
  within journalctl -u diststored -o cat --no-pager >"$work/journal.log"
  if grep -iE 'watchdog|core-dump|status=' "$work/journal.log"; then fail "the journal shows an unexpected end of the unit"; fi
  within systemctl poweroff 2>/dev/null # it says that there is no bus
  wait "$container" || true
fi

# set_on NAME FILE SETTING VALUE: uncomments a setting and sets its value.
set_on() {
  grep -q "^ *// \"$3\": " "$work/$1/etc/diststore/$2" || fail "$2 has no line for $3"
  sed -i "s|^\( *\)// \"$3\": .*|\1\"$3\": \"$4\",|" "$work/$1/etc/diststore/$2"
}
api=http://${address[gateway]}:8080
ask() { nsenter --net="/run/netns/$id-hub" curl -s -m 10 "$@"; }
view() { ask "$api/v1/cluster"; }
of_view() { view | grep -o "\"$1\":\"[^\"]*\"" | head -n 1 | cut -d'"' -f4; }
two_masters() {
  local masters
  masters=$(view) && [[ $masters == *'"secondary":"'* && $masters == *'"writable":true'* && $masters == *'"role":"secondary"'* ]]
}

step "three machines and a gateway"
nodes=(a b c)
join=${address[a]},${address[b]},${address[c]}
starts=()
for name in "${nodes[@]}"; do
  machine "$name"
  install_on "$name" "$package"
  on "$name" service diststored stop >/dev/null
  printf 'a secret that these three machines share\n' >"$work/$name/etc/diststore/secrets/cluster-key"
  chmod 640 "$work/$name/etc/diststore/secrets/cluster-key"
  on "$name" chgrp diststore /etc/diststore/secrets/cluster-key
  # The host names of these machines are the same, so each node needs a name.
  sed -i "s|\"Address\": \"127.0.0.1\"|\"Name\": \"$name\", \"Address\": \"${address[$name]}\"|; s|\"Join\": \"\"|\"Join\": \"$join\"|
    s|\"Data\":|\"Security\": { \"ClusterKeyFile\": \"/etc/diststore/secrets/cluster-key\" },\n    &|" "$work/$name/etc/diststore/diststore.json"
  # At the first start, the nodes wait for each other.
  on "$name" service diststored start &
  starts+=($!)
done
wait "${starts[@]}"
machine gateway
install_on gateway "$package"
on gateway service diststored stop >/dev/null
set_on gateway gateway.json Address "${address[gateway]}"
set_on gateway gateway.json Join "$join"
on a diststored --config /etc/diststore/diststore.json --gateway-key gateway >"$work/gateway/etc/diststore/secrets/cluster-key"
chmod 640 "$work/gateway/etc/diststore/secrets/cluster-key"
on gateway chgrp diststore /etc/diststore/secrets/cluster-key
set_on gateway gateway.json ClusterKeyFile /etc/diststore/secrets/cluster-key
on gateway service diststore-gateway start
until_ok 60 "the gateway is ready" ask -fo /dev/null "$api/health/ready"
until_ok 30 "the first write" ask -fo /dev/null -X PUT -d first "$api/v1/kv/first"
until_ok 60 "two masters" two_masters
for ((i = 1; i <= 200; i++)); do echo "url = $api/v1/kv/key-$i"; done >"$work/keys"
ask -f -X PUT -d value -K "$work/keys" >/dev/null || fail "200 writes"

killed=$(of_view primary)
step "killing $killed, the primary"
kill -KILL "$(<"$work/$killed/run/diststored.pid")"
began=$SECONDS
until_ok 30 "a write after the kill" ask -fo /dev/null -X PUT -d after "$api/v1/kv/after"
echo "writes go on after $((SECONDS - began)) s, primary is $(of_view primary)"
[[ $(ask "$api/v1/kv/key-200") == value ]] || fail "a key is gone"
on "$killed" service diststored start
until_ok 60 "two masters again" two_masters

step "a package of a higher version, under load"
# full_syncs: counts the full syncs in the logs.
full_syncs() { cat "$work"/[abc]/var/log/diststore/diststored.log | grep -c 'Syncing from .*: Full' || true; }
synced=$(full_syncs)
((synced > 0)) || fail "the logs do not say that the first learner synced"
load=()
# ask_on FILE METHOD ARGUMENT...: sends fifty requests a second. Writes the status and time of each to the file.
ask_on() {
  nsenter --net="/run/netns/$id-hub" stdbuf -oL \
    curl -s --rate 50/s -m 30 -o /dev/null -w "$2 %{http_code} %{time_total}\n" -X "$2" "${@:3}" >"$work/$1" &
  load+=($!)
}
for client in 1 2 3 4; do
  ask_on "writer-$client" PUT -d value "$api/v1/kv/load-$client-[1-100000]"
  ask_on "reader-$client" GET "$api/v1/kv/key-[1-200]#[1-1000]"
done
masters="$(of_view primary) $(of_view secondary)"
for name in "${nodes[@]}"; do
  began=$SECONDS before=$(<"$work/$name/run/diststored.pid")
  install_on "$name" "$work/next.deb"
  [[ $(<"$work/$name/run/diststored.pid") != "$before" && ! -e /proc/$before ]] || fail "$name was not restarted"
  [[ $(on "$name" dpkg-query -W -f '${Version} ${Status}' diststore) == *"+next install ok installed" ]] || fail "$name is not upgraded"
  two_masters || fail "the upgrade of $name ended before there were two masters again"
  echo "$name is upgraded in $((SECONDS - began)) s"
done
# answers: prints the number of responses of each client.
answers() { for file in "$work"/{writer,reader}-?; do wc -l <"$file"; done; }
all_go_on() { paste <(echo "$had") <(answers) | awk '$2 < $1 + 2 { exit 1 }'; }
had=$(answers)
until_ok 30 "answers for every client after the last upgrade" all_go_on
kill "${load[@]}"
cat "$work"/{writer,reader}-? >"$work/answers"
awk '
  { all[$1]++; if ($3 > slowest) slowest = $3 }
  $2 !~ /^20/ { failed++; print > "/dev/stderr" }
  END {
    printf "%d writes, %d reads, %d failed, the slowest took %.1f s\n", all["PUT"], all["GET"], failed, slowest
    exit failed > 0 || all["PUT"] < 100
  }' "$work/answers" || fail "requests failed"
[[ " $masters " == *" $(of_view primary) "* && " $masters " == *" $(of_view secondary) "* ]] || fail "the masters were $masters: $(view)"
(($(full_syncs) == synced)) || fail "$(($(full_syncs) - synced)) full syncs during the upgrades"
echo "no node needed a full sync"

step "ten daemons on one machine, each with its own address, configured on the command line"
machine ten
install_on ten "$package"
on ten service diststored stop >/dev/null
declare -A daemon_of
for number in {1..10}; do
  nsenter --net="/run/netns/$id-ten" chroot --userspec="$(stat -c %u:%g "$work/ten/var/lib/diststore")" "$work/ten" /usr/bin/env -i \
    MALLOC_ARENA_MAX=2 /usr/bin/diststored --Diststore:Node:Name="n$number" --Diststore:Node:Address="127.1.9.$number" \
    --Diststore:Data:Path="/var/lib/diststore/n$number" --Diststore:Cluster:Id=ten \
    --Diststore:Cluster:Join=127.1.9.1,127.1.9.2,127.1.9.3 >"$work/ten-$number.log" 2>&1 &
  daemon_of[n$number]=$!
done
# at NUMBER COMMAND...: runs a command against a node.
at() { on ten diststore "${@:2}" --url "http://127.1.9.$1:8181"; }
all_are_there() { at "$1" check --nodes "$2" >"$work/check"; }
until_ok 120 "a first write" at 1 put greeting hello 2>"$work/first.log"
until_ok 120 "ten nodes, two of them masters" all_are_there 10 10
cat "$work/check"
for number in {1..10}; do [[ $(at "$number" get greeting) == hello ]] || fail "n$number has another greeting"; done
primary=$(at 1 cluster -o plain | awk -F '\t' '$2 == "primary" { print $1 }')
kill -KILL "${daemon_of[$primary]}"
began=$SECONDS
left=$((${primary#n} % 10 + 1))
until_ok 30 "a write after the kill" at "$left" put greeting again 2>"$work/second.log"
echo "writes go on $((SECONDS - began)) s after $primary, the primary, was killed"
[[ $(at $((left % 10 + 1)) get --strong greeting) == again ]] || fail "a write after the kill cannot be read"
has_two_masters() { at "$1" cluster -o plain >"$work/check" && [[ $(grep -cP '\t(primary|secondary)\tup\t' "$work/check") == 2 ]]; }
until_ok 60 "two masters among nine" has_two_masters "$left"
cat "$work/check"

echo "package: passed after $SECONDS s${left_out:+, without $left_out}"
