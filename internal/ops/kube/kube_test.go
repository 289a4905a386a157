package kube

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// fakeCluster is an API server with the StatefulSet "shop", and the admin addresses of its pods. test/kubernetes uses the real ones.
type fakeCluster struct {
	// pods has one word for each pod, from pod 1 on: "missing", or a revision ("old", "new") with an optional state ("-unready", "-crashed",
	// "-terminating").
	pods       []string
	unobserved bool           // the controller has not seen the newest StatefulSet
	refuse     map[string]int // status by the last element of a request's path
	nodes      adminapi.Nodes
	recovers   bool     // a deleted pod is at once replaced by a ready one
	actions    []string // evictions, deletions, patches and new secrets

	restoreFrom string // the value restore.from of the chart

	template podSpec         // of the StatefulSet
	state    adminapi.State  // of every node
	levels   adminapi.Levels // likewise
	secret   *secret.Ring    // likewise
}

func (f *fakeCluster) client(t *testing.T) *Client {
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("secret\n"), 0o600))
	file := filepath.Join(t.TempDir(), "cluster-secret")
	require.NoError(t, os.WriteFile(file, []byte(secret.New()), 0o600))
	ring, err := secret.Read(file)
	require.NoError(t, err)
	f.secret = ring
	return &Client{
		server: "https://api", namespace: "queues", tokenFile: token, http: &http.Client{Transport: f}, toPods: f,
		secret: ring,
	}
}

func (f *fakeCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := f.answer(r)
	data, err := json.Marshal(body)
	if fields, ok := body.(object); ok && status != http.StatusOK && r.URL.Host != "api" { // a node's error is a line of text
		data = fmt.Appendln(nil, fields["message"])
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(string(data)))}, err
}

func (f *fakeCluster) answer(r *http.Request) (int, any) {
	last := path.Base(r.URL.Path)
	if (r.Header.Get("Authorization") == "Bearer secret") != (r.URL.Host == "api") {
		return http.StatusUnauthorized, object{"message": "the token is for the API server, and only for it"}
	}
	signature, _ := adminapi.SignatureOf(r)
	if r.URL.Host != "api" && !signature.SignedBy(r, nil, f.secret.Key(adminapi.SecretUse)) {
		return http.StatusUnauthorized, object{"message": "the request is not signed with the cluster secret"}
	}
	if status := f.refuse[last]; status != 0 {
		return status, object{"message": "refused"}
	}
	switch {
	case r.Method == http.MethodPatch, last == "secrets":
		patch, _ := io.ReadAll(r.Body)
		f.actions = append(f.actions, string(patch))
	case r.Method != http.MethodGet:
		f.remove(r)
	case last == "shop":
		generation := map[bool]int{false: 1, true: 2}[f.unobserved]
		return http.StatusOK, object{
			"metadata": object{
				"name": "shop", "generation": generation,
				"annotations": object{restoreAnnotation: f.restoreFrom},
			},
			"spec": object{
				"replicas": len(f.pods), "template": object{"spec": f.template},
			},
			"status": object{"observedGeneration": 1, "updateRevision": "new"},
		}
	case last == "pods":
		return http.StatusOK, object{"items": f.items()}
	case r.URL.Path == adminapi.ListNodes.Path:
		return http.StatusOK, f.nodes
	case r.URL.Path == adminapi.GetState.Path:
		f.state.Node = 7
		return http.StatusOK, f.state
	case r.URL.Path == adminapi.GetLevels.Path:
		return http.StatusOK, f.levels
	case r.URL.Path != adminapi.CanStop.Path, r.URL.Query().Get("node") != "7", r.URL.Query().Has(adminapi.IgnoreFiles):
		return http.StatusBadRequest, nil
	}
	return http.StatusOK, nil
}

func (f *fakeCluster) remove(r *http.Request) {
	_, name, _ := strings.Cut(r.URL.Path, "/pods/shop-")
	action := map[string]string{http.MethodPost: "evict", http.MethodDelete: "delete"}[r.Method]
	if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), `"uid":"uid-`+name[:1]+`"}`) {
		action += " without precondition"
	}
	f.actions = append(f.actions, action+" "+name[:1])
	if f.recovers {
		f.pods[name[0]-'1'] = "new"
	}
}

