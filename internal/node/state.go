package node

import (
	"context"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/process"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/observe/monitor"
)

// state collects the node's state for operators. A loop that does not respond before ctx ends is reported as hung.
func (n *Node) state(ctx context.Context) adminapi.State {
	table, view := n.meta.Table(), n.contact.Observe()
	out := adminapi.State{
		Now: n.clock.Now(), Started: n.started, Version: n.opt.Version, Node: n.opt.ID, Cluster: n.opt.Cluster,
		Stopping: n.health.Draining.Get(), Waits: n.health.Waiting.Get(), Removed: n.member.Removed(),
		Disk: n.disk.State(), StorageEncryption: n.encryption.Status(), RestartProblems: n.restart.Problems(),
		Metadata: adminapi.Metadata{
			Version: table.Version(), Queues: table.QueueCount(), Topics: table.TopicCount(), Subscriptions: table.SubscriptionCount(),
			Tasks: len(table.Tasks()), Differences: n.reconciler.Differences(), Lost: n.contact.MetadataLost(),
		},
		Nodes: []adminapi.Node{}, Sets: []adminapi.Set{}, Firing: firingByRule(table), FailingChannels: monitor.FailingChannels(table),
		UnappliedSettings: append(n.settings.Unapplied(table), n.member.IncompleteNodeList(table)...),
	}
	if encryption := n.vault.Status(table); encryption.Key != "" {
		out.Encryption = &encryption
	}
	for _, o := range table.Nodes() {
		other := adminapi.Node{ID: o.ID, HTTP: o.HTTP, Peer: o.Peer, Admin: o.Admin, Zone: table.StateOf(o.ID).Zone}
		if n.network.Withholds(o.ID) {
			other.HTTP, other.Admin = "", "" // commands would fail over to them
		}
		if o.ID != n.opt.ID && n.network.Transport() != nil {
			other.Quiet = new(n.contact.Peer(o.ID).Silence.Milliseconds())
			other.Saturated = n.router.Saturated(o.ID) || n.network.Transport().Saturated(o.ID)
			other.Refusing = n.router.Refusing(o.ID) || (other.Saturated && n.hosting.Refusing())
			other.Stalled = n.network.Transport().Stalled(o.ID)
			if !n.network.IsResponsive(o.ID) {
				other.Via = view.Peers[o.ID].Relay
			}
		}
		out.Nodes = append(out.Nodes, other)
	}
	out.OpenTrustRules = openTrustRules(table)
	out.Ineffective = ineffectiveSettings(table)
	out.Replicas = table.ReplicationFactor()
	for id := api.NodeID(1); id < table.NextNode() && !out.Shrunk; id++ {
		out.Shrunk = table.StateOf(id).Removed
	}
	out.SkippedDelays = skippedDelays(table)
	out.FIFOWithoutWindow = fifoWithoutWindow(table)
	for _, h := range n.sets.All() {
		out.Sets = append(out.Sets, h.State(ctx, table, view.Sets[h.ID].Leader))
	}
	out.Process, out.Peers, out.Site = n.processState(), n.network.State(), n.site.Health.Site(ctx)
	out.Memory = n.memoryBudget()
	out.Memory.Largest = n.largestMemoryUsers(ctx)
	out.Erasure = n.erasure(out.Site)
	n.certs.Describe(&out, table.Nodes())
	out.ClientCertificateOptional = n.opt.ClientTLS.ClientCA != "" && !n.opt.TLSRequired
	out.TLSOptional = n.certs.Client != nil && !n.opt.TLSRequired
	out.WeakKey = n.hasWeakKey(table, out.Now)
	out.LastBackup = adminapi.LastBackupAt(table.Backups().Last, out.Now)
	out.AdminTLS = n.certs.Client != nil
	out.FailingIssuers = n.failingIssuers()
	out.BacklogSigning = n.backlogSigning()
	out.KeyExpires = nextExpiry(table, out.Now)
	out.Upgrade = n.upgrade.Pending(table)
	return out
}

