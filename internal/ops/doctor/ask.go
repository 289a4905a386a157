package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// requestTimeout is the timeout of one request. It is longer than the time that a node waits for its loops.
const requestTimeout = 10 * time.Second

// nodeStatus holds the health checks and the state that a node has reported.
type nodeStatus struct {
	client      *adminapi.Client
	live, ready Health
	state       adminapi.State
}

// survey holds the answers of the nodes, and all findings about them. Doctor, cmq cluster status and the console show
// the same survey in different forms.
type survey struct {
	first  *nodeStatus // the node that was asked directly
	others []otherNode

	clusterWide []Finding // what only a comparison of the nodes shows
	notices     []Finding
}

// gather asks the node of client, and through it the other nodes for which include returns true. unmetEncryption is the
// level at which it reports queues that ask for encryption in vain. endpoints are those of the user, if known.
func gather(
	ctx context.Context, client *adminapi.Client, include func(api.NodeID) bool, unmetEncryption Level,
	endpoints []string,
) (*survey, error) {
	first, err := ask(ctx, client, url.Values{adminapi.CompareSettings: {""}})
	if err != nil {
		return nil, err
	}
	others, answered := first.others(ctx, include)
	warnings, notices := JudgeSettings(first.state.Settings, unmetEncryption)
	nameWarnings, nameNotices := judgeNames(answered, endpoints)
	clusterWide := slices.Concat(judgeFloor(answered), compare(answered), warnings, nameWarnings)
	return &survey{first, others, clusterWide, slices.Concat(unprotected(answered), notices, nameNotices)}, nil
}

// gatherAt calls gather for an admin address that a user has given.
func gatherAt(
	ctx context.Context, admin *adminapi.Client, all bool, unmetEncryption Level, endpoints []string,
) (*survey, error) {
	client := &adminapi.Client{URL: admin.URL, Transport: admin.Transport, Timeout: requestTimeout}
	client.Credentials = admin.Credentials
	return gather(ctx, client, func(api.NodeID) bool { return all }, unmetEncryption, endpoints)
}

// Running checks the node at an admin address. If all is set, it also checks every other node that this node
// knows. The first report is about the node at the address; Running fails if that node does not answer.
// endpoints are the addresses for clients that the user has configured, and now is this machine's time.
func Running(
	ctx context.Context, admin *adminapi.Client, all bool, endpoints []string, now time.Time,
) ([]Report, error) {
	found, err := gatherAt(ctx, admin, all, Warning, endpoints)
	if report, ok := judgeHandshake(admin.URL, err, now); ok {
		return []Report{report}, nil
	}
	if err != nil {
		return nil, err
	}
	reports := []Report{found.first.report()}
	for _, o := range found.others {
		reports = append(reports, o.report)
	}
	reports[0].add(found.clusterWide...)
	reports[0].add(judgeBlockedDeliveries(found.first.state.Firing)...)
	if s := found.first.state.Settings; s != nil && found.first.state.Waits == "" {
		checked := "the settings that must agree between nodes and sites"
		if len(s.Unchecked) > 0 {
			checked += ", except those of " + strings.Join(s.Unchecked, ", ")
		}
		reports[0].Checked = append(reports[0].Checked, checked)
	}
	reports[0].Unprotected = found.notices
	for i := range reports {
		reports[i].finish()
	}
	return reports, nil
}

// ClusterView is the state of a cluster as seen through one of its nodes.
type ClusterView struct {
	AskedNode string // the node that was asked
	Cluster   string
	Nodes     []NodeAnswer // all nodes, in ascending order of id
	Findings  []Finding    // about the cluster and all its nodes, the worst first

	Unprotected []Finding // see unprotected
}

// NodeAnswer holds the state that one node has reported, or the reason why it did not answer.
type NodeAnswer struct {
	Node  api.NodeID
	Ready *Health         // nil if the node did not answer
	State *adminapi.State // nil if the node did not answer
	Error string

	Findings []Finding // about this node alone
}

// Cluster collects the state of the node at an admin address and, through that node, of all other nodes. It fails if the node does
// not belong to a cluster yet.
func Cluster(ctx context.Context, admin *adminapi.Client) (*ClusterView, error) {
	// Scripts wait for cmq cluster status to succeed, and a client must not be able to prevent that by setting an attribute.
	found, err := gatherAt(ctx, admin, true, Notice, nil)
	if err != nil {
		return nil, err
	}
	if s := &found.first.state; s.Waits != "" {
		return nil, fmt.Errorf("node %d has not joined a cluster yet: %s", s.Node, s.Waits)
	}
	return found.view(), nil
}

