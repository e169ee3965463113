# shellcheck shell=bash disable=SC2154,SC2016
# Sourced by test.sh. Creates test machines: clean Debian roots, each with its own network namespace. test.sh sets
# $work, a temporary folder, and $base, the root that the machines are copies of. At the exit, everything is stopped and
# removed.

id=dp$$
machines=()
declare -A container_of=() leader_of=() # the processes of the machines that boot systemd

# The hub connects the machines with a bridge.
declare -A address=([hub]=192.0.2.1 [a]=192.0.2.11 [b]=192.0.2.12 [c]=192.0.2.13)
address+=([lone]=192.0.2.14 [booted]=192.0.2.15 [gateway]=192.0.2.16 [ten]=192.0.2.17 [unpacked]=192.0.2.18)
address+=([web]=192.0.2.19 [first]=192.0.2.21 [second]=192.0.2.22 [last]=192.0.2.23)
address+=([x]=192.0.2.31 [y]=192.0.2.32 [z]=192.0.2.33)

# running_in NAME: prints the ids of all processes of a machine.
running_in() {
  local process
  for process in /proc/[0-9]*; do
    if [[ $(readlink "$process/root") == "$work/$1" ]]; then echo "${process#/proc/}"; fi
  done
}

# in_groups SCRIPT ARGUMENT...: runs a script in the root of the control group tree (cgroup v2), wherever it is mounted.
in_groups() {
  id=$id exec unshare --mount bash -ec 'mount -t cgroup2 cgroup2 /sys/fs/cgroup; cd /sys/fs/cgroup; '"$1" bash "${@:2}"
}

