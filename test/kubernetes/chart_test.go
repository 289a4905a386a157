//go:build kubernetes

package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

const (
	chart         = "../../packaging/helm/cmq"
	releasedChart = "testdata/cmq-0.9.0.tgz"
)

// release is the release "cmq" of the chart. Its pods are cmq-1, cmq-2 and so on.
type release struct {
	*kubelet
	zones map[string]string // by machine
}

// TestLifeOfARelease follows one release through upgrades and changes of its size. A message that is sent at the start must survive them.
func TestLifeOfARelease(t *testing.T) {
	r := &release{kubelet: startKubelet(startControlPlane(t)), zones: map[string]string{}}
	t.Cleanup(func() {
		if t.Failed() {
			nodes := r.log("cmq-[0-9]")
			t.Logf("logs of the jobs:\n%s\nend of the logs of the nodes:\n%s", r.log("cmq-[a-z]"), nodes[max(0, len(nodes)-1500):])
		}
	})
	r.addMachines("a", "b", "c")
	require.NoError(t, r.deploy(releasedChart, "podAnnotations.step=released"))
	r.waitForNodes(3)
	r.cmq("queue", "create", "orders")
	r.cmq("send", "orders", "first message")

	for _, step := range []struct {
		name string
		run  func()
	}{
		{"the strategy RollingUpdate stops a second pod", r.rollingUpdateStopsASecondPod},
		{"an upgrade waits for a pod that is down", r.upgradeWaitsForAPodThatIsDown},
		{"a rollback to the released chart restarts the pods", r.rollbackToTheReleasedChart},
		{"a wrong setting restarts no pod", r.wrongSettingRestartsNoPod},
		{"a rollback repairs a broken upgrade", r.rollbackRepairsABrokenUpgrade},
		{"pods do not share a machine", r.growToFive},
		{"only drained nodes are stopped", r.shrinkToThree},
		{"the cluster grows again", r.growAgain},
	} {
		t.Log(step.name)
		step.run()
	}
	require.Contains(t, r.cmq("receive", "orders", "--delete"), "first message")
}

// This step shows that the test can see the fault that the rollout job prevents.
func (r *release) rollingUpdateStopsASecondPod() {
	patch := func(spec string) {
		path := "/apis/apps/v1" + strings.TrimPrefix(namespacePath, "/api/v1") + "/statefulsets/cmq"
		require.NoError(r.t, r.request(http.MethodPatch, path, json.RawMessage(`{"spec": `+spec+`}`), nil))
	}
	r.loseMachineOfPod1()
	patch(`{"updateStrategy": {"type": "RollingUpdate"}, "template": {"metadata": {"annotations": {"step": "rolling"}}}}`)
	r.eventually("a second pod is stopped", func() error {
		return unless(slices.Contains(r.takeOverlaps(), "cmq-3 was stopped while cmq-1 was down"), "no overlap yet")
	})
	require.NoError(r.t, r.request(http.MethodDelete, namespacePath+"/pods/cmq-1", nil, nil))
	r.setUnreachable("")
	r.eventually("the rollout ends", func() error { return r.allReady(3, "rolling") })
	patch(`{"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}, "template": {"metadata": {"annotations": {"step": null}}}}`)
	require.NoError(r.t, r.deploy(releasedChart, "podAnnotations.step=released"))
	r.takeOverlaps()
}

func (r *release) upgradeWaitsForAPodThatIsDown() {
	r.loseMachineOfPod1()
	done := make(chan error, 1)
	go func() { done <- r.deploy(chart, "podAnnotations.step=upgraded", "env.CMQ_CLUSTER_SPREAD=false") }()
	r.eventually("the rollout waits", func() error {
		select {
		case err := <-done:
			require.Fail(r.t, "the upgrade ended while a pod was down", "%v", err)
		default:
		}
		return unless(strings.Contains(r.log("cmq-rollout"), "waiting for pods that are not ready: cmq-1"), "it does not wait yet")
	})
	r.cmq("queue", "create", "during-the-upgrade")
	r.setUnreachable("")
	require.NoError(r.t, <-done)
	require.NoError(r.t, r.allReady(3, "upgraded"))
	require.Empty(r.t, r.takeOverlaps())
}

