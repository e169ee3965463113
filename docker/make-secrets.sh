#!/usr/bin/env bash
# Runs before the nodes of compose.yaml. Creates the secrets that are missing, and keeps the others.
#
#   /cluster-key/key        the cluster key; only the nodes mount it
#   /secrets/gateway-key    the key of the gateway
#   /secrets/token          an access token with the role admin
#   /secrets/tokens         its hash, for Security:TokensFile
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

[[ -e /cluster-key/key ]] || store /cluster-key/key random
store /secrets/gateway-key diststored --key-file /cluster-key/key --gateway-key gateway

if [[ ! -e /secrets/tokens ]]; then
  store /secrets/token random
  hash=$(tr -d '\n' </secrets/token | sha256sum)
  store /secrets/tokens echo "admin admin ${hash%% *}"
fi

echo "This prints the access token: docker compose exec -T gateway cat /secrets/token"
