#!/usr/bin/env bash
# Makes two pictures of the dashboard in docs/images. DashboardQueueTests makes the third.
#   hot-keys.png  eight nodes under skewed reads: each goes to a random node, and asks for the product of rank N with a
#                 probability of about 1 / N^2 (Zipf's law)
#   failover.png  three nodes and a gateway under a light load, shortly after a kill of the primary
#
#   bench/picture.sh
set -euo pipefail
# shellcheck source=bench/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
count=8 products=5000 reads=12000

need curl chromium node:nodejs
publish src/Silo src/Gateway

open_page() { # URL WIDTH,HEIGHT
  local sandbox=()
  ((EUID != 0)) || sandbox=(--no-sandbox) # Chromium does not start as root otherwise
  start chromium chromium --headless --disable-gpu "${sandbox[@]}" --user-data-dir="$work/chromium" --hide-scrollbars \
    --disable-background-networking --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' \
    --remote-debugging-port="$free_port" --window-size="$2" "$1"
  ready chromium "http://127.0.0.1:$free_port/json"
}

# save_page NAME: saves the open page as a picture, and ends the browser. The option --screenshot would not wait.
save_page() {
  timeout 1m node --input-type=module - "http://127.0.0.1:$free_port/json" >"$work/$1" <<'END'
import { once } from 'node:events';
const pages = await (await fetch(process.argv[2])).json();
const socket = new WebSocket(pages.find(page => page.type === 'page').webSocketDebuggerUrl);
await once(socket, 'open');
socket.send(JSON.stringify({ id: 1, method: 'Page.captureScreenshot' }));
const [reply] = await once(socket, 'message');
process.stdout.write(Buffer.from(JSON.parse(reply.data).result.data, 'base64'));
socket.close();
END
  mv "$work/$1" "$root/docs/images/$1"
  kill "${pid_of[chromium]}"
  wait "${pid_of[chromium]}" || true
  say "wrote docs/images/$1"
}

start nodes dotnet "$(program src/Silo Diststore.Silo)" --nodes $count --data "$work/eight" "${common[@]}" \
  --Diststore:Http:Port="$base" --Diststore:Silo:Port=$((base + 10)) --Diststore:Silo:GatewayPort=$((base + 20)) \
  --Diststore:Multicast:Port=$((base + 30)) --Diststore:Redis:Port=0 --Diststore:Redis:LocalCachePort=0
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

open_page "http://127.0.0.1:$base/ui/#/hot" 1100,900
sleep 5
save_page hot-keys.png
stop nodes

start_cluster
curl -fsS -o /dev/null -X PUT -d 19.90 "$gateway/v1/kv/products/[1-20]"
until_complete 1 3
primary=$(cluster_of 1 | named primary)
for _ in {1..200}; do echo "url = $gateway/v1/kv/products/[1-20]"; done >"$work/reads"
start reads curl -s --rate 40/s -K "$work/reads"
start writes curl -s --rate 6/s -X PUT -d 1 "$gateway/v1/kv/orders/[1-1000]"

# The page collects the samples of its charts while it is open.
open_page "$gateway/ui/" 1440,1040
sleep 45
stop "silo-$primary"
sleep 15
save_page failover.png
