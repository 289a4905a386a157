# cluster_test.sh PROGRAM OLD_PROGRAM: three containers with volumes keep every message through a kill and an upgrade.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
set_up_podman
cp "$1" "$WORK/bin/cmq"
build_image "$2" old
build_image "$1" new
step "built images of $(podman run --rm cmq:old --version) and $(podman run --rm cmq:new --version)"

cd "$WORK"
trap '[ $? = 0 ] || podman logs --names --tail 15 node{1,2,3}' EXIT
cmq cluster secret | install -m 400 -o 65532 /dev/stdin cluster.secret
cmq cert ca --dir tls >/dev/null
cmq cert server 10.89.0.1{1,2,3} --dir tls >/dev/null
install -D -t certificate -m 400 -o 65532 tls/server.pem tls/server-key.pem
podman network create --subnet 10.89.0.0/24 --disable-dns nodes >/dev/null
export CMQ_SECRET_ID=AKIDshop CMQ_SECRET_KEY=only-for-this-test CMQ_SERVER_CA=$WORK/tls/ca.pem

prints 'CMQ_TLS_REQUIRED=false' timeout 60 podman run --rm --network none -e CMQ_SECRET_ID -e CMQ_SECRET_KEY cmq:new
step "the image refused to serve without TLS"

# run_node ID TAG
run_node() {
  podman run --detach --name "node$1" --network nodes --ip "10.89.0.1$1" -v "data$1:/var/lib/cmq" \
    -v "$WORK/cluster.secret:/cluster.secret:ro" -e CMQ_SECRET_ID -e CMQ_SECRET_KEY -e CMQ_CLUSTER_SECRET_FILE=/cluster.secret \
    -v "$WORK/certificate:/tls:ro" -e CMQ_TLS_CERT_FILE=/tls/server.pem -e CMQ_TLS_KEY_FILE=/tls/server-key.pem \
    -e CMQ_TLS_REQUIRED=true -e "CMQ_NODE_ID=$1" -e "CMQ_PEER_ADDR=10.89.0.1$1:7672" \
    -e CMQ_CLUSTER_NODES=1=10.89.0.11:7672,2=10.89.0.12:7672,3=10.89.0.13:7672 "cmq:$2" >/dev/null
}

# send_through ID LABEL
send_through() { seq -f "$2 %g" 100 | tee -a sent | cmq send orders --lines --endpoint "https://10.89.0.1$1:7670" >/dev/null; }

for id in 1 2 3; do run_node $id old; done
for id in 1 2 3; do eventually podman healthcheck run node$id; done
export CMQ_ENDPOINT=https://10.89.0.11:7670
cmq queue create orders
send_through 1 "before the kill"

podman kill node1 >/dev/null
eventually cmq queue list --endpoint https://10.89.0.12:7670
send_through 2 "without node 1"
podman rm --force node1 >/dev/null
run_node 1 old
eventually podman healthcheck run node1
step "killed node 1, and started a new container on its volume"

for id in 1 2 3; do
  eventually podman exec node$id /cmq node can-stop $id
  podman stop --time 60 node$id >/dev/null
  [ "$(podman wait node$id)" = 0 ] || fail "node $id did not shut down cleanly"
  podman rm node$id >/dev/null
  send_through $((id % 3 + 1)) "during the upgrade of node $id"
  run_node $id new
  eventually podman healthcheck run node$id
done
eventually podman exec node1 /cmq cluster version --finalize
podman exec node1 /cmq backup create /tmp/backup
step "upgraded, finalized, and took a backup inside a container"

timeout 300 cmq receive orders --follow --limit "$(wc -l <sent)" --body --delete >received
diff <(sort sent) <(sort received)
step "received all $(wc -l <received) messages"
