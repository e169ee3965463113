#!/usr/bin/env bash
# Makes the README's picture, docs/images/hot-keys.png: the dashboard of eight nodes under skewed reads.
#
#   bench/picture.sh
#
# Each read goes to a random node. It asks for the product of rank N with a probability of about 1 / N^2 (Zipf's law).
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
count=8 products=5000 reads=12000

need curl chromium
build src/Silo
dotnet "$(program src/Silo Diststore.Silo)" --nodes $count --data "$work/data" "${common[@]}" \
  --Diststore:Http:Port="$base" --Diststore:Silo:Port=$((base + 10)) --Diststore:Silo:GatewayPort=$((base + 20)) \
  --Diststore:Multicast:Port=$((base + 30)) --Diststore:Redis:Port=0 --Diststore:Redis:LocalCachePort=0 >"$work/nodes.log" 2>&1 &
pids+=($!)
curl -fs -o /dev/null --retry 120 --retry-delay 1 --retry-all-errors "http://127.0.0.1:$((base + count - 1))/health/ready"

# The node of the first write becomes the primary, so these writes leave no copies on cache nodes.
say "writing $products products"
for ((first = 1; first <= products; first += 50)); do
  puts=$(seq -s, -f '{"put":"products/%g","value":"MTkuOTA="}' $first $((first + 49)))
  curl -fsS -o /dev/null --json "{\"operations\":[$puts]}" "http://127.0.0.1:$base/v1/transaction"
done

say "reading $reads times"
awk -v base="$base" -v count=$count -v products=$products -v reads=$reads 'BEGIN {
  srand(1)
  for (i = 0; i < reads; i++) {
    rank = int(1 / (1 - rand() * (1 - 1 / products)))
    printf "url = http://127.0.0.1:%d/get/products/%d\n", base + int(rand() * count), rank
  }
}' >"$work/reads"
curl -fsS --fail-early --rate 250/s -K "$work/reads" >/dev/null

sandbox=()
((EUID != 0)) || sandbox=(--no-sandbox) # Chromium does not start as root otherwise
timeout 2m chromium --headless --disable-gpu "${sandbox[@]}" --user-data-dir="$work/chromium" --hide-scrollbars \
  --disable-background-networking --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' \
  --window-size=1100,760 --virtual-time-budget=3000 --screenshot="$root/docs/images/hot-keys.png" \
  "http://127.0.0.1:$base/ui/#/hot" >"$work/chromium.log" 2>&1
say "wrote docs/images/hot-keys.png"