func (r *release) rollbackToTheReleasedChart() {
	require.NoError(r.t, r.helm("rollback", "cmq"))
	r.eventually("the rollout ends", func() error { return r.allReady(3, "released") })
	require.NoError(r.t, r.deploy(chart, "podAnnotations.step=upgraded"))
	require.Empty(r.t, r.takeOverlaps())
}

func (r *release) wrongSettingRestartsNoPod() {
	require.Error(r.t, r.deploy(chart, "env.CMQ_LOG_LEVEL=wrong"))
	require.Equal(r.t, 1, strings.Count(r.log("cmq-rollout"), `log.level is "wrong"`), "the job must fail at once")
	require.NoError(r.t, r.allReady(3, "upgraded"))
	require.NoError(r.t, r.helm("rollback", "cmq"))
}

// The job's check has no data directory, so it accepts the name of another cluster.
func (r *release) rollbackRepairsABrokenUpgrade() {
	done := make(chan error, 1)
	go func() { done <- r.deploy(chart, "env.CMQ_CLUSTER_NAME=other") }()
	r.eventually("the first new pod fails", func() error {
		return unless(strings.Contains(r.log("cmq-3"), `of cluster "other"`), "it has not failed yet")
	})
	require.NoError(r.t, r.helm("rollback", "cmq"))
	<-done // Helm may call this upgrade failed or done: the rollback has replaced its job
	require.NoError(r.t, r.allReady(3, "upgraded"))
	require.Empty(r.t, r.takeOverlaps())
}

func (r *release) growToFive() {
	done := make(chan error, 1)
	go func() { done <- r.deploy(chart, "nodes=5") }()
	r.eventually("the scheduler finds no machine", func() error {
		refused := func(c condition) bool { return strings.Contains(c.Message, "anti-affinity") }
		return unless(slices.ContainsFunc(r.pods(), func(p *pod) bool { return slices.ContainsFunc(p.Status.Conditions, refused) }), "no pod is refused")
	})
	r.addMachines("a", "b")
	require.NoError(r.t, <-done)
	require.Empty(r.t, r.takeOverlaps())
	r.checkPlacement(1, 2, 3, 4, 5)
}

func (r *release) shrinkToThree() {
	require.Error(r.t, r.deploy(chart, "nodes=3"))
	require.Contains(r.t, r.log("cmq-prepare"), "first run: cmq node drain 5")
	require.NoError(r.t, r.allReady(5, ""))

	r.cmq("node", "drain", "4")
	r.cmq("node", "drain", "5")
	r.cmq("node", "status", "--wait")
	r.cmq("node", "remove", "4")
	require.NoError(r.t, r.deploy(chart, "nodes=3"))
	r.waitForNodes(3)
	require.NoError(r.t, r.request(http.MethodDelete, namespacePath+"/persistentvolumeclaims/data-cmq-4", nil, nil))
	r.takeOverlaps() // the two drained pods were stopped together
}

// Node 4 was removed, so its pod needs a new id. Node 5 was only drained, and comes back with its volume.
func (r *release) growAgain() {
	require.Error(r.t, r.deploy(chart, "nodes=5"))
	require.Contains(r.t, r.log("cmq-prepare"), "--set nodeIds.4=6")
	require.NoError(r.t, r.deploy(chart, "nodes=5", "nodeIds.4=6"))
	require.Empty(r.t, r.takeOverlaps())
	r.cmq("node", "keep", "5")
	r.checkPlacement(1, 2, 3, 6, 5)
}

