//go:build kubernetes

package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/ops/kube"
	"github.com/opencmq/cmq/test/support/cluster"
)

// pod has the fields of a pod that the kubelet reads.
type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		Labels, Annotations          map[string]string
	}
	Spec struct {
		NodeName, ServiceAccountName string
		InitContainers, Containers   []container
		Volumes                      []volume
	}
	Status struct {
		Phase      string
		Conditions []condition
	}
}

type condition struct{ Type, Status, Message string }

type container struct {
	Name string
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Name, Key string }
		}
	}
	VolumeMounts []struct{ Name, MountPath string }
}

type volume struct {
	Name                  string
	PersistentVolumeClaim struct{ ClaimName string }
	Secret                struct{ SecretName string }
	Projected             *struct{}
}

// number returns the pod's index in the StatefulSet. It is empty for the pod of a job.
func (p *pod) number() string { return p.Metadata.Labels["apps.kubernetes.io/pod-index"] }

func (p *pod) ready() bool {
	return p.Metadata.DeletionTimestamp == "" && slices.Contains(p.Status.Conditions, condition{Type: "Ready", Status: "True"})
}

// kubelet runs the pods of all machines.
type kubelet struct {
	*controlPlane
	binary  string
	network string // the first three bytes of the pods' loopback addresses

	mu          sync.Mutex
	unreachable string   // a pod whose machine does not answer: its process is dead, and its deletion does not complete
	overlaps    []string // deletions of a ready pod that began while another pod was down
}

// probeTolerance is the least time for which the chart's readiness probe must fail before a pod is not ready: two probes, 5 s apart.
const probeTolerance = 5 * time.Second

// worker is the kubelet's state of one pod.
type worker struct {
	stop     context.CancelFunc // sends SIGTERM
	done     chan struct{}
	err      error // valid when done is closed
	reported string
	served   time.Time // when /readyz last answered 200
	deleting bool
}

func startKubelet(c *controlPlane) *kubelet {
	k := &kubelet{controlPlane: c, network: fmt.Sprintf("127.%d.%d.", 128+rand.IntN(127), rand.IntN(256))}
	var err error
	k.binary, err = cluster.Build(c.dir)
	require.NoError(c.t, err)
	var running sync.WaitGroup
	c.t.Cleanup(running.Wait)
	running.Go(func() {
		workers := map[string]*worker{}
		for c.t.Context().Err() == nil {
			k.sync(workers, &running)
			cluster.Elapse(300 * time.Millisecond)
		}
	})
	return k
}

func (k *kubelet) pods() []*pod {
	var list struct{ Items []*pod }
	_ = k.request(http.MethodGet, namespacePath+"/pods", nil, &list) // callers poll
	return list.Items
}

func (k *kubelet) setUnreachable(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unreachable = name
}

// takeOverlaps returns the overlaps since its last call.
func (k *kubelet) takeOverlaps() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	overlaps := k.overlaps
	k.overlaps = nil
	return overlaps
}

// sync starts and stops processes, and reports their state. A request that fails is repeated by the next call.
func (k *kubelet) sync(workers map[string]*worker, running *sync.WaitGroup) {
	k.mu.Lock()
	defer k.mu.Unlock()
	pods := k.pods()
	for _, p := range pods {
		w, path := workers[p.Metadata.UID], namespacePath+"/pods/"+p.Metadata.Name
		if p.Spec.NodeName == "" {
			continue
		}
		if w == nil {
			ctx, stop := context.WithCancel(k.t.Context())
			w = &worker{stop: stop, done: make(chan struct{})}
			workers[p.Metadata.UID] = w
			running.Go(func() {
				defer close(w.done)
				w.err = k.run(ctx, p)
			})
		}
		if p.Metadata.DeletionTimestamp != "" && !w.deleting {
			w.deleting = true
			k.noteOverlaps(p, w, pods)
		}
		if w.deleting || p.Metadata.Name == k.unreachable {
			w.stop()
		}
		if w.deleting && w.ended() && p.Metadata.Name != k.unreachable {
			_ = k.request(http.MethodDelete, path, object{"gracePeriodSeconds": 0, "preconditions": object{"uid": p.Metadata.UID}}, nil)
			continue
		}
		status := k.status(p, w)
		patch := object{"metadata": object{"uid": p.Metadata.UID}, "status": status}
		if text := fmt.Sprint(status); text != w.reported && k.request(http.MethodPatch, path+"/status", patch, nil) == nil {
			w.reported = text
		}
	}
}

func (k *kubelet) noteOverlaps(deleted *pod, w *worker, pods []*pod) {
	for _, other := range pods {
		if deleted.number() != "" && !w.ended() && other != deleted && other.number() != "" && !other.ready() {
			k.overlaps = append(k.overlaps, deleted.Metadata.Name+" was stopped while "+other.Metadata.Name+" was down")
		}
	}
}

func (w *worker) ended() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

// initError is the failure of an init container.
type initError struct {
	*exec.ExitError
	container string
}

// failedStatus includes the exit code of an init container, which the failure policy of a job reads.
func failedStatus(err error) object {
	status := object{"phase": "Failed"}
	if failed, ok := errors.AsType[initError](err); ok {
		state := object{"terminated": object{"exitCode": failed.ExitCode()}}
		status["initContainerStatuses"] = []object{{"name": failed.container, "state": state}}
	}
	return status
}

