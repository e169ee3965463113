# shellcheck shell=sh
# Uses redis-cli with arguments, with typed commands, for a mass insertion and for a scan. Arguments: host, port.
set -eu
host=$1 port=$2
cli() { redis-cli -h "$host" -p "$port" "$@"; }

cli set cli:text 'two words'
printf 'a\0b' | cli -x set cli:bytes
cli -3 --no-raw mget cli:text cli:bytes cli:missing
cli --no-raw <<'END'
multi
incrby cli:count 41
incr cli:text
incr cli:count
exec
select 2
get cli:count
nosuch command
END
seq 2000 | sed 's/.*/SET cli:many:& &\r/' | cli --pipe
cli --scan --pattern 'cli:many:*' | sort -u | xargs redis-cli -h "$host" -p "$port" del
cli del cli:text cli:bytes cli:count
