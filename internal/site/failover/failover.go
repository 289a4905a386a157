// Package failover changes which of two linked sites is active for a queue or topic, and ensures that the two sites never both
// acknowledge requests for one placement unit. A "switch" is either a planned switchover or a forced failover, and "the peer" is the
// other site. ../DESIGN.md defines the terms and gives the safety argument step by step.
//
// The procedures keep no state and have no goroutines or clocks, and Fence is a plain value, so the simulator runs the same code as
// a node. All progress is stored in the site record (api.Sites), which set 0 replicates. The site service calls them as follows:
//
//   - Any node runs an operator's command: Begin, DeclareStandalone, AddWitness, RemoveWitness and Unlink.
//   - The leader of set 0 calls Drive repeatedly. Drive carries out the switch that Begin has recorded, and acknowledges the peer's
//     failovers.
//   - Every node keeps a Fence, renews it as described on that type, and passes the peer's requests to Serve.
//
// With a witness, a forced failover is safe because of the following order. The numbers are those of case A in ../DESIGN.md, and
// comments in the code refer to them as "step A4" and so on.
//
//	A1  a fenced node acknowledges nothing                  Fence.Fenced, which package engine calls
//	A2  a node without a lease is fenced                    Fence.siteWideReason
//	A3  a lease carries the other site's newest failover    GrantLease, witness.State.Handle, Fence.extendLease
//	A4  the new site tells both grantors of leases          beginFailover, fenceOldSite
//	A5  the new site waits until older leases have expired  fenceOldSite
//	A6  only then does it promote units                     commitFailover, promoteUnits
//	A7  the old site demotes before it lifts its fence      syncWithPeer, ackFailover
//
// So the old site has stopped serving a unit by the end of A5, the new site begins in A6, and A7 keeps the old site from resuming.
package failover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/witness"
)

// LeaseDuration is how long a lease lasts. It is counted from the moment before the node sends its request, so a delayed response
// never extends a lease.
const LeaseDuration = 5 * time.Second

// Store reads and changes the site record. It is all that leases and the comparison of histories need. Every call returns within a
// few seconds.
type Store interface {
	// Table is a linearizable read of the metadata: it shows every change that was acknowledged before the call.
	Table(ctx context.Context) (Table, error)
	// ChangeSites applies change to a copy of the newest site record and commits the result by compare-and-swap. If change fails,
	// nothing is committed. After a conflict it calls change again. A non-empty action is written to the audit log.
	ChangeSites(ctx context.Context, action string, change func(*api.Sites) error) error
}

// Cluster is what switches need from their node. Every call returns within a few seconds.
type Cluster interface {
	Store

	// DoAll runs steps at the leaders of their sets, many at a time, and fills in their outcomes.
	DoAll(ctx context.Context, steps []Step)
	// SyncFences returns nil when the Fence of every node of this site has observed the current site record. It fails if any node
	// does not respond.
	SyncFences(ctx context.Context) error
	// Checks returns the pre-switchover checks that only a node can perform, either for the site that will become active (isTarget)
	// or for the site that hands over.
	Checks(ctx context.Context, isTarget bool) []api.SwitchCheck
	// LastContact returns when the peer was last heard from, in Unix milliseconds, and this site's replication lag at that time. 0
	// means never.
	LastContact(ctx context.Context) (int64, api.Lag)
	// SyncStateKnown returns Fence.SyncStateKnown of this node.
	SyncStateKnown() bool

	// AskPeer sends a request to any node of the peer, which passes it to Serve.
	AskPeer(ctx context.Context, q PeerRequest) (PeerResponse, error)
	// AskWitness sends a request to the witness that the site record names. It fills in Request.Pair.
	AskWitness(ctx context.Context, sites *api.Sites, q witness.Request) (witness.Response, error)

	// HandOverMetadata gives the ownership of the global metadata to the peer. ForceMetadataOwnership takes it without the peer.
	// Both are idempotent.
	HandOverMetadata(ctx context.Context, switchID api.SwitchID) error
	ForceMetadataOwnership(ctx context.Context, switchID api.SwitchID) error

	// LeaseDuration is the duration of every lease. Safety requires the same value at both sites.
	LeaseDuration() time.Duration
	// Now returns the wall-clock time in Unix milliseconds. Safety does not depend on it.
	Now() int64
	// Sleep waits for d. It returns early only if ctx has ended.
	Sleep(ctx context.Context, d time.Duration)
}

// Table is the part of *meta.Table that this package reads.
type Table interface {
	Site() api.SiteID
	Sites() *api.Sites
	Level() api.ClusterLevel
	GlobalSync() meta.GlobalSyncState
	Sets() []*api.Set
	Units() []meta.Unit
	SplitQueues() []*api.Queue
	Relocations() []*api.Relocation
	EndedRelocations() []*api.Relocation
}

// Step is a request to one set of this site, and its outcome.
type Step struct {
	Set     api.SetID
	Request api.Request

	Reply *api.Reply
	Err   error // set if there is no reply
}