// checkPlacement checks, for the pods with these node ids, that each has its own machine, its machine's zone and some replicas, and that the
// replicas of each set are in three zones.
func (r *release) checkPlacement(ids ...int) {
	zoneOfNode, machines := map[int]string{}, map[string]bool{}
	for _, p := range r.pods() {
		if p.number() != "" {
			zoneOfNode[ids[p.number()[0]-'1']], machines[p.Spec.NodeName] = r.zones[p.Spec.NodeName], true
		}
	}
	require.Len(r.t, machines, len(ids))
	r.eventually("the replicas are spread", func() error {
		r.cmq("node", "status", "--wait", "--copies", "3")
		var members []adminapi.Member
		require.NoError(r.t, json.Unmarshal([]byte(r.cmq("node", "list", "-o", "json")), &members))
		require.Len(r.t, members, len(ids))
		zonesOfSet := map[int][]string{}
		for _, m := range members {
			if m.Zone != zoneOfNode[int(m.Node)] || len(m.Sets) == 0 {
				return fmt.Errorf("node %d has zone %q and the sets %v; its machine is in zone %q", m.Node, m.Zone, m.Sets, zoneOfNode[int(m.Node)])
			}
			for _, set := range m.Sets {
				zonesOfSet[int(set)] = append(zonesOfSet[int(set)], m.Zone)
			}
		}
		for set, zones := range zonesOfSet {
			if len(slices.Compact(slices.Sorted(slices.Values(zones)))) < min(3, len(zones)) {
				return fmt.Errorf("set %d has its replicas in the zones %v", set, zones)
			}
		}
		return nil
	})
}

func (r *release) addMachines(zones ...string) {
	for _, zone := range zones {
		name := fmt.Sprint("machine-", len(r.zones)+1)
		r.zones[name] = zone
		r.addMachine(name, zone)
	}
}

func (r *release) loseMachineOfPod1() {
	r.setUnreachable("cmq-1")
	r.eventually("pod 1 is down", func() error { return unless(r.allReady(3, "") != nil, "all pods are ready") })
}

// deploy installs or upgrades the release. Values of earlier calls are not kept.
func (r *release) deploy(chart string, values ...string) error {
	values = append(values, "env.CMQ_STORAGE_SEGMENT_BYTES=1MiB", "tls.required=false")
	return r.helm("upgrade", "--install", "cmq", chart, "--set", strings.Join(values, ","))
}

// allReady checks that there are n pods, that they are ready, and that they have the annotation step if it is not empty.
func (r *release) allReady(n int, step string) error {
	pods := slices.DeleteFunc(r.pods(), func(p *pod) bool { return p.number() == "" })
	for _, p := range pods {
		if !p.ready() || step != "" && p.Metadata.Annotations["step"] != step {
			return fmt.Errorf("%s is not ready or is outdated: %+v %v", p.Metadata.Name, p.Status, p.Metadata.Annotations)
		}
	}
	return unless(len(pods) == n, fmt.Sprintf("there are %d pods", len(pods)))
}

func (r *release) waitForNodes(n int) {
	r.eventually("all pods are ready", func() error { return r.allReady(n, "") })
}

// cmq runs a command against pod 2, and returns its standard output.
func (r *release) cmq(args ...string) string {
	secret, host := r.secret("cmq"), "http://"+r.network+"2"
	var stderr strings.Builder
	cmd := exec.CommandContext(r.t.Context(), r.binary, args...)
	cmd.Stderr, cmd.Env = &stderr, []string{
		"CMQ_ENDPOINT=" + host + ":7670", "CMQ_ADMIN=" + host + ":7673",
		"CMQ_SECRET_ID=" + string(secret["secret-id"]), "CMQ_SECRET_KEY=" + string(secret["secret-key"]),
	}
	out, err := cmd.Output()
	require.NoError(r.t, err, "cmq %v: %s", args, &stderr)
	return string(out)
}

func unless(ok bool, problem string) error {
	if ok {
		return nil
	}
	return fmt.Errorf("%s", problem)
}
