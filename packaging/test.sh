#!/usr/bin/env bash
# Runs the archive and installs the package in clean Debian roots. Tests a single node, its upgrade and its removal. Then
# it tests a machine that boots systemd, the backups of test-backups.sh, the clusters of test-clusters.sh, the rolling
# upgrade of test-upgrade.sh, and settings that are written by hand. At the exit it removes everything that it created.
#
#   packaging/test.sh [--small] [PACKAGE]      builds the package unless one is named; --small tests the single node only
#
# The archive and the bill of materials must be beside the package. Needs root, a Debian with a package mirror,
# micromamba and the .NET SDK.
# PACKAGE_ROOT=FOLDER keeps the clean Debian for the next run. The rolling upgrade begins with the commit that
# froze the formats, and builds it from the history. OLD_PACKAGE=FILE names a package to begin with instead.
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
# shellcheck source=packaging/test-setup.sh
. "$folder/test-setup.sh"
# shellcheck source=packaging/test-clusters.sh
. "$folder/test-clusters.sh"
# shellcheck source=packaging/test-backups.sh
. "$folder/test-backups.sh"
# shellcheck source=packaging/test-upgrade.sh
. "$folder/test-upgrade.sh"

need debootstrap:debootstrap ip:iproute2 curl:curl socat:socat lintian:lintian systemd-nspawn:systemd-container jq:jq \
  redis-server:redis-server strace:strace iptables:iptables git:git
export DPKG_DEB_COMPRESSOR_TYPE=${DPKG_DEB_COMPRESSOR_TYPE:-gzip}
old_package=${OLD_PACKAGE:-}
if [[ -z $small && -z $old_package ]]; then build_old_package; fi
if [[ -z $package ]]; then
  step "building the package"
  package=$("$folder/build.sh" 2>"$work/build.log")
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

# The processor kvm64 lacks x86-64-v2.
echo 'flags : fpu sse sse2 pni cx16 lahf_lm' >"$work/cpuinfo"
# shellcheck disable=SC2016 # for the inner shell
refusal=$(! unshare --mount sh -c 'mount --bind "$1" /proc/cpuinfo && exec "$2" upgrade' sh "$work/cpuinfo" "$work/next/DEBIAN/preinst" 2>&1)
has "$refusal" 'lacks x86-64-v2 (popcnt ssse3 sse4_1 sse4_2)'

# repack NAME SUFFIX: makes NAME.deb, whose version has this suffix.
repack() {
  sed -i "s/^Version: .*/Version: $version$2/" "$work/next/DEBIAN/control"
  DPKG_DEB_COMPRESSOR_TYPE=none dpkg-deb --root-owner-group -b "$work/next" "$work/$1.deb" >/dev/null
}
version=$(dpkg-deb -f "$package" Version)
# dpkg runs preinst just before it unpacks the files.
printf '#!/bin/sh\nservice diststore-gateway status >/tmp/gateway-at-unpacking 2>&1 || true\n' >"$work/next/DEBIAN/preinst"
chmod 755 "$work/next/DEBIAN/preinst"
repack next +next
rm "$work/next/DEBIAN/preinst"
# Earlier packages had the settings as conffiles.
install -D -m 644 -t "$work/next/etc/diststore" "$work"/next/usr/share/doc/diststore/examples/{diststore,gateway}.json
printf '/etc/diststore/%s.json\n' diststore gateway >>"$work/next/DEBIAN/conffiles"
repack earlier '~earlier'
rm -rf "$work/next"
make_base
make_hub

step "the archive: a user without privileges runs it on a machine without .NET and ICU"
machine unpacked
[[ -z $(on unpacked find / -xdev -name libhostfxr.so -o -name 'libicu*') ]] || fail "the clean Debian has .NET or ICU"
on unpacked tar -xz -C /opt <"${package%.deb}.linux.tar.gz"
on unpacked useradd --create-home guest
beside=(nsenter --net="/run/netns/$id-unpacked")
as_guest=("${beside[@]}" chroot --userspec=guest:guest "$work/unpacked"
  /usr/bin/env -i --chdir=/home/guest "PATH=/opt/diststore-$version/bin")
# The commit follows the plus sign.
for program in diststore diststored diststore-gateway; do has "$("${as_guest[@]}" $program --version)" "$version+"; done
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
# In a block "console", the commands begin with a prompt, and the rest is output.
tour() { sed -n '/^### A tour/,/^## /p' "$folder/../README.md" | awk "/^\`\`\`/ { block = \$0; next } $1"; }
any_node() { sed -E 's/node-[0-9]/NODE/; s/\r$//'; }
"${as_guest[@]}" diststored --nodes 3 --data tour >"$work/tour.log" 2>&1 &
daemon=$!
until_ok 60 "the archive's three nodes" grep -q Ctrl-C "$work/tour.log"
# While a person reads on after the first command, the secondary catches up, and the cache node begins to keep copies.
read_on='until curl -s 127.0.0.1:8183/v1/cluster | grep -q "role.:.secondary" && curl -si 127.0.0.1:8183/v1/kv/absent | grep -q "; hit"; do sleep 0.2; done'
commands=$(tour 'sub(/^\$ /, "")' | sed "1a $read_on")
printed=$("${beside[@]}" timeout 2m bash -c "$commands" 2>"$work/tour-errors.log")
diff <(tour 'block == "```console" && !/^\$ /' | any_node) <(any_node <<<"$printed") || fail "the tour prints something else"
kill -TERM "$daemon"
wait "$daemon" || fail "the archive's three nodes exited with $?"

