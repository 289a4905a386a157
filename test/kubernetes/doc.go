// Package kubernetes runs the Helm chart against the real control plane of Kubernetes: etcd, the API server, the controller manager and the
// scheduler, all on loopback. Run it on Linux with: make soak NAME=kubernetes.
//
// There is no container runtime. A small replacement for the kubelet runs the containers of each pod as cmq processes on their own loopback
// address, and reports their readiness. So the chart's hooks, permissions, scheduling rules and settings are tested, but not the image, DNS,
// the network policy, or the probes' timing.
//
// The test begins with the chart of release 0.9.0, which was packed by
//
//	git archive -9 --prefix=cmq/ -o test/kubernetes/testdata/cmq-0.9.0.tgz cdcb21c7f:packaging/helm/cmq
//
// The chart of 0.5.0 (ef7cfe49) was packed likewise, for test/containers.
package kubernetes
