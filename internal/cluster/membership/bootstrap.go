package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/store/datadir"
)

const (
	// bootstrapCallTimeout limits one request to a seed, which may be down.
	bootstrapCallTimeout = 2 * time.Second
	// The pause between two rounds of requests doubles from minBootstrapBackoff to maxBootstrapBackoff.
	minBootstrapBackoff = 20 * time.Millisecond
	maxBootstrapBackoff = time.Second
	// waitLogInterval is how often the node repeats an unchanged reason for waiting in its log.
	waitLogInterval = 10 * time.Second
)

// bootstrapInfo describes this node to its peers in bootstrap requests and responses.
func (m *Member) bootstrapInfo() bootstrap.Node {
	id := m.cfg.Identity.Load()
	r := bootstrap.Node{
		ID: m.cfg.Self, Name: m.cfg.Cluster, JoinOnly: m.cfg.Join, Level: uint16(api.NewestLevel), Version: m.cfg.Version, Site: m.cfg.Site,
		FirstBlock: m.cfg.FirstBlock, StorageKeys: id.StorageKeys, Replicas: m.cfg.ReplicationFactor,
		Encryption: m.cfg.Encryption, Encrypted: m.cfg.Encryption == api.EncryptionOn || m.cfg.Meta.Table().ExpectsStorageKeys(),
		Cluster: id.ID, Stamp: id.Stamp, Promise: id.Promised, Former: id.Former, VotesIn: m.cfg.Replicas.VotingSets(),
		IndexOffset: id.IndexOffset,
	}
	r.HasVotingData = len(r.VotesIn) > 0
	if id.Level > api.FirstLevel {
		r.ActiveLevel, r.Release = uint16(id.Level), id.Level.Release()
	}
	for i := range m.cfg.Seeds {
		r.Nodes = append(r.Nodes, m.cfg.Seeds[i].ID)
	}
	return r
}

// BootstrapAlone bootstraps a cluster without delay if this node is not a member and is the only configured node. If the node has to
// wait, it does nothing, and JoinOrBootstrap continues later.
func (m *Member) BootstrapAlone(ctx context.Context) error {
	if m.cfg.Identity.Load().Member() || len(m.cfg.Seeds) != 1 {
		return nil
	}
	promised, d := m.decideBootstrap(ctx)
	if d.Step == bootstrap.Wait {
		return nil
	}
	_, err := m.enterCluster(promised, d)
	return err
}