// unitStep addresses a control request to a placement unit.
func unitStep(f meta.Unit, call api.MirrorControl) Step {
	call.Topic, call.Home = f.Topic, f.Policy.Home
	return Step{Set: f.Set, Request: api.Request{Shard: f.Shard, Call: &call}}
}

// failure returns why the step was not carried out, or nil if it was.
func (s *Step) failure() error {
	switch {
	case s.Err != nil:
		return fmt.Errorf("set %d: %w", s.Set, s.Err)
	case s.Reply.Err != nil:
		return fmt.Errorf("set %d: %w", s.Set, s.Reply.Err)
	}
	return nil
}

// doAll runs the steps and returns the first failure.
func doAll(ctx context.Context, c Cluster, steps []Step) error {
	c.DoAll(ctx, steps)
	for i := range steps {
		if err := steps[i].failure(); err != nil {
			return err
		}
	}
	return nil
}

// toAllSets returns the same step once for each data set.
func toAllSets(t Table, call api.MirrorControl) (steps []Step) {
	for _, set := range t.Sets() {
		if set.ID != api.ControllerSet {
			steps = append(steps, Step{Set: set.ID, Request: api.Request{Call: new(call)}})
		}
	}
	return steps
}

func refuse(format string, args ...any) error { return api.ErrSite(format, args...) }

// linkedTable reads the current metadata. It fails if the cluster has no link or went back in time.
func linkedTable(ctx context.Context, c Store) (Table, error) {
	t, err := c.Table(ctx)
	switch {
	case err != nil:
		return nil, err
	case !t.Sites().Linked():
		return nil, refuse("this cluster is not linked with another site; see: cmq site link")
	case t.Sites().WentBack():
		return nil, ErrWentBack
	}
	return t, nil
}

// errNoChange is returned by an update function to leave the site record as it is.
var errNoChange = errors.New("nothing to change")

// updateSites is Store.ChangeSites for an update that may return errNoChange. It fails, and changes nothing, if the link has
// ended.
func updateSites(ctx context.Context, c Store, action string, f func(*api.Sites) error) error {
	err := c.ChangeSites(ctx, action, func(s *api.Sites) error {
		if !s.Linked() {
			return api.ErrSitesChanged
		}
		return f(s)
	})
	if errors.Is(err, errNoChange) {
		return nil
	}
	return err
}

// updateLink is updateSites for a change that was decided on the basis of the record known. It returns errRelinked if the site has
// been linked with another site since then.
func updateLink(ctx context.Context, c Store, known *api.Sites, action string, f func(*api.Sites) error) error {
	return updateSites(ctx, c, action, func(s *api.Sites) error {
		if s.Other.Cluster != known.Other.Cluster {
			return errRelinked
		}
		return f(s)
	})
}

// updateSwitch changes the switch with the given ID, together with the site record. It returns errSwitchEnded if that switch has
// ended or another has replaced it, so a deposed leader of set 0 cannot modify a finished switch.
func updateSwitch(ctx context.Context, c Cluster, switchID api.SwitchID, f func(*api.Sites, *api.Switch) error) error {
	return updateSites(ctx, c, "", func(s *api.Sites) error {
		if !isCurrent(s, switchID) {
			return errSwitchEnded
		}
		s.Switch = new(*s.Switch)
		if s.Switch.Forced {
			s.Failover = s.Switch
		}
		return f(s, s.Switch)
	})
}

var errSwitchEnded = errors.New("the switchover or failover has already ended")

func isCurrent(s *api.Sites, switchID api.SwitchID) bool {
	return s.Switch.InProgress() && s.Switch.SwitchID == switchID
}

// endSwitch marks a switch as ended. A non-empty reason means that it was aborted, possibly after some units had changed sites.
func endSwitch(ctx context.Context, c Cluster, switchID api.SwitchID, why string) error {
	return updateSwitch(ctx, c, switchID, func(_ *api.Sites, s *api.Switch) error {
		s.Ended, s.AbortReason = c.Now(), why
		return nil
	})
}

// peerFailoverUnacked reports whether the peer has begun a failover that this site has not acknowledged.
func peerFailoverUnacked(s *api.Sites) bool { return s.PeerFailover.ID() > s.FailoverAcked }

// localFailoverUnacked reports whether this site has begun a failover that the peer is not known to have acknowledged.
func localFailoverUnacked(s *api.Sites) bool { return s.Failover.ID() > s.FailoverAckedByPeer }

// highestSwitchID returns the highest switch ID in the site record.
func highestSwitchID(s *api.Sites) api.SwitchID {
	return max(s.Switch.ID(), s.Failover.ID(), s.PeerFailover.ID(), s.FailoverAcked, s.FailoverAckedByPeer, s.OwnerSince)
}

// laterSwitch returns the switch with the higher ID. Either may be nil.
func laterSwitch(a, b *api.Switch) *api.Switch {
	if b.ID() > a.ID() {
		return b
	}
	return a
}