clean_up() {
  local status=$? name
  trap - EXIT
  trap '' INT TERM
  if ((status)); then tail -n 12 "$work"/*.log "$work"/*/var/log/diststore/*.log 2>/dev/null || true; fi
  # Kills all processes in these roots and namespaces, which only this test uses.
  exec 2>/dev/null # otherwise the shell would report each killed process
  for name in "${machines[@]}"; do running_in "$name" | xargs -r kill -KILL 2>/dev/null || true; done
  for name in hub "${machines[@]}"; do
    ip netns pids "$id-$name" 2>/dev/null | xargs -r kill -KILL 2>/dev/null || true
    ip netns delete "$id-$name" 2>/dev/null || true
  done
  for name in "${machines[@]}"; do
    umount "$work/$name/proc" 2>/dev/null || true
    umount "$work/$name" 2>/dev/null || umount --lazy "$work/$name" 2>/dev/null || true
  done
  if ((${#container_of[@]})); then (in_groups '[[ ! -d $id ]] || find "$id" -depth -type d -exec rmdir {} +') || true; fi
  rm -rf --one-file-system "$work" "/run/systemd/nspawn/propagate/$id"-*
  exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

step() { echo "== $* (after $SECONDS s)"; }
fail() { echo "failed: $*" >&2; exit 1; }

# until_ok SECONDS DESCRIPTION COMMAND...: repeats a command until it succeeds.
until_ok() {
  local deadline=$((SECONDS + $1)) what=$2
  shift 2
  until "$@"; do
    ((SECONDS < deadline)) || fail "timed out: $what"
    sleep 0.3
  done
}

need() {
  local pair missing=()
  for pair in "$@"; do command -v "${pair%%:*}" >/dev/null || missing+=("${pair##*:}"); done
  if ((${#missing[@]} == 0)); then return; fi
  step "installing ${missing[*]}"
  apt-get update -qq
  RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >"$work/apt.log" 2>&1
}

# make_base: creates a minimal Debian with the package's dependencies, systemd and sysvinit. Neither init runs by
# default.
make_base() {
  if [[ -e $base/etc/debian_version ]]; then return; fi
  step "making a clean Debian"
  local mirror release
  mirror=$(awk '/^URIs:/ { print $2; exit }' /etc/apt/sources.list.d/*.sources 2>/dev/null || true)
  [[ $mirror ]] || mirror=$(awk '$1 == "deb" { for (i = 2; i <= NF; i++) if ($i ~ /^[a-z]+:\/\//) { print $i; exit } }' /etc/apt/sources.list)
  release=$(. /etc/os-release && echo "$VERSION_CODENAME")
  mkdir -p "$base"
  debootstrap --variant=minbase --include=adduser,libssl3,libstdc++6,openssl,systemd,sysvinit-core "$release" "$base" "$mirror" >"$work/debootstrap.log" 2>&1
  rm -rf "$base"/var/cache/apt/archives/*.deb
}

# machine NAME: creates a copy of the base with its own network.
machine() {
  local name=$1 ns=$id-$1
  machines+=("$name")
  mkdir -p "$work/$name" "$work/upper/$name" "$work/over/$name"
  mount -t overlay overlay -o "lowerdir=$base,upperdir=$work/upper/$name,workdir=$work/over/$name" "$work/$name"
  mount -t proc proc "$work/$name/proc"
  # Pretends that the machine runs in runlevel 2. Otherwise an installation would start no service.
  printf '[1] [20018] [~~  ] [runlevel] [~           ] [linux               ] [0.0.0.0        ] [2026-01-01T00:00:00,000000+00:00]\n' |
    chroot "$work/$name" utmpdump -r -o /run/utmp 2>/dev/null
  ip netns add "$ns"
  ip -n "$id-hub" link add "to-$name" type veth peer name eth0 netns "$ns"
  ip -n "$id-hub" link set "to-$name" master bridge up
  ip -n "$ns" address add "${address[$name]}/24" dev eth0
  ip -n "$ns" link set lo up
  ip -n "$ns" link set eth0 up
  ip -n "$ns" route add 224.0.0.0/4 dev eth0
}

make_hub() {
  ip netns add "$id-hub"
  ip -n "$id-hub" link set lo up
  ip -n "$id-hub" link add bridge type bridge mcast_snooping 0
  ip -n "$id-hub" address add "${address[hub]}/24" dev bridge
  ip -n "$id-hub" link set bridge up
}

# on NAME COMMAND...: runs a command as root on a machine. Not with `ip netns exec`: that creates a mount namespace for
# each command, and start-stop-daemon would not recognize its processes.
clean=(/usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive)
on() { nsenter --net="/run/netns/$id-$1" chroot "$work/$1" "${clean[@]}" "${@:2}"; }
# boot_systemd NAME: boots a machine. It fails if the kernel, or a container around this test, does not allow that.
boot_systemd() {
  local deadline=$((SECONDS + 60))
  ! mountpoint -q "$work/$1/proc" || umount "$work/$1/proc" # the container mounts its own
  in_groups 'mkdir -p "$id/$1"; echo $$ >"$id/$1/cgroup.procs"; shift; exec "$@"' "$1-$SECONDS" systemd-nspawn --quiet --register=no --keep-unit \
    --network-namespace-path="/run/netns/$id-$1" --machine="$id-$1" -D "$work/$1" /lib/systemd/systemd </dev/null >"$work/systemd.log" 2>&1 &
  container_of[$1]=$!
  until leader_of[$1]=$(pgrep -P "${container_of[$1]}") && inside "$1" systemctl is-active --quiet basic.target 2>/dev/null; do
    if ((SECONDS >= deadline)) || ! kill -0 "${container_of[$1]}" 2>/dev/null; then
      kill -KILL "${container_of[$1]}" 2>/dev/null || true
      return 1
    fi
    sleep 0.3
  done
}

# inside NAME COMMAND...: like `on`, for a machine that has booted systemd.
inside() { nsenter -t "${leader_of[$1]}" -a "${clean[@]}" "${@:2}"; }

shut_down() {
  inside "$1" systemctl poweroff 2>/dev/null # it says that there is no bus
  wait "${container_of[$1]}" || true
}

install_on() {
  cp "$2" "$work/$1/tmp/package.deb"
  on "$1" dpkg -i /tmp/package.deb >>"$work/$1.log" 2>&1 || fail "dpkg -i on $1"
  rm "$work/$1/tmp/package.deb"
}
# files_of NAME: lists all files except those that dpkg and every installation change.
files_of() {
  on "$1" find / -xdev -path /proc -prune -o -print |
    grep -vE '^/(var/(lib/dpkg|log|cache)|tmp|run)(/|$)|^/etc/((passwd|group|shadow|gshadow|subuid|subgid)-?|\.pwd\.lock)$' | sort
}
has() { [[ $1 == *"$2"* ]] || fail "'$1' has no '$2'"; }
