#!/usr/bin/env bash
# Tests what the Helm chart renders and which values it rejects. Needs helm but no cluster.
set -euo pipefail
cd "$(dirname "$0")/../.."

command -v helm >/dev/null || PATH=$(e2e/kubernetes/node/programs.sh helm):$PATH
chart=charts/millrace
failed=0
report() { # description exit_code
    if (($2 == 0)); then echo "ok $1"; else echo "FAIL $1" && failed=1; fi
}
render() { helm template millrace "$chart" --namespace system "$@"; }
expect_match() { # description pattern helm_option...
    local output
    output=$(render "${@:3}" 2>&1) && grep -qE -- "$2" <<<"$output"
    report "$1" $?
}
expect_no_match() {
    local output
    output=$(render "${@:3}" 2>&1) && ! grep -qE -- "$2" <<<"$output"
    report "$1" $?
}
expect_error() { # description error_pattern helm_option...
    local output
    ! output=$(render "${@:3}" 2>&1) && grep -qE -- "$2" <<<"$output"
    report "$1" $?
}

set +e
helm lint --strict --quiet "$chart"
report "helm lint passes" $?
diff <(tools/manifests.sh -) manifests/install.yaml
report "manifests/install.yaml matches the chart (regenerate it with tools/manifests.sh)" $?
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)
test "$(grep -c "ersion: $version\$" $chart/Chart.yaml)" = 2
report "the chart's version and appVersion match Cargo.toml" $?

expect_match "the operator has a ClusterRole by default" '^kind: ClusterRole$'
expect_no_match "the operator watches all namespaces by default" '--namespace='
expect_match "watchNamespace is passed to the operator" '--namespace=shop$' \
    --set watchNamespace=shop
cluster_roles=$(render --set watchNamespace=shop | grep -A 2 '^kind: ClusterRole$' | grep 'name:')
test "$cluster_roles" = '  name: millrace-system-nodes'
report "with watchNamespace, the only ClusterRole is the one for reading nodes" $?
expect_match "the CRDs are kept when the chart is uninstalled" 'helm.sh/resource-policy: keep'
expect_no_match "the CRDs can be omitted" '^kind: CustomResourceDefinition$' --set crds.install=false
secret_verbs=$(render | grep -A 1 'resources: \[.*secrets' | sed -n 's/^ *verbs: //p')
test "$secret_verbs" = '[get, list, watch, create, patch]'
report "the operator's verbs on Secrets are get, list, watch, create and patch" $?
expect_match "an admission policy checks pod templates" '^kind: ValidatingAdmissionPolicyBinding$'
expect_no_match "allowPrivilegedPods omits the admission policy" '^kind: ValidatingAdmission' \
    --set allowPrivilegedPods=true
expect_match "the admission policy is named after the release and its namespace" \
    '^  policyName: millrace-system-pod-overrides$'
expect_match "the image can come from another registry" 'image: registry.test/operator:0.2.0$' \
    --set image.repository=registry.test/operator,image.tag=0.2.0
expect_match "the gateway's image is passed to the operator" '--gateway-image=registry.test/g:1$' \
    --set gatewayImage.repository=registry.test/g --set-string gatewayImage.tag=1
expect_match "a post-delete hook keeps KafkaTopics from waiting for an uninstalled operator" \
    'helm.sh/hook: post-delete$'
expect_no_match "alerts and dashboards are off by default" '^kind: PrometheusRule$|grafana_dashboard'
rules=(--set prometheusRule.enabled=true)
test "$(render "${rules[@]}" | grep -c -- '- alert: ')" = "$(grep -c -- '- alert: ' $chart/files/alerts.yaml)"
report "the PrometheusRule has every alert" $?
expect_no_match "an alert can be disabled" 'alert: MillraceBrokerDown$' \
    "${rules[@]}" --set 'prometheusRule.disabledAlerts={MillraceBrokerDown}'
expect_error "disabling an unknown alert is rejected by name" 'NoSuchAlert' \
    "${rules[@]}" --set 'prometheusRule.disabledAlerts={NoSuchAlert}'
expect_match "alerts can link to their runbooks" 'runbook_url: https://docs.test/r#millracediskfull$' \
    "${rules[@]}" --set prometheusRule.runbookUrl=https://docs.test/r
test "$(render --set dashboards.enabled=true | grep -c '^    grafana_dashboard: "1"$')" = 4
report "each dashboard has a ConfigMap with the label for Grafana's sidecar" $?
expect_match "dashboards can be in Grafana's namespace" '^  namespace: grafana$' \
    --set dashboards.enabled=true,dashboards.namespace=grafana
expect_error "an unknown value is rejected by name" 'replica' --set replica=2
expect_error "an invalid namespace is rejected" 'watchNamespace' --set watchNamespace=No_Such
exit "$failed"
