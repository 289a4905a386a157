package random

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/oidc"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/nodetest"
)

type site struct {
	*nodetest.Cluster // nil with real processes
	platform          platform
	number            int        // 1 for the site a, and 2 for b
	machines          []*machine // in the order of their names in the script
	keptStopped       bool       // the operator has confirmed that it is stopped, so it starts only when all is healed
	backedUp          time.Time  // when the last acknowledged backup was reported
}

type machine struct {
	*nodetest.Machine       // only its Addr is set with real processes
	site              *site // nil for the witness
	down              bool
	damaged           bool         // no scrub has read its files since they were damaged
	keys              *secret.Ring // its storage keys; may be nil
	startedAt         time.Duration
	emptiedAt         time.Duration // when its disk was emptied or damaged; 0 once the cluster counts its replicas again

}

func (m *machine) String() string          { return fmt.Sprintf("node %d of site %d", m.Addr.ID, m.site.number) }
func (m *machine) node() *nodetest.Node    { return m.site.Node(m.Addr.ID) }
func (m *machine) admin() *adminapi.Client { return m.site.platform.adminClient(m) }
func (m *machine) aws() awsclient.Client   { return m.site.platform.awsClient(m) }

// table returns the metadata of a running node, or that of its site if the test cannot read the node's copy.
func (m *machine) table() *meta.Table {
	if table := m.site.platform.table(m); table != nil {
		return table
	}
	return cmp.Or(m.site.table(), meta.New().Table())
}

func (r *run) startMachines(s script) {
	if s.layout == sitesWithWitness {
		r.arbiter = nodetest.StartWitness(r.t)
		r.witness = &machine{Machine: r.arbiter.Machine}
	}
	if s.layout == oneCluster {
		r.addSite(nodetest.Start(r.t, s.nodes, r.configure))
	} else {
		first, second := nodetest.StartSites(r.t, s.nodes, r.configure)
		r.addSite(first)
		r.addSite(second)
	}
	r.active = r.sites[0]
	if r.witness != nil {
		require.NoError(r.t, within(nodetest.StepTimeout, func() error {
			_, err := adminapi.ChangeWitness.Call(r.context(), r.active.Admin(1), r.arbiter.Change())
			return err
		}))
	}
}

func (r *run) configure(o *node.Options) {
	configureForApps(o)
	nodetest.FaultyClock(o)
	o.TestServer.InitialLevel = r.initialLevel
	o.Spread = true
	o.Issuers = []oidc.Config{r.issuer}
	o.ClockSkew = 2 * time.Hour // the limit with which the nodes compare their clocks
	if os.Getenv("CMQ_RANDOM_LOG") != "nodes" {
		nodetest.Quiet(o)
	}
	o.Failed = func(err error) {
		if !r.crashing.Load() {
			r.report(finding{rule: "node failed", text: fmt.Sprintf("node %d: %v", o.ID, err)})
		}
	}
}

func (r *run) addSite(c *nodetest.Cluster) {
	r.awaitInitialLevel(c)
	s := &site{Cluster: c, platform: r.platform, number: len(r.sites) + 1}
	for _, m := range c.Machines() {
		s.machines = append(s.machines, &machine{Machine: m, site: s})
	}
	r.sites = append(r.sites, s)
}

// site returns the site of a name such as b or b2. After an unlink, both letters stand for the remaining site.
func (r *run) site(name string) *site { return r.sites[int(name[0]-'a')%len(r.sites)] }

func (r *run) machine(name string) *machine { return r.site(name).machines[name[1]-'1'] }

func (r *run) machines(name string) []*machine {
	switch name {
	case "w":
		return []*machine{r.witness}
	case "a", "b":
		return slices.Clone(r.site(name).machines)
	}
	return []*machine{r.machine(name)}
}

// nodes returns all machines except the witness.
func (r *run) nodes() (all []*machine) {
	for _, s := range r.sites {
		all = append(all, s.machines...)
	}
	return all
}

// table returns the newest metadata that a node of the site has, or nil if none runs.
func (s *site) table() (newest *meta.Table) {
	for _, m := range s.machines {
		table := s.platform.table(m)
		if table != nil && table.Set(0) != nil && (newest == nil || table.Version() > newest.Version()) {
			newest = table
		}
	}
	return newest
}

// setsOf returns the sets of a queue or topic, or set 0 for the name "metadata". It returns none if no node knows them.
func (s *site) setsOf(name string) (sets []*api.Set) {
	table := s.table()
	if table == nil {
		return nil
	}
	if name == "metadata" {
		return []*api.Set{table.Set(0)}
	}
	if topic := table.Topic(nodetest.Account, name); topic != nil {
		return []*api.Set{table.Set(topic.Set)}
	}
	if queue := table.Queue(nodetest.Account, listedName(name)); queue != nil {
		for _, shard := range queue.Shards {
			if !shard.ID.IsSpare() {
				sets = append(sets, table.Set(shard.Set))
			}
		}
	}
	return sets
}

// spareSetsOf returns the sets of a queue's spare shards, which setsOf leaves out.
func (s *site) spareSetsOf(listed string) (sets []*api.Set) {
	if table := s.table(); table != nil && table.Queue(nodetest.Account, listed) != nil {
		for _, spare := range table.Queue(nodetest.Account, listed).Spares() {
			sets = append(sets, table.Set(spare.Set))
		}
	}
	return sets
}

func (m *machine) holds(set *api.Set) bool { return slices.Contains(set.Replicas, m.Addr.ID) }

// focus renames the machines of each site: first the leader of a set, then its followers, then the others. So a script
// does not depend on the results of elections.
func (r *run) focus(a arguments) error {
	for _, s := range r.sites {
		sets := s.setsOf(a[0])
		if len(sets) == 0 {
			return errors.New("no running node knows the set")
		}
		rank := map[*machine]int{}
		for _, m := range s.machines {
			rank[m] = slices.Index([]bool{!m.down && r.platform.leads(m, sets[0].ID), m.holds(sets[0]), true}, true)
		}
		slices.SortStableFunc(s.machines, func(x, y *machine) int { return rank[x] - rank[y] })
	}
	return nil
}