step "a single machine: nothing runs before init"
machine lone
files_of lone >"$work/files"
install_on lone "$package"
has "$(<"$work/lone.log")" "Run 'diststore init' to start a new cluster, or 'diststore join FILE'"
for name in diststored diststore-gateway; do has "$(on lone service $name start)" "run 'diststore init' or 'diststore join'"; done
[[ -z $(running_in lone) ]] || fail "a process runs without settings"

step "init beside a Redis"
beside=(nsenter --net="/run/netns/$id-lone")
"${beside[@]}" redis-server --bind 127.0.0.1 --save '' --dir "$work" >"$work/redis.log" 2>&1 &
other=$!
until_ok 10 "Redis" "${beside[@]}" redis-cli PING
exits 2 lone init
said lone "port 6379"
said lone "--redis-port"
[[ -z $(on lone find /etc/diststore /var/lib/diststore -type f) ]] || fail "a refused init has written a file"
exits 0 lone init --redis-port 6390
said lone "diststored is ready"
kill "$other"
wait "$other"
on lone diststore put greeting hello >/dev/null
[[ $(on lone diststore get greeting) == hello ]] || fail "a stored value cannot be read"
has "$(REDISCLI_AUTH=$(<"$work/lone/etc/diststore/secrets/admin-token") "${beside[@]}" redis-cli -p 6390 GET greeting)" hello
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
[[ $(on lone stat -c '%a %U %G' /etc/diststore/secrets/{cluster-key,tokens,admin-token}) == $'640 root diststore\n640 root diststore\n600 root diststore' ]] ||
  fail "wrong owner or mode of a secret"
[[ $(on lone stat -c '%a %U %G' /etc/diststore/{ca.pem,secrets/{server,ca-key}.pem}) == $'644 root root\n640 root diststore\n600 root diststore' ]] ||
  fail "wrong owner or mode of a file for TLS"
hides_secrets lone

step "systemd verifies the units"
units=(/lib/systemd/system/{diststored,diststore-gateway,diststore-backup}.service)
on lone systemd-analyze verify --man=no "${units[@]}" /lib/systemd/system/diststore-backup.timer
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
witness() { printf '%s\twitness\tup\nother\tprimary\tup\nthird\tnone\t%s\n' "$node" "$1" >"$work/lone/tmp/cluster"; }
shorten_timeout() { sed -i 's/^timeout=.*/timeout=1/' "$work/lone/usr/lib/diststore/planned-restart"; }
state() { on lone dpkg-query -W -f '${Version} ${Status}' diststore; }
cp "$work/next.deb" "$work/lone/tmp/package.deb"
before=$(<"$work/lone/run/diststored.pid") installed=$(state)
syncing
shorten_timeout
if on lone dpkg --unpack /tmp/package.deb >>"$work/lone.log" 2>&1; then fail "an upgrade stopped a node while the other master syncs"; fi
[[ $(<"$work/lone/run/diststored.pid") == "$before" && -e /proc/$before && $(state) == "$installed" ]] || fail "a refused upgrade changed something"
permit_is_free lone
witness maintenance
if on lone /usr/lib/diststore/planned-restart before >>"$work/lone.log" 2>&1; then fail "the witness may stop while a master restarts"; fi
witness down
on lone /usr/lib/diststore/planned-restart before >>"$work/lone.log" 2>&1 || fail "the witness waits for a master that stays away"
on lone /usr/lib/diststore/planned-restart cancel
in_sync
on lone dpkg --unpack /tmp/package.deb >>"$work/lone.log" 2>&1 || fail "an upgrade was refused with two masters in sync"
syncing
shorten_timeout
if on lone dpkg --configure -a >>"$work/lone.log" 2>&1; then fail "an upgrade succeeded without a second master"; fi
[[ -e $work/lone/var/lib/misc/diststore.restart-permit ]] || fail "an unfinished upgrade has released the permit"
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
permit_is_free lone

step "a gateway serves while an upgrade is unpacked, and then restarts"
[[ $(dpkg-deb -f "$package" Recommends) != *logrotate* ]] || fail "the package recommends logrotate, which systemd does not need"
on lone sh -c 'umask 027; diststored --config /etc/diststore/diststore.json --gateway-key gateway >/etc/diststore/secrets/gateway-key'
echo '{"Diststore": {"Security": {"ClusterKeyFile": "/etc/diststore/secrets/gateway-key", "RequireTokens": true}}}' \
  >"$work/lone/etc/diststore/gateway.json"
