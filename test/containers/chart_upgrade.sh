# A part of chart_test.sh: Helm upgrades a release of 0.5.0's chart with a generated secret, and rolls it back.
require_image() {
  kubectl get pods shop-cmq-{1,2,3} -o json | jq -e "all(.items[]; .spec.containers[0].image == \"localhost/cmq:$1\")" >/dev/null
}

sed -i /existingSecret/d shop.yaml
helm install shop "$repository/test/kubernetes/testdata/cmq-0.5.0.tgz" -f shop.yaml --set image.tag=old >/dev/null
await_nodes
create_queue shop-cmq
send_messages
secret=$(generated_secret)
check "installed the chart of 0.5.0"

run "$(block kubernetes reset-then-reuse-values | sed -n 1s/VERSION/new/p)"
require_image new
check "upgraded the chart and the image"

# The job of an older release cannot sign its requests, so the new job first restarts the pods with the old image.
helm upgrade shop packaging/helm/cmq --reuse-values --set image.tag=old,image.helperTag=new --timeout 10m >/dev/null
helm rollback shop 1 --timeout 10m >/dev/null
require_image old
check "rolled back to 0.5.0"

helm upgrade shop packaging/helm/cmq --reuse-values --set image.tag=new --timeout 10m >/dev/null
require_same "the secret" "$secret" "$(generated_secret)"
check "upgraded with --reuse-values; the secret is unchanged"

follow $runbook 'store()'
mapfile -t lines < <(block $runbook 'cluster reseal')
for line in "${lines[@]}"; do
  run "$line"
  helm upgrade shop packaging/helm/cmq -f shop.yaml --set-string podAnnotations.restarted=$SECONDS --history-max 1 \
    --timeout 10m >/dev/null
done
require_same "the new secret" "$(<new.secret)" "$(generated_secret | jq -r '.["cluster-secret"] | @base64d')"
rm old.secret new.secret
check "rotated the cluster secret"
