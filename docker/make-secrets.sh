#!/usr/bin/env bash
# Runs before the nodes of compose.yaml. Creates the secrets that are missing, and keeps the others.
#
#   /cluster-key/key        the cluster key; only the nodes mount it
#   /secrets/gateway-key    the key of the gateway
#   /secrets/token          an access token with the role admin
#   /secrets/tokens         the hashes of the access tokens, for Security:TokensFile
#   /monitoring-secrets/    an access token with the role read, for Prometheus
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

if [[ ! -e /secrets/tokens ]]; then
  store /secrets/token random
  store /secrets/tokens echo "admin admin $(hash_of /secrets/token)"
fi

token=/monitoring-secrets/token
umask 022 # the monitoring runs as other users
[[ -e $token ]] || store "$token" random
umask 077
store /secrets/tokens printf '%s\nmonitoring read %s\n' "$(grep -v '^monitoring ' /secrets/tokens)" "$(hash_of "$token")"

echo "This prints the access token: docker compose exec -T gateway cat /secrets/token"
