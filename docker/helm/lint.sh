#!/usr/bin/env bash
# Checks the chart without a cluster. Needs helm.
set -euo pipefail
chart=$(dirname "${BASH_SOURCE[0]}")/diststore
fail() { echo "FAILED: $*" >&2; exit 1; }

helm lint --strict "$chart"
options=serviceMonitor.enabled=true,prometheusRule.enabled=true,networkPolicy.enabled=true,backup.claim=own,existingSecret=own
helm lint --strict "$chart" --values "$chart/values-trial.yaml" --set "$options"
helm lint --strict "$chart" --set "$options,restoring=true"

manifests=$(helm template diststore "$chart" --set "$options")
for part in 'kind: '{ServiceMonitor,PrometheusRule,NetworkPolicy,CronJob} 'alert: DiststoreNodeDown' 'value: "4294967296"'; do
  [[ $manifests == *"$part"* ]] || fail "the manifests lack $part"
done
[[ $manifests != *'kind: Secret'* ]] || fail "the chart generates a Secret beside the existing one"

for wrong in replicas=2 replica=3 settings.Cluster:Join=other; do
  [[ $(helm template diststore "$chart" --set "$wrong" 2>&1) == Error:*schema* ]] || fail "the schema allows $wrong"
done
