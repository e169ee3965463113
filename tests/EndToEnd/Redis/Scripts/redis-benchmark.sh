# shellcheck shell=sh
# Runs the default list of redis-benchmark, which exits at the first error. Prints the names of its tests, and what they
# have left. Arguments: host, port.
set -eu
host=$1 port=$2
cli() { redis-cli -h "$host" -p "$port" -n 5 "$@"; }

results=$(redis-benchmark -h "$host" -p "$port" --dbnum 5 -n 1000 --csv)
echo "$results" | cut -d , -f 1
cli get counter:__rand_int__
cli llen mylist
cli hlen myhash
cli exists myset myzset
