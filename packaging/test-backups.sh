# shellcheck shell=bash disable=SC2154,SC2016
# Sourced by test.sh. The machines x, y and z boot systemd, and make their backups without a command. The hub has the
# object storage. The steps follow docs/runbooks/recover.md.

auto=/var/backups/diststore/auto

# redis_on NAME ARGUMENT...: runs redis-cli with the token of the shop.
redis_on() { REDISCLI_AUTH=$shop nsenter --net="/run/netns/$id-$1" redis-cli "${@:2}"; }
http_on() { nsenter --net="/run/netns/$id-$1" curl -fsS -m 30 --oauth2-bearer "$shop" "${@:3}" "http://127.0.0.1:8181/v1/kv/$2"; }

# describe_jobs: prints all that programs can see of the keys.
describe_jobs() {
  local command
  http_on y jobs:report -w ' %{content_type}\n'
  for command in 'PEXPIRETIME jobs:report' 'GET jobs:plain' 'HGETALL jobs:hash' 'PEXPIRETIME jobs:hash' 'LRANGE jobs:list 0 -1' \
    'XRANGE jobs:stream - +' 'XPENDING jobs:stream workers'; do
    redis_on y <<<"$command"
  done
}

start_object_storage() {
  micromamba create -q -y -p "$work/s3" -c conda-forge seaweedfs=4.18 rclone=1.73.3 >"$work/conda.log" 2>&1
  mkdir "$work/s3/data"
  echo '{"identities": [{"name": "test", "credentials": [{"accessKey": "test", "secretKey": "secret"}], "actions": ["Admin"]}]}' >"$work/s3/users.json"
  nsenter --net="/run/netns/$id-hub" "$work/s3/bin/weed" server -dir="$work/s3/data" -ip="${address[hub]}" \
    -master.volumeSizeLimitMB=64 -volume.max=100 -s3 -s3.config="$work/s3/users.json" >"$work/weed.log" 2>&1 &
  storage=$!
}

# boot_with_rclone NAME: boots a machine with the package, and with the remote "s3" of rclone.
boot_with_rclone() {
  install_on "$1" "$package"
  install "$work/s3/bin/rclone" "$work/$1/usr/bin"
  mkdir -p "$work/$1/root/.config/rclone"
  printf '[s3]\ntype = s3\nprovider = SeaweedFS\nendpoint = http://%s:8333\naccess_key_id = test\nsecret_access_key = secret\n' \
    "${address[hub]}" >"$work/$1/root/.config/rclone/rclone.conf"
  echo "$1" >"$work/$1/etc/hostname"
  boot_systemd "$1" || fail "$1 does not boot"
}

# hasten_timer NAME: lets the timer fire every five seconds instead of every hour.
hasten_timer() {
  mkdir -p "$work/$1/etc/systemd/system/diststore-backup.timer.d"
  printf '[Timer]\nOnCalendar=*:*:0/5\nRandomizedDelaySec=0\nAccuracySec=1\n' >"$work/$1/etc/systemd/system/diststore-backup.timer.d/fast.conf"
  inside "$1" systemctl daemon-reload
}

has_copy() {
  inside "$1" journalctl -u diststore-backup --no-pager >"$work/backups.log"
  [[ $(inside x rclone lsf "s3:backups/$1" 2>/dev/null) == *.backup*.conf* ]]
}

test_backups() {
  step "three machines with systemd make backups without a command, and copy them to object storage"
  local name file before copy
  start_object_storage
  for name in x y z; do
    machine "$name"
    boot_with_rclone "$name"
  done
  has "$(inside x diststore init "${address[x]}" "${address[y]}" "${address[z]}" 2>&1)" "daily backup to $auto"
  inside x diststore join-file >"$work/saved.join"
  for name in y z; do inside "$name" diststore join - <"$work/saved.join" >>"$work/$name.log" 2>&1; done
  inside x diststore check --nodes x,y,z --wait 2m
  shop=$(inside x diststore token create shop --role write 2>>"$work/x.log")
  http_on x 'jobs:report?ttl=86400' -X PUT -H 'Content-Type: text/csv;charset=UTF-8' -d 1,2 -o /dev/null
  redis_on x >/dev/null <<END
MSET jobs:plain old jobs:busy old
HSET jobs:hash a 1 b 2
EXPIRE jobs:hash 86400
RPUSH jobs:list $(echo {1..20000})
XADD jobs:stream 1-1 a b
XADD jobs:stream 2-1 c d
XGROUP CREATE jobs:stream workers 0
XREADGROUP GROUP workers ann COUNT 1 STREAMS jobs:stream >
END
  before=$(describe_jobs)
  has "$before" '1,2 text/csv;charset=UTF-8'
  copy=$(awk '/^### Copy/ { found = 1 } found && /^```$/ { exit } found && block; found && /^```sh/ { block = 1 }' \
    "$folder/../docs/runbooks/recover.md")
  for name in x y z; do
    inside "$name" systemctl is-active --quiet diststore-backup.timer || fail "the timer of $name does not run"
    inside "$name" bash -ec "$copy"
    hasten_timer "$name"
  done
  for name in x y z; do
    until_ok 60 "the copy of the backup of $name" has_copy "$name"
    inside "$name" diststore check --backups "$auto"
  done
  has "$(inside x diststore events)" "A backup was stored"

  step "deleted keys come back by one command"
  redis_on x DEL jobs:{report,plain,busy,hash,list,stream}
  redis_on x SET jobs:busy new
  file=$(cd "$work/z" && echo ".$auto"/*.backup)
  [[ $(inside z diststore restore "${file#.}" --match 'jobs:*' --yes) == $'5\t0' ]] || fail "another number of keys was restored"
  [[ $(describe_jobs) == "$before" ]] || fail "the restored keys differ"
  [[ $(redis_on x GET jobs:busy) == new ]] || fail "a newer value was overwritten"
  [[ -z $(inside z ls /root/.cache) ]] || fail "the restore has left a folder"

  step "a purge keeps the backups; then all machines are lost, and new ones get the data and the tokens"
  for name in x y z; do
    inside "$name" dpkg -P diststore >>"$work/$name.log" 2>&1
    [[ $(inside "$name" find "$auto" -name '*.backup' | wc -l) -ge 1 ]] || fail "the purge has deleted the backups"
    shut_down "$name"
    rm -r "$work/$name"/{var/backups/diststore,etc/systemd/system/diststore-backup.*}
    mount -t proc proc "$work/$name/proc"
    boot_with_rclone "$name"
  done
  for name in x y z; do inside "$name" diststore join - <"$work/saved.join" >>"$work/$name.log" 2>&1; done
  inside x diststore check --nodes x,y,z --wait 2m
  inside x rclone copy s3:backups/z /var/backups/diststore
  file=/var/backups/diststore/${file##*/}
  inside x diststore config apply "${file%.backup}.conf"
  for name in x y z; do inside "$name" systemctl stop diststored; done
  inside x diststore restore --yes "$file"
  for name in y z; do inside "$name" diststore restore --yes --empty; done
  inside x systemctl start --no-block diststored
  for name in y z; do inside "$name" systemctl start diststored; done
  inside x diststore check --nodes x,y,z --wait 5m
  [[ $(describe_jobs) == "$before" ]] || fail "the new cluster has other keys"
  inside x diststore cluster -o table
  for name in x y z; do shut_down "$name"; done
  kill -KILL "$storage"
}
