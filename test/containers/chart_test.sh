# chart_test.sh PROGRAM OLD_PROGRAM [PART...]: runs the commands of the manual's pages on Kubernetes and roles, with a real
# kubelet and SeaweedFS. Each part has its own file and its own cluster of cmq.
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
  run "$code"
}

# run CODE: runs commands of the manual. As in a terminal, they have the functions and variables of earlier commands.
run() {
  timeout 600 bash -euo pipefail -c ". $WORK/definitions; trap '(declare -f; declare -p secret || true) >$WORK/definitions' EXIT
$1" >"$WORK/follow.log" 2>&1 || fail "$1"$'\n'"$(<"$WORK/follow.log")"
}
touch "$WORK/definitions"
runbook=../runbooks/kubernetes

in_pod() { kubectl exec shop-cmq-1 --container cmq -- /cmq "$@" --admin http://127.0.0.1:7673; }
await_nodes() { kubectl wait statefulset/shop-cmq --timeout 5m --for 'jsonpath={.status.readyReplicas}=3' >/dev/null; }
await_backup() { kubectl wait cronjob/shop-cmq-backup --timeout 5m --for 'jsonpath={.status.lastSuccessfulTime}' >/dev/null; }
needed_keys() { in_pod cluster status -o json | jq -c '[.nodes[].storageEncryption.needed] | unique'; }
only_another_key_than() { needed_keys | jq -e --argjson old "$1" 'length == 1 and (.[0] | length) == 1 and . != $old'; }

pod_ids() { kubectl get pods shop-cmq-{1,2,3} -o 'jsonpath={.items[*].metadata.uid}'; }
generated_secret() { kubectl get secret shop-cmq -o 'jsonpath={.data}'; }
messages() { cmq queue peek orders --all --body | sort; }
require_same() { [ "$2" = "$3" ] || fail "$1 changed from $2 to $3"; }

write_values() {
  block kubernetes 'existingSecret:' >shop.yaml
  cat >>shop.yaml <<END
  s3Endpoint: http://$MACHINE:8333
  schedule: "0 0 29 2 *" # no backup before the messages are sent
image: {repository: localhost/cmq, tag: new, pullPolicy: Never}
allowSharedMachines: true
preStopSeconds: 1
env: {CMQ_TLS_ADMIN_REQUIRED: true}
resources: {requests: {cpu: 300m, memory: 256Mi}}
END
  block roles 'ca_file:' >>shop.yaml
}

# create_queue SECRET: creates the queue. All later commands use the access key that the secret has now.
create_queue() {
  CMQ_SECRET_ID=$(kubectl get secret "$1" -o 'jsonpath={.data.secret-id}' | base64 -d)
  CMQ_SECRET_KEY=$(kubectl get secret "$1" -o 'jsonpath={.data.secret-key}' | base64 -d)
  export CMQ_SECRET_ID CMQ_SECRET_KEY CMQ_ENDPOINT=https://shop-cmq.queues.svc:7670 CMQ_SERVER_CA=$WORK/tls/ca.pem
  eventually cmq queue list
  cmq queue create orders >/dev/null
}

send_messages() {
  seq -f 'confidential order %g' 500 | sort >expected
  cmq send orders --lines --file expected >/dev/null
}

# check TEXT: ends a step, after which the queue must have exactly the expected messages.
check() {
  await_nodes
  eventually cmq queue list
  messages >found
  diff expected found || fail "messages differ after: $1"
  step "$1 [$(wc -l <found) of $(wc -l <expected) messages]"
}

# require_harmless_restore JOB POD_IDS: checks a running cluster that has got restore.from.
require_harmless_restore() {
  kubectl wait "job/$1" --for condition=Failed --timeout 5m >/dev/null
  kubectl logs "job/$1"
  require_same "the pods" "$2" "$(pod_ids)"
  kubectl delete pod shop-cmq-1 >/dev/null
  eventually kubectl wait pod/shop-cmq-1 --for condition=Ready
}

delete_everything() {
  kubectl delete namespace/queues clusterrole{,binding}/queues.shop-cmq-zone --ignore-not-found >/dev/null
  kubectl delete persistentvolumes --all >/dev/null
  rm -r volumes
}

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
build_image "$2" old
cd "$WORK"
ln -s "$repository/packaging" .
forwarded=forwarded.shop-cmq-nodes.queues.svc
echo "127.0.0.1 $forwarded" >>/etc/hosts
start_s3
start_kubernetes
trap '[ $? = 0 ] || show_pods' EXIT
load_image localhost/cmq:new
load_image localhost/cmq:old
follow kubernetes 'cmq cert ca'
follow kubernetes 'for file in'
step "started $(kubelet --version) and SeaweedFS; Helm is $(helm version --short)"

parts=("${@:3}")
((${#parts[@]})) || parts=(rendered install upgrade restore)
for part in "${parts[@]}"; do
  add_volumes first-{1,2,3}
  follow kubernetes 'create namespace'
  follow kubernetes 'generic cmq-s3'
  write_values
  . "$repository/test/containers/chart_$part.sh"
  delete_everything
done
