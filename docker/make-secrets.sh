#!/usr/bin/env bash
# Runs before the nodes of compose.yaml. Creates the secrets that are missing, and keeps the others.
#
#   /cluster-key/key        the cluster key; only the nodes mount it
#   /cluster-key/tokens     the hashes of the access tokens with which the nodes found the cluster
#   /secrets/gateway-key    the key of the gateway
#   /secrets/token          an access token with the role admin
#   /monitoring-secrets/    an access token with the role metrics, for Prometheus
set -euo pipefail
umask 077

# Hexadecimal digits need no escaping in a URL.
random() { head -c 32 /dev/urandom | basenc --base16; }

# store FILE COMMAND...: saves the output of a command. After a crash, the file is complete or unchanged.
store() {
  "${@:2}" >"$1.new"
  sync "$1.new"
  mv "$1.new" "$1"
  sync "${1%/*}"
}

hash_of() { tr -d '\n' <"$1" | sha256sum | cut -c 1-64; }

[[ -e /cluster-key/key ]] || store /cluster-key/key random
store /secrets/gateway-key diststored --key-file /cluster-key/key --gateway-key gateway

[[ -e /secrets/token ]] || store /secrets/token random
# The monitoring runs as other users.
[[ -e /monitoring-secrets/token ]] || (umask 022; store /monitoring-secrets/token random)

if [[ -e /secrets/tokens ]]; then
  # The file of an earlier version, to which the operator may have added tokens.
  store /cluster-key/tokens sed 's/^monitoring read /monitoring metrics /' /secrets/tokens
  rm /secrets/tokens
elif [[ ! -e /cluster-key/tokens ]]; then
  store /cluster-key/tokens printf 'admin admin %s\nmonitoring metrics %s\n' \
    "$(hash_of /secrets/token)" "$(hash_of /monitoring-secrets/token)"
fi

echo "This prints the access token: docker compose exec -T gateway cat /secrets/token"