func (f *fakeCluster) items() (items []object) {
	for i, word := range f.pods {
		if word == "missing" {
			continue
		}
		revision, state, _ := strings.Cut(word, "-")
		metadata := object{"name": fmt.Sprint("shop-", i+1), "uid": fmt.Sprint("uid-", i+1), "labels": object{"controller-revision-hash": revision}}
		ready, process := "True", "running"
		switch state {
		case "terminating":
			metadata["deletionTimestamp"] = "2000-01-01T00:00:00Z"
		case "unready":
			ready = "False"
		case "crashed":
			ready, process = "False", "waiting"
		}
		items = append(items, object{"metadata": metadata, "status": object{
			"podIP": "pod", "conditions": []object{{"type": "Ready", "status": ready}},
			"containerStatuses": []object{{"name": "cmq", "state": object{process: object{}}}},
		}})
	}
	return items
}

func TestRolloutStep(t *testing.T) {
	for name, row := range map[string]struct {
		pods             string
		refuse           map[string]int
		unobserved       bool
		action, progress string
	}{
		"all are ready":                      {pods: "old old old", action: "evict 3"},
		"the last is done":                   {pods: "old old new", action: "evict 2"},
		"the new pod is not ready":           {pods: "old old new-unready", progress: "not ready: shop-3"},
		"a pod is missing":                   {pods: "missing old old", progress: "not ready: shop-1"},
		"a pod is terminating":               {pods: "old-terminating old old", progress: "not ready: shop-1"},
		"the only unready pod goes first":    {pods: "old-unready old old", action: "delete 1"},
		"an unready pod is still needed":     {pods: "old-unready old old", refuse: map[string]int{"can-stop": 409}, progress: "waiting to restart shop-1"},
		"an unready pod does not answer":     {pods: "old-unready old old", refuse: map[string]int{"state": 502, "can-stop": 409}, action: "delete 1"},
		"a ready pod does not answer":        {pods: "old old old", refuse: map[string]int{"state": 502}, progress: "waiting to restart shop-3"},
		"the node is not a member":           {pods: "old old old-unready", refuse: map[string]int{"can-stop": 404}, action: "delete 3"},
		"two unready pods may still vote":    {pods: "old-unready old-unready old", progress: "not ready: shop-2, shop-1"},
		"a crashed pod can always be tried":  {pods: "old-crashed old-crashed old-unready", action: "delete 2"},
		"the new revision crashes":           {pods: "old old new-crashed", progress: "not ready: shop-3"},
		"the cluster needs the node":         {pods: "old old old", refuse: map[string]int{"can-stop": 409}, progress: "waiting to restart shop-3: refused"},
		"the disruption budget is used":      {pods: "old old old", refuse: map[string]int{"eviction": 429}, progress: "waiting to restart shop-3: refused"},
		"a single node restarts regardless":  {pods: "old", refuse: map[string]int{"can-stop": 409}, action: "evict 1"},
		"the update revision is out of date": {pods: "new new new", unobserved: true, progress: "waiting for the StatefulSet controller"},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fakeCluster{pods: strings.Fields(row.pods), refuse: row.refuse, unobserved: row.unobserved}
			progress, done, err := f.client(t).rolloutStep(t.Context(), "shop")
			require.NoError(t, err)
			require.False(t, done)
			require.Equal(t, row.action, strings.Join(f.actions, ", "))
			require.Contains(t, progress, row.progress)
		})
	}
}

func TestClusterBelowTheFloorIsRefusedBeforeAPodRestarts(t *testing.T) {
	const floor = api.FloorLevel
	for name, row := range map[string]struct {
		pods    string
		level   api.ClusterLevel
		program api.ProgramLevel
		refuse  map[string]int
		refused bool
	}{
		"an older release":            {"old old old", floor - 1, floor - 1, nil, true},
		"a single node":               {"old", floor - 1, floor - 1, nil, true},
		"the floor is not finalized":  {"old old old", floor - 1, floor, nil, true},
		"the floor is finalized":      {"old old old", floor, floor, nil, false},
		"this program has not raised": {"old old old", floor - 1, api.NewestLevel, nil, false},
		"all nodes are stopped":       {"old-crashed old-crashed old-crashed", floor - 1, floor - 1, nil, false},
		"the cluster does not answer": {"old old old", floor - 1, floor - 1, map[string]int{path.Base(adminapi.GetLevels.Path): 503}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fakeCluster{pods: strings.Fields(row.pods), refuse: row.refuse}
			f.levels = adminapi.Levels{Level: row.level, Nodes: []adminapi.NodeLevel{{Node: 7, Reachable: true, Level: row.program}}}
			err := f.client(t).CheckLevel(t.Context(), "shop")
			if !row.refused {
				require.NoError(t, err)
				_, _, err = f.client(t).rolloutStep(t.Context(), "shop")
				require.NoError(t, err)
				require.Len(t, f.actions, 1)
				return
			}
			require.Regexp(t, "run release 0.9.0 on all nodes first.*--finalize.*kubectl delete statefulset shop", err)
			require.Equal(t, err, f.client(t).Rollout(t.Context(), "shop", io.Discard))
			require.Empty(t, f.actions)
		})
	}
}

func TestRolloutEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeCluster{pods: []string{"old-crashed", "old", "old"}, recovers: true}
		require.NoError(t, f.client(t).Rollout(t.Context(), "shop", io.Discard))
		require.Equal(t, []string{"delete 1", "evict 3", "evict 2"}, f.actions)

		f = &fakeCluster{pods: []string{"old"}, refuse: map[string]int{"eviction": http.StatusForbidden}}
		require.ErrorContains(t, f.client(t).Rollout(t.Context(), "shop", io.Discard), "status 403")
		f.refuse = map[string]int{"shop": http.StatusNotFound}
		require.ErrorContains(t, f.client(t).Rollout(t.Context(), "shop", io.Discard), "status 404", "the release was uninstalled")
	})
}

func TestCheckScale(t *testing.T) {
	three := []adminapi.Member{{Node: 1}, {Node: 2}, {Node: 3}}
	with := func(m adminapi.Member) adminapi.Nodes { return adminapi.Nodes{Next: 5, Nodes: append(three, m)} }
	drained := adminapi.Member{Node: 4, Draining: true}
	for name, row := range map[string]struct {
		fakeCluster
		pods    int
		ids     []api.NodeID
		problem string
	}{
		"first installation":        {fakeCluster{refuse: map[string]int{"shop": 404}}, 0, []api.NodeID{1, 2, 3}, ""},
		"same size, cluster down":   {fakeCluster{refuse: map[string]int{"nodes": 503}}, 3, []api.NodeID{1, 2, 3}, ""},
		"growing, cluster down":     {fakeCluster{refuse: map[string]int{"nodes": 503}}, 1, []api.NodeID{1, 2, 3}, ""},
		"shrinking, cluster down":   {fakeCluster{refuse: map[string]int{"nodes": 503}}, 4, []api.NodeID{1, 2, 3}, "cannot check"},
		"shrinking without a drain": {fakeCluster{nodes: with(adminapi.Member{Node: 4})}, 4, []api.NodeID{1, 2, 3}, "cmq node drain 4"},
		"shrinking during a drain": {
			fakeCluster{nodes: with(adminapi.Member{Node: 4, Draining: true, Sets: []api.SetID{1}})}, 4, []api.NodeID{1, 2, 3}, "still has replicas",
		},
		"shrinking after a drain":     {fakeCluster{nodes: with(drained)}, 4, []api.NodeID{1, 2, 3}, ""},
		"growing with a drained node": {fakeCluster{nodes: with(drained)}, 3, []api.NodeID{1, 2, 3, 4, 5}, ""},
		"growing with removed ids": {
			fakeCluster{nodes: adminapi.Nodes{Next: 6, Nodes: three}}, 3, []api.NodeID{1, 2, 3, 4, 5, 6}, "--set nodeIds.4=7,nodeIds.5=8",
		},
		"growing with new ids": {fakeCluster{nodes: adminapi.Nodes{Next: 6, Nodes: three}}, 3, []api.NodeID{1, 2, 3, 7, 8, 6}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			row.fakeCluster.pods = strings.Fields(strings.Repeat("new ", row.pods))
			err := row.client(t).CheckScale(t.Context(), "shop", row.ids)
			if row.problem == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, row.problem)
		})
	}
}

func TestBudgetOfTwoPodsNeedsFiveReplicas(t *testing.T) {
	for _, row := range []struct{ factor, holders int }{{3, 3}, {5, 3}, {3, 5}, {5, 5}} {
		c := fakeCluster{pods: []string{"new"}, nodes: adminapi.Nodes{Replicas: row.factor}}
		for range row.holders {
			c.nodes.Nodes = append(c.nodes.Nodes, adminapi.Member{Sets: []api.SetID{0, 1}})
		}
		err := c.client(t).CheckReplicas(t.Context(), "shop", 5)
		require.Equal(t, row.factor == 5 && row.holders == 5, err == nil, "%v: %v", row, err)
	}
}
