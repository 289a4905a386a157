#!/usr/bin/env bash
# A step of make soak NAME=kubernetes: lints the chart, renders it with several values, and checks the result against the schemas of Kubernetes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export GOBIN=$PWD/.build/bin
validate=$GOBIN/kubectl-validate
[ -x "$validate" ] || go install sigs.k8s.io/kubectl-validate@v0.0.4
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT

helm lint --strict packaging/helm/cmq --set tls.secret=tls
render() { helm template shop packaging/helm/cmq --namespace queues --set tls.secret=tls "${@:2}" >"$out/$1.yaml"; }
render defaults
render alone --set nodes=1,networkPolicy.enabled=false,tls.secret=,tls.required=false
render full --set nodes=5,existingSecret=keys,storage.class=fast,env.CMQ_LOG_LEVEL=debug,image.tag=1 \
  --set 'networkPolicy.metricsFrom[0].namespaceSelector.matchLabels.name=monitoring,imagePullSecrets[0].name=pull'
secure=existingSecret=keys,storage.keySecret=disk,backup.keySecret=backup,backup.destination=s3://backups/shop
render secure --set $secure
render restore --set $secure,restore.from=s3://backups/old
"$validate" --version 1.30 "$out"
