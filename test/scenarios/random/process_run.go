//go:build soak && unix

package random

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
	"github.com/opencmq/cmq/test/support/cluster"
)

// Programs has the paths of two cmq programs.
type Programs struct{ Old, New string }

// processLimits allow for a busy machine. Only the runs on virtual time show how fast the cluster reacts.
var processLimits = limits{
	transit: 2 * time.Second, availability: time.Minute, convergence: 2 * time.Minute,
	copies: time.Minute, heldRequests: 3 * time.Second, setup: time.Minute,
}

// processes is the platform of real processes, and the state that only its runs have.
type processes struct {
	*run
	programs       Programs
	tokens         *oidctest.Issuer
	clusters       map[*site]*cluster.Cluster
	servers        map[*machine]*server
	link           *siteLink // nil with one site
	witnessProcess *witnessProcess
	steady         *steadyLoad
}

// RunWithProcesses runs a number of generated scripts on real processes. Every second node runs the old program until
// the step "finalize"; two sites stay mixed. The seeds are new, or begin at CMQ_RANDOM_SEED.
//
// The scripts run one at a time. On a small, busy machine, the nodes of four scripts starve until they lose contact.
func RunWithProcesses(t *testing.T, programs Programs, runs int) {
	requireVerbsClassified(t)
	total := totals{}
	for seed, s := range scripts(t, uint64(rand.Uint32()), uint64(runs)) {
		t.Run(fmt.Sprintf("%d-%s-%d", seed, s.layout, s.nodes), func(t *testing.T) {
			p := newProcesses(t, programs)
			defer p.conclude(s, total) // also after a failed requirement
			p.runScript(s)
		})
	}
	total.printAndCheck(t)
	if total["runs"] >= minBatch {
		require.LessOrEqual(t, 10*total[exemptSteadyMessages], total[steadyMessages],
			"more than a tenth of the steady load was exempt from the rule against loss")
	}
}

func (p *processes) conclude(s script, total totals) {
	p.mu.Lock()
	defer p.mu.Unlock()
	total.add(p.result)
	for _, f := range p.findings {
		p.t.Error(f)
	}
	if !p.t.Failed() {
		return
	}
	for _, m := range p.nodes() {
		p.t.Logf("at the end, %v ran %s", m, filepath.Base(p.servers[m].Binary))
	}
	p.t.Logf("the script was:\n%v", s)
}

func newProcesses(t *testing.T, programs Programs) *processes {
	p := &processes{
		programs: programs, tokens: oidctest.New(t),
		clusters: map[*site]*cluster.Cluster{}, servers: map[*machine]*server{},
	}
	p.run = newRun(0, processLimits, p.verbTable()) // startSites finds the level
	p.platform, p.t, p.began, p.issuer = p, t, time.Now(), p.tokens.FileConfig("corp")
	p.apps.disturbed.Store(true) // a busy machine may delay a request, or cause an election, at any time
	return p
}

func (p *processes) runScript(s script) {
	p.startSites(s)
	p.steady = p.startSteadyLoad("steady")
	p.upgradeEverySecondNode()
	p.createResources(s)
	p.forKeysAtNodes(p.requireAccepted)
	p.executeAndCheck(s, p.executeOrSkip)
	p.forKeysAtNodes(p.checkRefusal)
	p.finishSteadyLoad()
	for _, m := range p.nodes() {
		p.reportIfExited(m)
		p.mustConverge("metadata is unreadable", func() error { return errorOf(readMetadata(m, p.servers[m].Dir)) })
		require.NotNil(p.t, m.site.table(), "without the metadata of a site, several rules check nothing")
	}
	p.count("runs of the layout "+s.layout, 1)
}

// startSites starts the machines of a script. All nodes run the old program.
func (p *processes) startSites(s script) {
	if s.layout == oneCluster {
		p.startSite(0, s.nodes)
	} else {
		p.link = newSiteLink(p.t)
		p.startSite(1, s.nodes).Link(p.startSite(2, s.nodes))
		p.awaitHealthySites()
	}
	p.active = p.sites[0]
	if s.layout == sitesWithWitness {
		p.addWitness()
	}
}

const processConfig = `storage.segment_bytes: 1048576
push.allow: 127.0.0.0/8
auth.issuers: [{name: %s, url: %q, keys_file: %q, name_claim: email}]`

func (p *processes) startSite(number, size int) *cluster.Cluster {
	c := cluster.Start(p.t, cluster.Options{
		Binary: p.programs.Old, Nodes: size, Site: number, SiteRelay: p.link.relay,
		Config: fmt.Sprintf(processConfig, p.issuer.Name, p.issuer.URL, p.issuer.KeysFile),
	})
	s := &site{platform: p, number: len(p.sites) + 1}
	p.sites, p.clusters[s] = append(p.sites, s), c
	for _, n := range c.Nodes {
		require.NoError(p.t, cluster.AwaitNewestLevel("http://"+n.Admin, p.limits.setup))
		m := &machine{site: s}
		p.assign(m, n)
		s.machines = append(s.machines, m)
	}
	return c
}

// upgradeEverySecondNode leaves site b with the old program if each site has one node.
func (p *processes) upgradeEverySecondNode() {
	if len(p.active.machines) == 1 {
		p.upgrade(p.active.machines[0])
	} else {
		for pair := range slices.Chunk(p.nodes(), 2) {
			p.upgrade(pair[0])
		}
	}
	p.awaitHealth()
}

func (p *processes) installNewProgram(m *machine) {
	p.servers[m].Binary = p.programs.New
}

func (p *processes) upgrade(m *machine) {
	if s := p.servers[m]; s.Binary != p.programs.New {
		p.crashMachine(m)
		p.installNewProgram(m)
		p.startMachine(m)
		s.cluster.WaitReady(s.Node)
	}
}