func (k *kubelet) status(p *pod, w *worker) object {
	if p.number() == "" && w.ended() && w.err != nil {
		return failedStatus(w.err)
	}
	if p.number() == "" && w.ended() {
		return object{"phase": "Succeeded"}
	}
	if p.number() == "" {
		return object{"phase": "Running"}
	}
	ip, ready := k.network+p.number(), "False"
	if _, err := cluster.Get("http://" + ip + ":7673/readyz"); err == nil {
		w.served = time.Now()
	}
	if time.Since(w.served) < probeTolerance && !w.ended() {
		ready = "True"
	}
	return object{
		"phase": "Running", "podIP": ip, "conditions": []object{{"type": "Ready", "status": ready}},
		"containerStatuses": []object{{"name": "cmq", "state": object{"running": object{}}}},
	}
}

// log returns the output of all containers whose pod's name begins with prefix.
func (k *kubelet) log(prefix string) string {
	var all []byte
	names, _ := filepath.Glob(filepath.Join(k.dir, prefix+"*.log")) // the pattern is valid
	for _, name := range names {
		text, _ := os.ReadFile(name) // callers poll
		all = append(all, text...)
	}
	return string(all)
}

// run runs the containers of a pod, one after the other.
func (k *kubelet) run(ctx context.Context, p *pod) error {
	log, err := os.OpenFile(filepath.Join(k.dir, p.Metadata.Name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	for i, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		cmd, err := k.command(ctx, p, c)
		if err == nil {
			cmd.Stdout, cmd.Stderr = log, log
			err = cmd.Run()
		}
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && i < len(p.Spec.InitContainers) {
			err = initError{exit, c.Name}
		}
		if err != nil {
			fmt.Fprintln(log, "kubelet:", err)
			return err
		}
	}
	return nil
}

var podDNSName = regexp.MustCompile(`[a-z-]+-(\d+)\.[a-z-]+-nodes\.default\.svc`)

// command translates a container into a process: mount paths become directories of the test, and names of pods become loopback addresses.
func (k *kubelet) command(ctx context.Context, p *pod, c container) (*exec.Cmd, error) {
	var replacements []string
	args := slices.Clone(c.Args)
	for _, m := range c.VolumeMounts {
		dir, err := k.mount(p, p.Spec.Volumes[slices.IndexFunc(p.Spec.Volumes, func(v volume) bool { return v.Name == m.Name })])
		if err != nil {
			return nil, err
		}
		replacements = append(replacements, m.MountPath, dir)
		if m.MountPath == kube.ServiceAccountDir && args[0] == "kubernetes" {
			args = append(args, "--service-account-dir="+dir)
		}
	}
	translate := func(text string) string {
		if strings.HasPrefix(text, ":") {
			return k.network + cmp.Or(p.number(), "1") + text // a job only checks the first pod's addresses
		}
		return podDNSName.ReplaceAllString(strings.NewReplacer(replacements...).Replace(text), k.network+"$1")
	}
	fields := map[string]string{"metadata.name": p.Metadata.Name, "spec.nodeName": p.Spec.NodeName}
	for name, value := range p.Metadata.Labels {
		fields["metadata.labels['"+name+"']"] = value
	}
	host, port, _ := net.SplitHostPort(k.address)
	env := []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port}
	for _, e := range c.Env {
		value := translate(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		if ref := e.ValueFrom.SecretKeyRef; ref.Name != "" {
			value = string(k.secret(ref.Name)[ref.Key])
		}
		env, replacements = append(env, e.Name+"="+value), append(replacements, "$("+e.Name+")", value)
	}
	for i := range c.Args {
		args[i] = translate(args[i])
	}
	cmd := exec.CommandContext(ctx, k.binary, args...)
	cmd.Env, cmd.WaitDelay = env, time.Minute
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd, nil
}

func (k *kubelet) secret(name string) map[string][]byte {
	var secret struct{ Data map[string][]byte }
	_ = k.request(http.MethodGet, namespacePath+"/secrets/"+name, nil, &secret) // without the data, the node refuses to start
	return secret.Data
}

// mount returns the directory of a volume. The directory of a claim outlives the pod, but not the claim.
func (k *kubelet) mount(p *pod, v volume) (string, error) {
	owner, files := p.Metadata.UID, map[string][]byte{}
	switch {
	case v.PersistentVolumeClaim.ClaimName != "":
		var claim struct{ Metadata struct{ UID string } }
		if err := k.request(http.MethodGet, namespacePath+"/persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName, nil, &claim); err != nil {
			return "", err
		}
		owner = claim.Metadata.UID
	case v.Secret.SecretName != "":
		maps.Copy(files, k.secret(v.Secret.SecretName))
	case v.Projected != nil:
		var token struct{ Status struct{ Token string } }
		if err := k.request(http.MethodPost, namespacePath+"/serviceaccounts/"+p.Spec.ServiceAccountName+"/token", object{}, &token); err != nil {
			return "", err
		}
		files = map[string][]byte{"token": []byte(token.Status.Token), "ca.crt": k.ca, "namespace": []byte("default")}
	}
	dir := filepath.Join(k.dir, owner, v.Name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	for name, data := range files {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			return "", err
		}
	}
	return dir, nil
}
