# chart_test.sh PROGRAM: runs the commands of the manual's pages on Kubernetes and roles, with a real kubelet and SeaweedFS.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
. "$(dirname "$0")/kubernetes.sh"

# block PAGE TEXT: prints the first code block that contains the text, from a page in docs/operate.
block() {
  awk -v text="$2" '/^```/ && inside && index(code, text) { printf "%s", code; found = 1; exit }
    /^```/ { inside = !inside; code = ""; next }
    { code = code $0 "\n" }
    END { exit !found }' "$repository/docs/operate/$1.md" || fail "$1.md has no example with: $2"
}

# follow PAGE TEXT: runs that block.
follow() {
  local code
  code=$(block "$@")
  timeout 600 bash -euo pipefail -c "$code" >"$WORK/follow.log" 2>&1 || fail "$code"$'\n'"$(<"$WORK/follow.log")"
}

in_pod() { kubectl exec shop-cmq-1 --container cmq -- /cmq "$@" --admin http://127.0.0.1:7673; }
await_nodes() { kubectl wait statefulset/shop-cmq --timeout 5m --for 'jsonpath={.status.readyReplicas}=3' >/dev/null; }
await_backup() { kubectl wait cronjob/shop-cmq-backup --timeout 5m --for 'jsonpath={.status.lastSuccessfulTime}' >/dev/null; }
needed_keys() { in_pod cluster status -o json | jq -c '[.nodes[].storageEncryption.needed] | unique'; }
only_another_key_than() { needed_keys | jq -e --argjson old "$1" 'length == 1 and (.[0] | length) == 1 and . != $old'; }

require_no_plaintext() {
  if grep -rl 'confidential order' volumes s3; then fail "these files have unencrypted messages"; fi
}

# Runs messages.py with the variables of the roles page, and a forwarded port on loopback as the endpoint.
boto3_with_role() (
  start kubectl port-forward service/shop-cmq 7670
  trap "kill $!" EXIT
  eventually curl --fail --cacert tls/ca.pem "https://$forwarded:7670/readyz"
  eval "$(block roles AWS_ROLE_ARN | sed "s/queues.example.com/$forwarded:7670/g")"
  kubectl -n shop create token orders --audience cmq | install -D /dev/stdin "$AWS_WEB_IDENTITY_TOKEN_FILE"
  install -D tls/ca.pem "$AWS_CA_BUNDLE"
  python3 "$repository/test/containers/messages.py" "$@"
)

start_s3() {
  mkdir s3
  printf '%s\n' AWS_ACCESS_KEY_ID=backups AWS_SECRET_ACCESS_KEY=only-for-this-test AWS_REGION=us-east-1 \
    AWS_EC2_METADATA_DISABLED=true >s3.env
  echo '{"identities": [{"name": "backups", "actions": ["Admin"],
    "credentials": [{"accessKey": "backups", "secretKey": "only-for-this-test"}]}]}' >s3.json
  start weed server -dir s3 -ip "$MACHINE" -master.telemetry=false -master.volumeSizeLimitMB 64 -volume.max 50 \
    -s3 -s3.config s3.json
  eventually curl --silent "http://$MACHINE:8333"
  weed shell -master "$MACHINE:9333" <<<'s3.bucket.create -name backups' >/var/log/bucket.log 2>&1
}

show_pods() {
  kubectl get pods,jobs,pvc
  kubectl get events --field-selector type=Warning | tail -15
  kubectl logs --selector app.kubernetes.io/instance=shop --all-containers --prefix --ignore-errors --tail 10
}

set_up_podman
cp "$1" "$WORK/bin/cmq"
build_image "$1" new
cd "$WORK"
ln -s "$repository/packaging" .
forwarded=forwarded.shop-cmq-nodes.queues.svc
echo "127.0.0.1 $forwarded" >>/etc/hosts
start_s3
start_kubernetes
trap '[ $? = 0 ] || show_pods' EXIT
load_image localhost/cmq:new
add_volumes first-{1,2,3}
step "started $(kubelet --version) and SeaweedFS"

follow kubernetes 'cmq cert ca'
follow kubernetes 'create namespace'
block kubernetes 'existingSecret:' >shop.yaml
cat >>shop.yaml <<END
  s3Endpoint: http://$MACHINE:8333
  schedule: "0 0 29 2 *" # no backup before the messages are sent
image: {repository: localhost/cmq, tag: new, pullPolicy: Never}
allowSharedMachines: true
env: {CMQ_TLS_ADMIN_REQUIRED: true}
resources: {requests: {cpu: 300m, memory: 256Mi}}
END
block roles 'ca_file:' >>shop.yaml
follow kubernetes 'helm install shop packaging/helm/cmq -n'
await_nodes
CMQ_SECRET_KEY=$(<secret-key)
export CMQ_SECRET_KEY CMQ_SECRET_ID=AKIDshop CMQ_ENDPOINT=https://shop-cmq.queues.svc:7670 CMQ_SERVER_CA=$WORK/tls/ca.pem
eventually cmq queue list
cmq queue create orders >/dev/null
prints TLS curl --silent http://shop-cmq.queues.svc:7670/ >/dev/null
step "installed with TLS, roles and encryption"

kubectl create namespace shop >/dev/null
kubectl -n shop create serviceaccount orders >/dev/null
eval "$(block roles 'cmq trust add' | sed 's/^cmq /in_pod /')" >/dev/null
in_pod user grant orders producer --queue orders >/dev/null
boto3_with_role send 500 >sent
step "boto3 sent $(wc -l <sent) messages with a service account's token"

sed -i 's/schedule: .*/schedule: "* * * * *"/' shop.yaml
follow kubernetes 'helm upgrade shop packaging/helm/cmq -n'
await_backup
prints 'encrypted with key' kubectl logs --selector job-name --ignore-errors >/dev/null
require_no_plaintext
step "the CronJob took a backup"

old_keys=$(needed_keys)
sed -i "1i $(cmq cluster secret)" storage-key
follow kubernetes 'kubectl replace'
eventually only_another_key_than "$old_keys"
sed -i 2d storage-key
follow kubernetes 'kubectl replace'
step "rotated the storage key from $old_keys to $(needed_keys)"

helm upgrade shop packaging/helm/cmq -f shop.yaml --set-string podAnnotations.restarted=1 --timeout 10m >/dev/null
kubectl get pods shop-cmq-{1,2,3} -o json | jq -e 'all(.items[]; .metadata.annotations.restarted == "1")' >/dev/null
step "the rollout job restarted all pods, which have only the new key"

restore=(helm upgrade --install shop packaging/helm/cmq -f shop.yaml --set restore.from=s3://backups/shop)
prints 'shop-cmq exists' "${restore[@]}" >/dev/null
follow kubernetes 'helm uninstall'
kubectl delete namespace/queues persistentvolume/first-{1,2,3} >/dev/null
rm -r volumes
step "a restore over the running cluster was refused; deleted all volumes and the namespace"

add_volumes second-{1,2,3}
follow kubernetes 'create namespace'
if "${restore[@]}" --set restore.generation=999 --wait --wait-for-jobs >/dev/null 2>&1; then
  fail "helm did not report a failed restore"
fi
prints 999 kubectl logs job/shop-cmq-restore-1
follow kubernetes 'restore.from='
sed -i 's|s3://backups/shop|s3://backups/shop-2|' shop.yaml
follow kubernetes 'helm upgrade shop packaging/helm/cmq -n'
boto3_with_role receive >received
diff <(sort sent) <(sort received)
step "restored after one failed attempt: all $(wc -l <received) messages have the same id, body and attributes"

await_backup
require_no_plaintext
step "the restored cluster takes backups; no volume or object has plaintext"