on lone update-rc.d diststore-gateway enable
on lone service diststore-gateway start >/dev/null
before=$(<"$work/lone/run/diststore-gateway.pid")
install_on lone "$work/next.deb"
has "$(<"$work/lone/tmp/gateway-at-unpacking")" "diststore-gateway is running"
if running_in lone | grep -x "$before"; then fail "the upgrade has left the former gateway running"; fi
until_ok 60 "the upgraded gateway" "${beside[@]}" curl -fs -m 10 -o /dev/null http://127.0.0.1:8080/health/ready
on lone update-rc.d diststore-gateway disable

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
within() { inside booted "$@"; }
if ! boot_systemd booted; then
  left_out="the machines that boot systemd, which is impossible here: $(tail -n 1 "$work/systemd.log")"
  echo "left out: $left_out"
else
  for name in diststored diststore-gateway; do
    within systemctl start $name
    [[ $(within systemctl show --value -p ActiveState $name) == inactive ]] || fail "systemd has started $name without settings"
  done
  within systemctl disable --quiet diststored
  within diststore init >>"$work/booted.log" 2>&1 || fail "init under systemd"
  within systemctl is-enabled diststored
  until_ok 30 "diststored is active" within systemctl is-active --quiet diststored
  within diststore put greeting hello >/dev/null
  # The node leaves loopback, so init stops it and starts it again.
  within diststore init "${address[booted]}" >>"$work/booted.log" 2>&1 || fail "a new address under systemd"
  until_ok 30 "diststored is active again" within systemctl is-active --quiet diststored
  [[ $(within diststore get greeting) == hello ]] || fail "data is missing after a restart"
  # The upgrade must find the running node, although the settings have another port now.
  within sed -i 's/8444/8445/' /etc/diststore/diststore.json
  cp "$work/next.deb" "$work/booted/root/next.deb"
  within dpkg -i /root/next.deb >>"$work/booted.log" 2>&1 || fail "the upgrade"
  rm "$work/booted/root/next.deb"
  within systemctl is-active diststored
  [[ $(within diststore get greeting) == hello ]] || fail "data is missing after an upgrade"
  if within systemctl is-active --quiet diststore-gateway; then fail "the gateway runs without being enabled"; fi
  within journalctl -u diststored -o cat --no-pager >"$work/journal.log"
  if grep -iE 'watchdog|core-dump|status=' "$work/journal.log"; then fail "the journal shows an unexpected end of the unit"; fi
  shut_down booted
  hides_secrets booted
  test_backups
fi

test_growth
test_web_servers
test_tokens
test_failover
test_replacement
hides_secrets a b c web gateway
power_off a b c web gateway
test_upgrade
hides_secrets a b c web gateway
power_off a b c web gateway
test_killed_join
hides_secrets first second last
power_off first second last

step "settings by hand survive the upgrade from a package that had them as conffiles"
machine ten
install_on ten "$work/earlier.deb"
echo '// edited' >>"$work/ten/etc/diststore/diststore.json"
on ten diststore put greeting hello >/dev/null
cp -r "$work/ten/etc/diststore" "$work/by-hand"
install_on ten "$package"
diff -r "$work/by-hand" "$work/ten/etc/diststore" || fail "the upgrade has changed the settings"
[[ $(on ten diststore get greeting) == hello ]] || fail "the node does not run after the upgrade"
if on ten service diststore-gateway status >/dev/null; then fail "the upgrade has started the gateway"; fi
on ten service diststored stop >/dev/null

step "ten daemons on one machine, each with its own address, configured on the command line"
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
until_ok 120 "a first write" at 1 put greeting hello 2>"$work/put.log"
until_ok 120 "ten nodes, two of them masters" all_are_there 10 10
cat "$work/check"
for number in {1..10}; do [[ $(at "$number" get greeting) == hello ]] || fail "n$number has another greeting"; done
primary=$(at 1 cluster -o plain | awk -F '\t' '$2 == "primary" { print $1 }')
kill -KILL "${daemon_of[$primary]}"
began=$SECONDS
left=$((${primary#n} % 10 + 1))
until_ok 30 "a write after the kill" at "$left" put greeting again 2>"$work/put.log"
echo "writes go on $((SECONDS - began)) s after $primary, the primary, was killed"
[[ $(at $((left % 10 + 1)) get --strong greeting) == again ]] || fail "a write after the kill cannot be read"
has_two_masters() { at "$1" cluster -o plain >"$work/check" && [[ $(grep -cP '\t(primary|secondary)\tup\t' "$work/check") == 2 ]]; }
until_ok 60 "two masters among nine" has_two_masters "$left"
cat "$work/check"

echo "package: passed after $SECONDS s${left_out:+, without $left_out}"
