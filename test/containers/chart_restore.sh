# A part of chart_test.sh: roles, keys, backups, a restore and rollbacks, with Helm.
follow kubernetes 'helm install shop packaging/helm/cmq -n'
await_nodes
create_queue cmq
prints TLS curl --silent http://shop-cmq.queues.svc:7670/ >/dev/null
step "installed with TLS, roles and encryption"

kubectl create namespace shop >/dev/null
kubectl -n shop create serviceaccount orders >/dev/null
eval "$(block roles 'cmq trust add' | sed 's/^cmq /in_pod /')" >/dev/null
in_pod user grant orders producer --queue orders >/dev/null
boto3_with_role send 500 >sent
messages >expected
check "boto3 sent $(wc -l <sent) messages with a service account's token"

sed -i 's/schedule: .*/schedule: "* * * * *"/' shop.yaml
follow kubernetes 'helm upgrade shop packaging/helm/cmq -n'
await_backup
prints 'encrypted with key' kubectl logs --selector job-name --ignore-errors >/dev/null
require_no_plaintext
check "the CronJob took a backup"

old_keys=$(needed_keys)
sed -i "1i $(cmq cluster secret)" storage-key
follow kubernetes 'kubectl replace'
eventually only_another_key_than "$old_keys"
sed -i 2d storage-key
follow kubernetes 'kubectl replace'
check "rotated the storage key from $old_keys to $(needed_keys)"

helm upgrade shop packaging/helm/cmq -f shop.yaml --set-string podAnnotations.restarted=1 --timeout 10m >/dev/null
kubectl get pods shop-cmq-{1,2,3} -o json | jq -e 'all(.items[]; .metadata.annotations.restarted == "1")' >/dev/null
check "the rollout job restarted all pods, which have only the new key"

restore=(helm upgrade --install shop packaging/helm/cmq -f shop.yaml --set restore.from=s3://backups/shop)
prints 'shop-cmq exists' "${restore[@]}" >/dev/null
follow kubernetes 'helm uninstall'
delete_everything
step "a restore over the running cluster was refused; deleted all volumes and the namespace"

add_volumes second-{1,2,3}
follow kubernetes 'create namespace'
follow kubernetes 'generic cmq-s3'
if "${restore[@]}" --set restore.generation=999 --wait --wait-for-jobs >/dev/null 2>&1; then
  fail "helm did not report a failed restore"
fi
prints 999 kubectl logs job/shop-cmq-restore-1
follow kubernetes 'restore.from='
sed -i 's|s3://backups/shop|s3://backups/shop-2|' shop.yaml
follow kubernetes 'helm upgrade shop packaging/helm/cmq -n'
check "restored after one failed attempt"

await_backup
require_no_plaintext
check "the restored cluster takes backups; no volume or object has plaintext"

pods=$(pod_ids)
helm rollback shop 2 >/dev/null
require_harmless_restore shop-cmq-restore-2 "$pods"
check "a rollback to the restore stopped no node, and a deleted pod came back"
helm rollback shop 3 --timeout 10m >/dev/null
check "rolled back to the revision after the restore"

boto3_with_role receive >received
diff <(sort sent) <(sort received)
step "boto3 received all $(wc -l <received) messages with the same id, body and attributes"