// Responding returns what cmq doctor --all finds, but does not wait for the nodes for which responds returns false.
func Responding(ctx context.Context, client *adminapi.Client, responds func(api.NodeID) bool) (*ClusterView, error) {
	found, err := gather(ctx, client, responds, Warning, nil)
	if err != nil {
		return nil, err
	}
	return found.view(), nil
}

// Node returns the answer of a node. It has no state if the node was not asked.
func (l *ClusterView) Node(id api.NodeID) NodeAnswer {
	if i := slices.IndexFunc(l.Nodes, func(a NodeAnswer) bool { return a.Node == id }); i >= 0 {
		return l.Nodes[i]
	}
	return NodeAnswer{Node: id}
}

// LastBackup returns the newest backup that a node knows, or nil.
func (l *ClusterView) LastBackup() (last *adminapi.LastBackup) {
	var began time.Time
	for _, n := range l.Nodes {
		if n.State != nil && n.State.LastBackup.Began.After(began) {
			last, began = &n.State.LastBackup, n.State.LastBackup.Began
		}
	}
	return last
}

func (s *survey) view() *ClusterView {
	l := &ClusterView{AskedNode: s.first.describe(), Cluster: s.first.state.Cluster, Unprotected: s.notices}
	var sum Report
	for _, o := range append([]otherNode{{s.first.state.Node, s.first.report(), s.first}}, s.others...) {
		a := NodeAnswer{Node: o.id, Error: strings.Join(o.report.Unchecked, "; "), Findings: o.report.Findings}
		if o.status != nil {
			a.Ready, a.State = &o.status.ready, &o.status.state
		}
		l.Nodes = append(l.Nodes, a)
		sum.add(a.Findings...)
	}
	sum.add(s.clusterWide...)
	sum.finish()
	l.Findings = mergeFindings(sum.Findings)
	slices.SortFunc(l.Nodes, func(a, b NodeAnswer) int { return cmp.Compare(a.Node, b.Node) })
	return l
}

// otherNode is another node of the cluster. If it cannot be asked, it is listed as unchecked, which is not a finding.
type otherNode struct {
	id     api.NodeID
	report Report
	status *nodeStatus // nil if the node did not answer
}

// others concurrently asks the included nodes. Their answers also complete the state of this node, which is the first
// of answered.
func (a *nodeStatus) others(ctx context.Context, include func(api.NodeID) bool) (list []otherNode, answered []*nodeStatus) {
	for _, o := range a.state.Nodes {
		if o.ID != a.state.Node && include(o.ID) {
			list = append(list, otherNode{id: o.ID, report: Report{Subject: fmt.Sprintf("node %d", o.ID)}})
		}
	}
	var wg sync.WaitGroup
	for i := range list {
		wg.Go(func() {
			o := &list[i]
			answer, err := a.askOther(ctx, o.id)
			if err != nil {
				o.report.Unchecked = []string{err.Error()}
				return
			}
			o.status = answer
		})
	}
	wg.Wait()
	answered = []*nodeStatus{a}
	for _, o := range list {
		if o.status != nil {
			answered = append(answered, o.status)
		}
	}
	shareKnowledge(answered)
	for i, o := range list {
		if o.status != nil {
			list[i].report = o.status.report()
		}
	}
	return list, answered
}

// askOther asks another node through this node's relay.
func (a *nodeStatus) askOther(ctx context.Context, id api.NodeID) (*nodeStatus, error) {
	o, err := ask(ctx, a.client.Via(id), nil)
	if response, isResponse := errors.AsType[*adminapi.Error](err); isResponse {
		return nil, errors.New(strings.TrimPrefix(response.Message, fmt.Sprintf("node %d ", id)))
	}
	return o, err
}

func (a *nodeStatus) describe() string {
	return fmt.Sprintf("node %d of cluster %q", a.state.Node, a.state.Cluster)
}

