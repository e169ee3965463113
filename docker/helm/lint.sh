#!/usr/bin/env bash
# Checks the chart without a cluster. Needs helm.
set -euo pipefail
chart=$(dirname "${BASH_SOURCE[0]}")/diststore
fail() { echo "FAILED: $*" >&2; exit 1; }

# With this option, an upgrade would ignore the defaults of a newer chart.
if grep -e --reuse-values "$chart/README.md" "$chart/../test.sh"; then fail "use --reset-then-reuse-values"; fi

helm lint --strict "$chart"
options=serviceMonitor.enabled=true,prometheusRule.enabled=true,networkPolicy.enabled=true
options+=,backup.claim=own,existingSecret=own,gateways.replicas=2
helm lint --strict "$chart" --values "$chart/values-trial.yaml" --set "$options"
helm lint --strict "$chart" --set "$options,restoring=true"

manifests=$(helm template diststore "$chart" --set "$options")
for part in 'kind: '{ServiceMonitor,PrometheusRule,NetworkPolicy,CronJob} 'alert: DiststoreNodeDown' MaxBytes=2684354560; do
  [[ $manifests == *"$part"* ]] || fail "the manifests lack $part"
done
[[ $manifests != *'kind: Secret'* ]] || fail "the chart generates a Secret beside the existing one"

[[ $(helm template diststore "$chart") != *diststore-gateway* ]] || fail "the chart has gateways by default"
gateways=$(helm template diststore "$chart" --show-only templates/gateways.yaml --set "$options" \
  --set settings.Https:CertificateFile=/tls/tls.crt,settings.Data:CacheBytes=1GiB,settings.Masters:MinInSync=2)
for part in 'kind: '{Deployment,Service,PodDisruptionBudget} Diststore__Https__CertificateFile RequireTokens 'port: 8443'; do
  [[ $gateways == *"$part"* ]] || fail "the gateways lack $part"
done
for part in Diststore__{Data,Masters}__ TokensFile 'component: node'; do
  [[ $gateways != *"$part"* ]] || fail "the gateways have $part, which is for nodes"
done

# Each cluster-wide setting of the server must reach the job, and change nothing else.
render() { helm template diststore "$chart" --set "$options" "$@"; }
settings=$(grep -oP '\["\K\w+:\w+' "$chart/../../../src/Server/Settings/Cluster/ClusterSettings.cs")
for setting in $settings; do
  [[ $(render --set "settings.$setting=7") == *" $setting=7"* ]] || fail "the job lacks $setting"
  [[ $(render --no-hooks --set "settings.$setting=7") == "$(render --no-hooks)" ]] || fail "$setting restarts pods"
done
[[ $(render --set restoring=true) != *'kind: Job'* ]] || fail "a restore would wait for a job that needs the nodes"

# A restore keeps the volumes, which have the revocations. So each needs a pod that replaces its data.
restoring=$(render --set restoring=true,replicas=5)
for part in 'claimName: data-diststore-'{0..4} 'name: diststore-'{restore,empty-{1..4}}; do
  [[ $restoring == *"$part"* ]] || fail "a restore lacks $part"
done

for wrong in replicas=2 replica=3 gateways.replicas=-1 gateways.replica=2 settings.Cluster:Join=other \
  settings.Security:{RequireTokens=false,PlainClients=Nowhere}; do
  [[ $(helm template diststore "$chart" --set "$wrong" 2>&1) == Error:*schema* ]] || fail "the schema allows $wrong"
done
