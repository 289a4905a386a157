package random

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/ops/recovery"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// virtual is the platform of package nodetest.
type virtual struct{ *run }

var virtualLimits = limits{
	transit: transitTime, availability: availabilityLimit, convergence: convergenceLimit,
	copies: 5 * time.Second, heldRequests: time.Second,
}

func (virtual) adminClient(m *machine) *adminapi.Client { return m.site.Admin(m.Addr.ID) }
func (virtual) awsClient(m *machine) awsclient.Client   { return m.site.AWS(m.Addr.ID) }
func (virtual) leads(m *machine, set api.SetID) bool    { return m.node().Sets.Leads(set) }
func (virtual) copyDisk(m *machine) *vfs.Disk           { return m.Disk.Fork(nil) }
func (virtual) endFaults(machines []*machine)           { nodetest.Heal(hardware(machines)...) }
func (virtual) stopNode(m *machine)                     { m.site.Stop(m.Addr.ID) }
func (virtual) emptyDisk(m *machine)                    { m.EmptyDisk() }

func (virtual) sdkClient(m *machine, options ...client.Option) *client.Client {
	return m.site.CMQ(m.Addr.ID, options...)
}

func (v virtual) newEndpoint(h http.Handler) *httptest.Server { return nodetest.NewHTTPServer(v.t, h) }

func (v virtual) issueKey(m *machine, rule adminapi.TrustRule, subject string) adminapi.Key {
	key, issued := m.node().Keys.Issue(api.TemporaryID{Rule: rule.ID, Subject: subject, Expires: 1 << 31})
	require.True(v.t, issued)
	return adminapi.Key{ID: key.ID, Secret: key.Secret}
}

func (v virtual) recordSignIn(m *machine, subject string) {
	if n := m.node(); n != nil {
		on := fmt.Sprintf("%q (sub %q) of %s", signInName(subject), subject, v.issuer.Name)
		n.Notes.RecordAllowed(api.AuditCount{Action: "AssumeRoleWithWebIdentity", On: on})
	}
}

func (virtual) table(m *machine) *meta.Table {
	if n := m.node(); n != nil {
		return n.Meta.Table()
	}
	return nil
}

func (v virtual) startMachine(m *machine) {
	if m == v.witness {
		v.arbiter.Restart()
	} else {
		m.site.Restart(m.Addr.ID)
	}
}

func (v virtual) crashMachine(m *machine) {
	modes := vfs.CrashModes()
	mode := modes[(int(m.Addr.ID)+len(v.faults))%len(modes)]
	if m == v.witness {
		v.arbiter.Crash(mode)
	} else {
		m.site.Crash(m.Addr.ID, mode)
	}
}

func (virtual) startWithKeys(m *machine, keys *fixture.RingFile) {
	m.site.Restart(m.Addr.ID, func(o *node.Options) { o.Storage.Keys, o.Storage.Decrypt = keys.Ring, false })
}

func (virtual) startWithBalancing(m *machine) {
	m.site.Restart(m.Addr.ID, func(o *node.Options) { o.Balance = true })
}

func (v virtual) join(m *machine) {
	s, id := m.site, slices.Max(m.site.IDs())+1
	m.Machine = s.Machine(id)
	m.AddJitter(v.packetJitter, v.syncJitter)
	var seeds []api.NodeID
	for _, seed := range s.machines {
		seeds = append(seeds, seed.Addr.ID)
	}
	s.StartNode(id, seeds, func(o *node.Options) { o.Join, o.Storage.Decrypt = true, true }) // other nodes may encrypt
}

// recoverTogether brings the data directories to one machine, runs "cmq recover --apply", and moves them back.
func (v virtual) recoverTogether(survivors []*machine) *recovery.Plan {
	copyDir := func(from *vfs.Disk, name string, to *vfs.Disk, as string) {
		saved, err := from.Save(name)
		require.NoError(v.t, err)
		require.NoError(v.t, to.Restore(saved, as))
	}
	shared, request := survivors[0].Disk.Fork(nil), recovery.Request{Dial: nodetest.Dial, Proof: nodetest.Proof(v.t)}
	for i, m := range survivors {
		request.Dirs = append(request.Dirs, fmt.Sprint("copy", i))
		copyDir(m.Disk, nodetest.DataDir, shared, request.Dirs[i])
	}
	plan, err := recovery.Survey(shared.Mount(), request)
	require.NoError(v.t, err)
	require.NoError(v.t, plan.Apply())
	for i, m := range survivors {
		copyDir(shared, request.Dirs[i], m.Disk, nodetest.DataDir)
	}
	return plan
}

func (v virtual) backUp(m *machine, dir string) error {
	source := fixture.BackupSource(m.node(), func() {})
	return errorOf(backup.Create(v.context(), source, backup.Dir(dir), backup.Options{}))
}

func (v virtual) restore(m *machine, dir string) error {
	target := backup.Target{FS: m.Disk.Mount(), Dir: nodetest.DataDir, Node: m.Addr.ID}
	return errorOf(backup.Restore(v.context(), backup.Dir(dir), target))
}
