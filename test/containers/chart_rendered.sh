# A part of chart_test.sh: helm template and kubectl apply with a generated secret, and the repairs of the runbook.
deploy() { follow kubernetes 'helm template'; }
prune() { kubectl apply --prune -l app.kubernetes.io/instance=shop -f "$1" >/var/log/prune.log 2>&1 || fail "$(</var/log/prune.log)"; }

# damage POD: destroys the data of a node, so that its pod keeps crashing.
damage() {
  local volume
  volume=$(kubectl get pvc "data-$1" -o 'jsonpath={.spec.volumeName}')
  kubectl cordon machine >/dev/null
  kubectl delete pod "$1" >/dev/null
  find "volumes/$volume" -type f -exec truncate --size 1 {} +
  kubectl uncordon machine >/dev/null
  eventually prints CrashLoopBackOff kubectl get pod "$1"
}

sed -i /existingSecret/d shop.yaml
deploy
create_queue shop-cmq
send_messages
secret=$(generated_secret)
check "installed with helm template and kubectl apply"

echo 'jobPodAnnotations: {sidecar.istio.io/inject: "false"}' >>shop.yaml
echo 'podAnnotations: {restarted: "1"}' >>shop.yaml
kubectl get secret shop-cmq -o yaml | kubectl apply -f - >/dev/null 2>&1 # as if the chart of 0.5.0 had rendered it
deploy
prune manifests.yaml
kubectl get pods shop-cmq-{1,2,3} -o json | jq -e 'all(.items[]; .metadata.annotations.restarted == "1")' >/dev/null
require_same "the secret" "$secret" "$(generated_secret)"
check "a second render restarted all pods, and kept the secret"

pods=$(pod_ids)
helm template shop packaging/helm/cmq -f shop.yaml --set existingSecret=shop-cmq,restore.from=s3://backups/shop >restore.yaml
prune restore.yaml
require_harmless_restore shop-cmq-restore-1 "$pods"
check "a pruning render with restore.from stopped no node, and a deleted pod came back"
deploy

pods=$(pod_ids)
follow $runbook 'patch pvc'
sed -i 's/^storage: {/&size: 40Gi, /' shop.yaml
deploy
require_same "the pods" "$pods" "$(pod_ids)"
check "raised the size of the claims without a restart"

add_volumes spare-{1,2,3}
damage shop-cmq-3
follow $runbook 'can-stop 3'
check "replaced the volume of a crashing pod"

damage shop-cmq-2
damage shop-cmq-3
follow $runbook 'survivor.json'
grep 'Lost nodes: 2, 3' follow.log || fail "$(<follow.log)"
follow $runbook 'recover --apply'
deploy
in_pod node status --replicas 3 >follow.log 2>&1 || fail "$(<follow.log)"
require_same "the secret" "$secret" "$(generated_secret)"
check "recovered from a lost majority"