// checkFiles repairs the identity file, makes all replicas look for lost files, and reports whether all that has ended.
func (n *Node) checkFiles(ctx context.Context) bool {
	identity := make(chan error, 1)
	go func() { identity <- n.repairIdentity() }() // a disk that hangs must not delay the node's state beyond ctx
	var failed atomic.Bool
	var wg sync.WaitGroup
	for _, h := range n.sets.All() {
		wg.Go(func() {
			if h.Host.CheckFiles(ctx) != nil {
				failed.Store(true)
			}
		})
	}
	wg.Wait()
	select {
	case err := <-identity:
		return err == nil && !failed.Load()
	case <-ctx.Done():
		return false
	}
}

func (n *Node) backlogSigning() adminapi.BacklogSigning {
	s := n.notifications.BacklogSigning()
	capacity := api.LoadSpan * time.Duration(runtime.GOMAXPROCS(0))
	return adminapi.BacklogSigning{
		PerSecond:        s.Signatures / int64(api.LoadSpan.Seconds()),
		ProcessorPercent: min(int64(100*s.Took/capacity), 100), // Took includes the time of preempted goroutines
		WaitedSeconds:    int64(s.LongestWait.Seconds()),
	}
}

// nextExpiry returns the earliest expiry time among the usable access keys, or nil if none expires.
func nextExpiry(table *meta.Table, now time.Time) (next *time.Time) {
	for _, k := range table.Keys() {
		if at := time.UnixMilli(k.Expires).UTC(); k.Expires != 0 && !k.Expired(now) && table.Usable(k) && (next == nil || at.Before(*next)) {
			next = &at
		}
	}
	return next
}

// hasWeakKey reports whether a usable key has a secret that a new cluster would refuse. Only the first account can have
// one, because the cluster generates all keys except the first.
func (n *Node) hasWeakKey(table *meta.Table, now time.Time) bool {
	if n.opt.CheckFirstKey == nil {
		return false
	}
	for _, k := range table.Keys() {
		if k.Owner != n.opt.Key.Owner || k.Expired(now) || !table.Usable(k) {
			continue
		}
		if plain, ok := n.vault.Key(k); ok && secret.AccessKeyWeakness(plain.Secret) != "" {
			return true
		}
	}
	return false
}

const (
	// baseDescriptors is the number of file descriptors that a node needs besides its sets and connections: for listeners, logs, the
	// runtime and name lookups.
	baseDescriptors = 64
	// setDescriptors is the number that a set needs besides its log segments and its archive: for the side file, a snapshot and
	// references being written, and files being read for another replica or for scrubbing.
	setDescriptors = 32
	// peerDescriptors is the maximum number of concurrent connections to one peer.
	peerDescriptors = 8
)

func (n *Node) processState() adminapi.Process {
	p := adminapi.Process{PID: os.Getpid(), Connections: n.httpServer.Conns(), Memory: process.MemoryInUse(), Goroutines: runtime.NumGoroutine()}
	if fds, err := os.ReadDir("/proc/self/fd"); err == nil {
		p.Descriptors = len(fds)
	}
	p.Limit = process.DescriptorLimit()
	p.Need = uint64(baseDescriptors + p.Connections + peerDescriptors*len(n.meta.Table().Nodes()))
	for _, h := range n.sets.All() {
		s := h.Store
		first, last := s.Log().Numbers()
		p.Need += setDescriptors + (last - first + 2) + uint64(s.OpenFiles())
	}
	return p
}

// firingByRule counts the active alarms of each rule. Critical rules come first.
func firingByRule(table *meta.Table) (list []adminapi.Firing) {
	for _, a := range monitor.ByUrgency(table) {
		i := slices.IndexFunc(list, func(f adminapi.Firing) bool { return f.Rule == a.Rule })
		if i < 0 {
			i, list = len(list), append(list, adminapi.Firing{Rule: a.Rule, Severity: a.Severity})
		}
		list[i].Alarms++
	}
	return list
}

// clusterEncrypts reports whether this node, and each node of the cluster that answers, encrypts its files.
func (n *Node) clusterEncrypts(ctx context.Context) bool {
	return n.encryption != nil && len(n.settings.Collect(ctx).Unencrypted()) == 0
}