// JoinOrBootstrap makes this node a member of a cluster. A single node becomes a member immediately. Otherwise the node polls its
// seeds until their responses allow a decision.
func (m *Member) JoinOrBootstrap(ctx context.Context) error {
	var logged string
	var last time.Duration
	for wait := minBootstrapBackoff; ; wait = backoff.Next(wait, minBootstrapBackoff, maxBootstrapBackoff) {
		promised, d := m.decideBootstrap(ctx)
		if d.Step != bootstrap.Wait {
			entered, err := m.enterCluster(promised, d)
			if entered || err != nil {
				return err
			}
			wait = 0 // this node has made another promise meanwhile, so decide again immediately
			continue
		}
		if now := m.cfg.Clock.Mono(); d.Reason != logged || now-last >= waitLogInterval {
			level := slog.LevelInfo
			if d.Reason == logged {
				level = slog.LevelWarn // nodes that start together find each other sooner than this
			}
			logged, last = d.Reason, now
			m.cfg.Logger.Log(ctx, level, "waiting for a cluster: "+d.Reason, "cluster", m.cfg.Cluster)
			m.cfg.Health.Waiting.Set(d.Reason)
		}
		clock.Wait(ctx, m.cfg.Clock, wait, nil)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// decideBootstrap queries the seeds and decides the next step. If this node is to bootstrap the cluster, it also proposes a plan and
// collects the seeds' promises. The decision is valid only while this node's promise still equals promised.
func (m *Member) decideBootstrap(ctx context.Context) (promised datadir.Number, d bootstrap.Decision) {
	self := m.bootstrapInfo()
	nodes, refused := m.askSeeds(ctx, nil)
	d = bootstrap.Decide(&self, nodes)
	if problems := m.cfg.Network.AuthProblems(); len(refused) == 0 && problems != "" {
		refused = []string{problems}
	}
	if d.Step == bootstrap.Wait && len(refused) > 0 {
		d.Reason += " (" + strings.Join(refused, "; ") + ")"
	}
	if d.Step != bootstrap.Create {
		return self.Promise, d
	}
	if why := m.existingCluster(ctx); why != "" {
		return self.Promise, bootstrap.Decision{Reason: why}
	}
	if why := m.maybeStopForKey(); why != "" {
		return self.Promise, bootstrap.Decision{Reason: why}
	}
	plan, err := m.proposeBootstrap()
	if err != nil {
		return self.Promise, bootstrap.Decision{Reason: err.Error()}
	}
	nodes, refused = m.askSeeds(ctx, plan)
	d = plan.AfterPromises(&self, nodes, refused)
	d.IndexOffset = m.cfg.IndexOffset
	return plan.Cluster, d
}

// maybeStopForKey stops the node if a new cluster must not begin with its key, and returns the reason or "". Every node
// of a bootstrap calls it, because the first leader of set 0 stores its own key.
func (m *Member) maybeStopForKey() (why string) {
	if m.cfg.CheckKey == nil {
		return ""
	}
	err := m.cfg.CheckKey()
	if err == nil {
		return ""
	}
	m.cfg.Fail(err)
	return fmt.Sprintf("a new cluster cannot begin with the access key of node %d; see that node's log", m.cfg.Self)
}

// proposeBootstrap durably records and returns this node's plan for a new cluster. After a restart it returns the same plan.
func (m *Member) proposeBootstrap() (*bootstrap.Plan, error) {
	var plan bootstrap.Plan
	err := m.cfg.Identity.Update(func(id *datadir.Identity) bool {
		sets := (&meta.Bootstrap{Sets: controller.FirstSets(m.cfg.Seeds, m.cfg.ReplicationFactor)}).AtSite(m.cfg.Site).Sets
		sameSize := func(h datadir.HeldReplica, s api.Set) bool { return len(h.Replicas) == len(s.Replicas) }
		isNew := id.Promised == 0 || !slices.EqualFunc(id.Sets, sets, sameSize) || m.cfg.Hosting.CheckSetsMatchSite(id.Sets) != nil
		if isNew {
			id.Promised, id.Sets = datadir.RandomNumber(), nil
			for _, s := range sets {
				id.Sets = append(id.Sets, datadir.HeldReplica{Set: s.ID, Replicas: s.Replicas})
			}
		}
		plan = bootstrap.Plan{Cluster: id.Promised, Sets: id.Sets}
		return isNew
	})
	return &plan, err
}

// enterCluster makes the node a member, and opens the replicas that the bootstrap plan assigns to it. A joining node has none; if it
// had replicas before, hosting.Manager.OpenAssigned recreates them from the metadata. It returns false if the node has made another promise
// since the decision.
func (m *Member) enterCluster(promised datadir.Number, d bootstrap.Decision) (bool, error) {
	entered, err := m.becomeMember(promised, d)
	if !entered || err != nil {
		return false, err
	}
	attrs := []any{"cluster", m.cfg.Cluster, "id", d.Cluster.String(), "founded", d.Step == bootstrap.Complete}
	if d.Step == bootstrap.Complete && m.cfg.Key.ID != "" { // the environment may have overridden the file's key, and only now is that mistake cheap to fix
		attrs = append(attrs, "access_key", m.cfg.Key.ID, "access_key_from", cmp.Or(m.cfg.KeyIDAt, "the configuration"))
	}
	m.cfg.Logger.Info("this node belongs to a cluster now", attrs...)
	m.cfg.Health.Waiting.Set("")
	return true, m.cfg.Hosting.Open()
}

func (m *Member) becomeMember(promised datadir.Number, d bootstrap.Decision) (entered bool, err error) {
	err = m.cfg.Identity.Update(func(id *datadir.Identity) bool {
		*id, entered = d.Enter(*id, promised)
		id.FirstBlock = m.cfg.FirstBlock
		id.Private = m.cfg.Network.HasCredentials()
		return entered
	})
	return entered, err
}

// ServeBootstrapRequest answers a node that belongs to no cluster yet.
func (m *Member) ServeBootstrapRequest(question []byte) []byte {
	q, err := bootstrap.Decode[bootstrap.Request](question)
	if err != nil {
		return bootstrap.Encode(&bootstrap.Response{Node: m.bootstrapInfo(), Refused: fmt.Sprintf("the bootstrap request cannot be read: %v", err)})
	}
	if q.Plan == nil {
		return bootstrap.Encode(&bootstrap.Response{Node: m.bootstrapInfo()})
	}
	why := m.promiseBootstrap(q)
	return bootstrap.Encode(&bootstrap.Response{Node: m.bootstrapInfo(), Refused: why})
}

// promiseBootstrap durably records this node's promise to bootstrap the proposed cluster, or returns the reason why it refuses.
func (m *Member) promiseBootstrap(q *bootstrap.Request) (why string) {
	err := m.cfg.Identity.Update(func(id *datadir.Identity) bool {
		self := m.bootstrapInfo()
		why = bootstrap.CheckPlan(&self, &q.From, q.Plan)
		if why == "" {
			why = m.maybeStopForKey()
		}
		if why != "" {
			return false
		}
		*id = q.Plan.Promise(*id)
		return true
	})
	if err != nil {
		return err.Error()
	}
	return why
}

// SeedsMayUseStorageKey reports whether the files of a reachable seed may need the key with the given fingerprint.
func (m *Member) SeedsMayUseStorageKey(ctx context.Context, fingerprint string) bool {
	nodes, _ := m.askSeeds(ctx, nil)
	return slices.ContainsFunc(nodes, func(n bootstrap.Node) bool { return slices.Contains(n.StorageKeys, fingerprint) })
}

// askSeeds asks all seeds to describe themselves and, if plan is not nil, to promise the plan. It returns the descriptions from the
// seeds that agreed, and the reasons from those that refused.
func (m *Member) askSeeds(ctx context.Context, plan *bootstrap.Plan) (nodes []bootstrap.Node, refused []string) {
	nodes, errs := m.askNodes(ctx, m.cfg.Seeds, plan)
	for _, err := range errs {
		refused = append(refused, err.Error())
	}
	return nodes, refused
}

// askNodes is askSeeds for any list of nodes.
func (m *Member) askNodes(
	ctx context.Context, list []api.Node, plan *bootstrap.Plan,
) (nodes []bootstrap.Node, refused []error) {
	question := bootstrap.Encode(&bootstrap.Request{From: m.bootstrapInfo(), Plan: plan})
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i := range list {
		other := &list[i]
		if other.ID == m.cfg.Self {
			continue
		}
		wg.Go(func() {
			a, err := m.askSeed(ctx, other, question)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case errors.As(err, new(*transport.RefusedError)), errors.As(err, new(*transport.AuthError)):
				refused = append(refused, err)
			case err != nil: // the seed is unreachable
			case a.Refused != "":
				refused = append(refused, errors.New(a.Refused))
			default:
				nodes = append(nodes, a.Node)
			}
		})
	}
	wg.Wait()
	return nodes, refused
}

func (m *Member) askSeed(ctx context.Context, other *api.Node, question []byte) (*bootstrap.Response, error) {
	ctx, cancel := clock.WithTimeout(ctx, m.cfg.Clock, bootstrapCallTimeout)
	defer cancel()
	old := datadir.Number(datadir.ClusterID(m.cfg.Cluster))
	answer, err := m.cfg.Network.Ask(ctx, other.ID, other.Peer, uint64(old), question)
	if err != nil {
		return nil, err
	}
	return bootstrap.Decode[bootstrap.Response](answer)
}
