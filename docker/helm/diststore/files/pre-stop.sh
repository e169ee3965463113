# shellcheck shell=bash
# Runs before a node gets SIGTERM. $1 is the longest wait for a sync, in seconds.

# New connections still arrive until the Service has removed this pod.
sleep 5

# If the node does not answer, the state is empty, and the node stops at once.
state=$(diststore cluster --output json --timeout 3)
has() { [[ $state =~ \"$1\":\ *\"$2\" ]]; }

# If both masters stop together, the secondary goes first. The primary stays until the learner that replaces it has
# synced. A node waits only 15 s for that after SIGTERM, and without it all writes would stop. The witness stays as
# long, because writes would otherwise be on one disk.
deadline=$((SECONDS + $1))
while has '(primary|witness)' "$HOSTNAME" && ((SECONDS < deadline)); do
  sleep 3
  state=$(diststore cluster --output json --timeout 3)
  has learner '[^"]+' || break
done
