#!/usr/bin/env bash
# Checks the chart without a cluster. Needs helm.
set -euo pipefail
chart=$(dirname "${BASH_SOURCE[0]}")/diststore
fail() { echo "FAILED: $*" >&2; exit 1; }

helm lint --strict "$chart"
helm lint --strict "$chart" --values "$chart/values-trial.yaml" --set serviceMonitor.enabled=true,existingSecret=own

manifests=$(helm template diststore "$chart" --set serviceMonitor.enabled=true,existingSecret=own)
[[ $manifests == *'kind: ServiceMonitor'* ]] || fail "there is no ServiceMonitor"
[[ $manifests != *'kind: Secret'* ]] || fail "the chart generates a Secret beside the existing one"

for wrong in replicas=2 replica=3 settings.Cluster:Join=other; do
  [[ $(helm template diststore "$chart" --set "$wrong" 2>&1) == Error:*schema* ]] || fail "the schema allows $wrong"
done
