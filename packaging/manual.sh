# shellcheck shell=bash
# Sourced by build.sh. Creates manual pages from the programs' --help, so that the two cannot differ.

# as_roff: escapes text for roff.
as_roff() { sed -e 's/\\/\\e/g' -e 's/-/\\-/g' -e "s/^\([.']\)/\\\\\&\1/"; }

# preformatted TITLE: prints a section with the lines of standard input.
preformatted() {
  printf '.SH "%s"\n.nf\n' "$(as_roff <<<"$1")"
  fold -s -w 96 | as_roff
  printf '.fi\n'
}

# commands TITLE PROGRAM...: prints a section for each command of the program, followed by those of its subcommands.
commands() {
  local title=$1 command
  shift
  while read -r command; do
    "$@" "$command" --help </dev/null | preformatted "$title $command"
    commands "$title $command" "$@" "$command"
  done < <("$@" --help </dev/null | awk '/^Commands:/ { on = 1; next } on && !NF { on = 0 } on && /^  [a-z]/ { print $1 }')
}

# manual NAME SECTION VERSION DATE SUMMARY PROGRAM...: prints the page. The help of each command follows that of the
# program.
manual() {
  local name=$1 section=$2 version=$3 date=$4 summary=$5
  shift 5
  printf '.TH "%s" "%s" "%s" "Diststore %s" "Diststore"\n' "$(as_roff <<<"${name^^}")" "$section" "$date" "$version"
  printf '.SH NAME\n%s \\- %s\n' "$(as_roff <<<"$name")" "$(as_roff <<<"$summary")"
  "$@" --help </dev/null | preformatted DESCRIPTION
  commands "$name" "$@"
  cat <<'END'
.SH FILES
.TP
.I /etc/diststore/diststore.json
The settings of this machine's node. The service starts only if this file exists.
.TP
.I /etc/diststore/gateway.json
The settings of this machine's gateway. The service starts only if this file exists.
.TP
.I /etc/diststore/secrets
The cluster key, the access tokens, the admin token, and the keys for TLS.
.TP
.I /etc/diststore/ca.pem
The certificate authorities that the commands trust.
.TP
.I /usr/share/doc/diststore/settings.md.gz
All settings, with their defaults.
.TP
.I /usr/share/doc/diststore/examples
Examples for settings that are written by hand.
.SH "SEE ALSO"
.BR diststore (1),
.BR diststored (8),
.BR diststore\-gateway (8)
END
}
