# shellcheck shell=bash disable=SC2154
# Sourced by run.sh. Tests that the cluster keeps its tokens and settings through the runbooks.

revoked=() # the access tokens that must never work again

admin_token() { cat "$work/a/etc/diststore/secrets/admin-token"; }

# status_at NODE TOKEN: prints the status with which that node answers the token.
status_at() { on "$1" curl -s -m 30 -o /dev/null -w '%{http_code}' --oauth2-bearer "$2" http://127.0.0.1:8181/v1/access; }

# settings_at NODE: prints the configuration as that node has it.
settings_at() { on "$1" diststore config export --url http://127.0.0.1:8181 --token-file /etc/diststore/secrets/admin-token; }

# revoke TOKEN: repeats the command, because a gateway that has just stopped does not confirm it.
revoke() {
  until_ok 60 "all confirm the revocation" on a diststore token revoke "$(printf %s "$1" | sha256sum | cut -c 1-8)"
  revoked+=("$1")
}

# keeps_configuration NODE...: fails unless these nodes have the quota, and accept only the tokens that are valid.
keeps_configuration() {
  local name former
  for name; do
    has "$(settings_at "$name")" "Data:MaxBytes=1 GiB"
    [[ $(status_at "$name" "$token") == 200 ]] || fail "$name refuses the program's token"
    for former in "${revoked[@]}"; do
      [[ $(status_at "$name" "$former") == 401 ]] || fail "$name does not refuse a revoked token"
    done
  done
}

# outdate_join_file: saves a join file, and then revokes its admin token and changes settings.
outdate_join_file() {
  local former
  former=$(admin_token)
  on a diststore join-file >"$work/old.join"
  on a diststore config set Masters:MinInSync 2
  on c diststore config set Data:MaxBytes 1GiB
  on a diststore token recover >/dev/null
  on a diststore join-file | on c diststore join --update -
  revoke "$former"
}

test_replaced_machine() {
  [[ $(status_at b "${revoked[0]}") == 401 ]] || fail "b does not refuse the admin token of its join file"
  on a diststore join-file | on b diststore join --update -
  keeps_configuration b
  has "$(settings_at b)" Masters:MinInSync=2
  on b diststore config set Masters:MinInSync 1 # later pages write to a single master
}

lose_admin_tokens() {
  revoked+=("$(admin_token)") # the page revokes it
  rm "$work"/[abc]/etc/diststore/secrets/admin-token
}
