# shellcheck shell=bash
# Runs before a node gets SIGTERM. $1 is the longest wait for a sync, in seconds.

# New connections still arrive until the Service has removed this pod.
sleep 5

# If the node does not answer, the list is empty, and the node stops at once.
nodes=$(diststore cluster --output plain --timeout 3)
is_primary() { [[ $'\n'$nodes == *$'\n'"$HOSTNAME"$'\tprimary\t'* ]]; }

# If both masters stop together, the secondary goes first. The primary stays until the learner that replaces it has
# synced. A node waits only 15 s for that after SIGTERM, and without it all writes would stop.
deadline=$((SECONDS + $1))
while is_primary && ((SECONDS < deadline)); do
  sleep 3
  nodes=$(diststore cluster --output plain --timeout 3)
  [[ $nodes == *$'\tlearner\t'* ]] || break
done
