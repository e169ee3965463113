#!/usr/bin/env bash
# A client of test.sh. It runs in a pod, with the access token in TOKEN, and increments the new key KEY until the file
# /dev/shm/KEY exists. It never repeats a write. Each reply must be the next number, so a lost or doubled write shows.
#
#   counter.sh redis|http HOST KEY     prints "counted NUMBER TIME" or "failed ..." for each write
set -u
protocol=$1 host=$2 key=$3

# Reads one line into $reply.
receive() { read -r -t 30 reply <&3 && reply=${reply%$'\r'}; }

# Uses one connection for all writes.
increment_redis() {
  printf 'INCR %s\r\n' "$key" >&3
  receive || { echo "failed at $(date +%T.%3N): no reply"; exit 1; }
  reply=${reply#:}
}

# Uses a new connection for each write. With HTTP/1.0, the body has no chunks and ends with the connection.
increment_http() {
  reply='no connection'
  exec 3<>"/dev/tcp/$host/8080" || return
  printf '%s\r\n' "POST /v1/kv/$key?add=1 HTTP/1.0" "Host: $host" "Authorization: Bearer $TOKEN" \
    "Idempotency-Key: \"$key-$EPOCHREALTIME\"" 'Content-Length: 0' '' >&3
  read -r -d '' -t 30 reply <&3
  reply=${reply#*$'\r\n\r\n'}
}

if [[ $protocol == redis ]]; then
  exec 3<>"/dev/tcp/$host/6379" && printf 'AUTH %s\r\n' "$TOKEN" >&3 && receive || exit
fi

count=0
until [[ -e /dev/shm/$key ]]; do
  "increment_$protocol"
  [[ $reply == "$((count + 1))" ]] || echo "failed at $(date +%T.%3N): expected $((count + 1)), got $reply"
  if [[ $reply =~ ^[0-9]+$ ]]; then
    count=$reply
    echo "counted $count $EPOCHREALTIME"
  fi
  sleep 0.02
done
