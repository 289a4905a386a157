# A Kubernetes cluster of one machine: the control plane, a kubelet with containerd, kube-proxy, and dnsmasq for the names.

start_control_plane() {
  local dir=$WORK/kubernetes token
  mkdir "$dir"
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >"$dir/tokens.csv"
  openssl genrsa -out "$dir/accounts.key" 2048
  cmq cert ca --dir "$dir" >/dev/null
  cmq cert server "$MACHINE" 10.96.0.1 kubernetes.default.svc.cluster.local --dir "$dir" >/dev/null
  export KUBECONFIG=$dir/kubeconfig
  install -m 600 /dev/stdin "$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://$MACHINE:6443", certificate-authority: $dir/ca.pem}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: queues}}]
END
  start etcd --data-dir /run/etcd
  # The watch cache needs a newer etcd than Debian has.
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --watch-cache=false --advertise-address "$MACHINE" \
    --tls-cert-file "$dir/server.pem" --tls-private-key-file "$dir/server-key.pem" --token-auth-file "$dir/tokens.csv" \
    --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 \
    --service-account-issuer https://kubernetes.default.svc.cluster.local \
    --service-account-key-file "$dir/accounts.key" --service-account-signing-key-file "$dir/accounts.key"
  eventually kubectl get --raw /readyz
  local common=(--kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false)
  start kube-scheduler "${common[@]}"
  start kube-controller-manager "${common[@]}" --root-ca-file "$dir/ca.pem" --flex-volume-plugin-dir "$dir/plugins"
}

start_containerd() {
  mkdir /run/cni-config
  cat >/run/cni-config/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
  cat >/run/containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/run/cni-config"}
END
  start containerd --config /run/containerd.toml
  eventually ctr version
  tar -C /usr/bin -ch catatonit | podman import --quiet --change 'ENTRYPOINT ["/catatonit", "-P"]' - localhost/pause:1 >/dev/null
  load_image localhost/pause:1
}

load_image() { podman save --quiet "$1" | ctr --namespace k8s.io images import - >/dev/null; }

start_kubelet() {
  cat >/run/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$MACHINE]
clusterDomain: cluster.local
failSwapOn: false
failCgroupV1: false
oomScoreAdj: $(</proc/self/oom_score_adj)
maxOpenFiles: $(ulimit -Hn)
volumePluginDir: /run/volume-plugins
evictionHard: {nodefs.available: 100Mi}
imageGCHighThresholdPercent: 100
syncFrequency: 10s # how soon a changed secret reaches a pod
END
  start kubelet --config /run/kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "$MACHINE" \
    --node-labels topology.kubernetes.io/zone=a
  start kube-proxy --kubeconfig "$KUBECONFIG" --conntrack-max-per-core 0 --oom-score-adj "$(</proc/self/oom_score_adj)"
  eventually kubectl wait node/machine --for condition=Ready
}

# Writes the records that the DNS of a cluster has: for each service, and for the ready endpoints of each headless service.
publish_names() {
  while sleep 2; do
    kubectl get services,endpointslices --all-namespaces -o json | jq -r '.items[] | .metadata as $m
      | "\($m.labels["kubernetes.io/service-name"] // $m.name).\($m.namespace).svc.cluster.local" as $name
      | (.spec.clusterIP // "None" | select(. != "None") | "\(.) \($name)"),
        (select($m.labels["service.kubernetes.io/headless"]) | .endpoints[]? | select(.conditions.ready)
          | "\(.addresses[0]) \($name) \(.hostname).\($name)")' >/run/names.new || continue
    mv /run/names.new /run/names
    kill -HUP "$1"
  done
}

start_dns() {
  start dnsmasq --keep-in-foreground --conf-file=/dev/null --log-facility=- --no-resolv --no-hosts --local=/#/ \
    --addn-hosts=/run/names
  start publish_names $!
  echo "search cluster.local" >>/etc/resolv.conf
}

# add_volumes NAME...: creates empty volumes. Like a new file system, each belongs to root and has a lost+found.
add_volumes() {
  for name; do
    install -d -m 700 "$WORK/volumes/$name/lost+found"
    kubectl create -f - >/dev/null <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $name}
spec:
  storageClassName: local
  capacity: {storage: 40Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $WORK/volumes/$name}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
  done
}

add_storage_class() {
  kubectl create -f - >/dev/null <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
allowVolumeExpansion: true
END
}

start_kubernetes() {
  start_containerd
  start_control_plane
  start_kubelet
  start_dns
  add_storage_class
}
