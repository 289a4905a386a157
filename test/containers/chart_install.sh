# A part of chart_test.sh: Helm installs the chart with a generated secret.
sed -i /existingSecret/d shop.yaml
follow kubernetes 'helm install shop packaging/helm/cmq -n'
await_nodes
create_queue shop-cmq
send_messages
check "Helm installed the chart, and a job created the secret"

metrics=(curl --silent --cacert tls/ca.pem https://shop-cmq-1.shop-cmq-nodes.queues.svc:7673/metrics)
token=$(kubectl get secret shop-cmq-metrics -o 'jsonpath={.data.token}' | base64 -d)
eventually prints '^cmq_' "${metrics[@]}" --header "Authorization: Bearer $token"
prints '^401$' "${metrics[@]}" --output /dev/null --write-out '%{http_code}' >/dev/null
step "a job stored the token that the metrics need"

pods=$(pod_ids)
follow $runbook 'patch pvc'
sed -i 's/^storage: {/&size: 40Gi, /' shop.yaml
follow kubernetes 'helm upgrade shop packaging/helm/cmq -n'
require_same "the pods" "$pods" "$(pod_ids)"
check "Helm raised the size of the claims without a restart"

follow $runbook 'store()'
run 'store old.secret new.secret; rm old.secret new.secret'
secret=$(generated_secret)
helm upgrade shop packaging/helm/cmq -f shop.yaml >/dev/null
helm rollback shop 2 >/dev/null
require_same "the secret" "$secret" "$(generated_secret)"
check "an upgrade and a rollback kept a changed secret"

prints 'UPGRADE FAILED' helm upgrade shop packaging/helm/cmq -f shop.yaml --set env.CMQ_LOG_LEVEL=wrong >/dev/null
kubectl wait job/shop-cmq-rollout --for condition=Failed --timeout 1m >/dev/null
prints log.level kubectl logs job/shop-cmq-rollout --container check-config
helm rollback shop >/dev/null
require_same "the pods" "$pods" "$(pod_ids)"
check "a wrong setting failed the upgrade, and restarted no pod"

kubectl delete secret shop-cmq >/dev/null
prints 'UPGRADE FAILED' helm upgrade shop packaging/helm/cmq -f shop.yaml >/dev/null
prints 'nodes are running' kubectl logs job/shop-cmq-secret
check "the job refused to replace the secret of running nodes"