func (a *nodeStatus) report() Report {
	r := Report{Subject: a.describe() + " at " + a.client.URL}
	r.add(Judge(a.live, a.ready, &a.state)...)
	r.Checked = []string{
		fmt.Sprintf("/livez (%d checks)", a.live.Passing+len(a.live.Failing)), fmt.Sprintf("/readyz (%d checks)", a.ready.Passing+len(a.ready.Failing)),
		fmt.Sprintf("process: version %s, up since %s, %d of %d file descriptors in use, %s of memory in use", a.state.Version, a.state.Started.UTC().Format(time.RFC3339), a.state.Process.Descriptors, a.state.Process.Limit, adminapi.Size(a.state.Process.Memory)),
		fmt.Sprintf("disk: %s of %s are free", adminapi.Size(a.state.Disk.Free), adminapi.Size(a.state.Disk.Total)),
	}
	var sets []string
	for i := range a.state.Sets {
		sets = append(sets, fmt.Sprint(a.state.Sets[i].Set))
	}
	if len(sets) > 0 {
		r.Checked = append(r.Checked, "leader, repairs, damaged files, disk, clocks and replicas of the replica sets "+strings.Join(sets, ", "))
	}
	return r
}

// compare reports disagreements between nodes: different versions, and several leaders of one set.
func compare(nodes []*nodeStatus) (list []Finding) {
	versions := map[string][]api.NodeID{}
	leaders := map[api.SetID][]api.NodeID{}
	for _, a := range nodes {
		versions[a.state.Version] = append(versions[a.state.Version], a.state.Node)
		for i := range a.state.Sets {
			if t := &a.state.Sets[i]; t.Leading {
				leaders[t.Set] = append(leaders[t.Set], a.state.Node)
			}
		}
	}
	if len(versions) > 1 {
		var parts []string
		for v, ids := range versions {
			parts = append(parts, fmt.Sprintf("%s on node %s", v, api.JoinIDs(ids)))
		}
		slices.Sort(parts)
		list = append(list, Finding{Warning, "cluster", "nodes run different versions: " + strings.Join(parts, "; "),
			"This is expected during a rolling upgrade.", "Upgrade the other nodes, then run: cmq cluster version --finalize."})
	}
	for id, ids := range leaders {
		if len(ids) > 1 {
			list = append(list, Finding{Warning, "cluster", fmt.Sprintf("nodes %s each report that they are the leader of replica set %d", api.JoinIDs(ids), id),
				"The nodes were asked at slightly different times, so the leader may have changed in between. Only one of them can acknowledge writes.",
				"Run this command again. If the warning stays, check that the nodes can reach each other at their peer addresses."})
		}
	}
	return list
}

// ask fetches a node's health checks, and its state with the given parameters.
func ask(ctx context.Context, client *adminapi.Client, query url.Values) (a *nodeStatus, err error) {
	a = &nodeStatus{client: client}
	a.live, err = askHealth(ctx, client, adminapi.GetLiveness)
	if err == nil {
		a.ready, err = askHealth(ctx, client, adminapi.GetReadiness)
	}
	if err == nil {
		a.state, err = adminapi.GetState.Call(ctx, client, query)
	}
	response, isResponse := errors.AsType[*adminapi.Error](err)
	switch {
	case isResponse && !isRefusal(response):
		return nil, &statusError{client.URL, response}
	case err != nil:
		return nil, err
	case a.state.Node == 0:
		return nil, &adminapi.NotAdminError{URL: client.URL}
	}
	return a, nil
}

// isRefusal reports whether a node has refused the caller. Its message then says what to do.
func isRefusal(response *adminapi.Error) bool {
	fromNode := response.Details != nil
	return response.Code == adminapi.CodeTLSRequired || (fromNode && response.Effect == api.EffectNone)
}

// askHealth returns the checks of a health endpoint. A failed check is no error.
func askHealth(ctx context.Context, client *adminapi.Client, endpoint adminapi.Get[[]byte]) (Health, error) {
	text, err := endpoint.Call(ctx, client, url.Values{"verbose": {""}})
	if adminapi.CodeOf(err) == endpoint.NegativeResult {
		err = nil
	}
	return ParseHealth(string(text)), err
}

// statusError is an error response from one of the endpoints that every node serves. It hides the body, which may be any web page.
type statusError struct {
	url      string
	response *adminapi.Error
}

func (e *statusError) Error() string {
	status := e.response.Status
	return fmt.Sprintf("%s responded with HTTP %d %s: check that this is the admin address (admin.addr) of a node that runs this version of cmq", e.url, status, http.StatusText(status))
}

func (e *statusError) Unwrap() error { return e.response }
