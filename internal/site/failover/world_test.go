package failover

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/witness"
)

// The queues of a world. Initially all are active at north.
const (
	logs api.QueueID = iota + 1 // asynchronous
	mail                        // asynchronous, on another set
	pay                         // policy "wait"
)

var errLost = errors.New("lost")

// world simulates two sites of one node each, and a witness. Around each of their calls it checks that no queue is acknowledged by
// both sites.
type world struct {
	t                 *testing.T
	north, south      *site
	witness           witness.State
	now               time.Duration
	partitioned       bool // the link is down
	wrongConfirmation bool // the operator's confirmation is wrong, so both sites may be active

	calls int
	at    int // number of the call at which the fault is injected
	fault func() (before, after error)
}

type site struct {
	*world
	number             api.SiteID
	other              *site
	record             api.Sites
	metadata           meta.MetadataVersion
	mirrors            map[api.ShardID]*api.MirrorStatus
	fence              Fence
	stopped            bool
	witnessUnreachable bool
	lagging            api.ShardID // this unit cannot be handed over
	dropped            api.ShardID // its set refuses all steps until seeding begins
	moving             []*api.Relocation
	moved              []*api.Relocation
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, now: time.Second}
	w.north, w.south = &site{world: w, number: 1}, &site{world: w, number: 2}
	w.north.other, w.south.other = w.south, w.north
	for s, role := range map[*site]api.MirrorRole{w.north: api.MirrorActive, w.south: api.MirrorStandby} {
		name := map[*site]string{w.north: "south", w.south: "north"}[s]
		s.record = api.Sites{Revision: 1, MetadataOwner: 1, Other: api.Site{Number: s.other.number, Name: name, Cluster: uint64(s.other.number)}}
		s.mirrors, s.metadata = map[api.ShardID]*api.MirrorStatus{}, meta.MetadataVersion{Number: 1}
		for _, f := range s.Units() {
			s.mirrors[f.Shard] = &api.MirrorStatus{PlacementUnit: f.Shard, Role: role, Mode: f.Policy.Mode, Degraded: f.Policy.Mode == api.SiteAsync, WaitsForMirror: f.Policy.Mode == api.SiteWait, MirrorResponded: true}
		}
	}
	w.pass(time.Second)
	return w
}

var theWitness = WitnessChange{Addr: "third:1", ID: 7, Key: []byte("key")}

func newWitnessedWorld(t *testing.T) *world {
	w := newWorld(t)
	require.NoError(t, AddWitness(t.Context(), w.south, theWitness, false))
	w.pass(time.Second)
	return w
}

func (w *world) clock() time.Duration { return w.now }

func (s *site) answers(q api.QueueID) bool {
	return !s.stopped && s.mirrors[q.Shard(0)].Role == api.MirrorActive && !s.fence.Fenced(q.Shard(0), s.clock)
}

// acknowledges reports whether the site would acknowledge a request without the other site.
func (s *site) acknowledges(q api.QueueID) bool {
	return s.answers(q) && (s.mirrors[q.Shard(0)].Degraded || s.record.Standalone)
}

func (w *world) check() {
	for q := logs; q <= pay && !w.wrongConfirmation; q++ {
		if w.north.acknowledges(q) && w.south.acknowledges(q) {
			w.t.Fatalf("both sites confirm for queue %d, at call %d; something happened at call %d", q, w.calls, w.at)
		}
	}
}

// owners returns one character per queue for the site that serves it: n, s, 2 (both) or - (neither).
func (w *world) owners() (all string) {
	for q := logs; q <= pay; q++ {
		all += map[[2]bool]string{{}: "-", {true, false}: "n", {false, true}: "s", {true, true}: "2"}[[2]bool{w.north.answers(q), w.south.answers(q)}]
	}
	return all
}

// call runs an operation that can fail, and injects the fault if it is due.
func (s *site) call(do func() error) error {
	var before, after error
	s.calls++
	if s.calls == s.at {
		before, after = s.fault()
	}
	if s.stopped || before != nil {
		return errLost
	}
	defer s.check()
	if err := do(); err != nil {
		return err
	}
	return after
}

// pass advances the time, while nodes renew their leases and mirrors replicate.
func (w *world) pass(d time.Duration) {
	for end := w.now + d; w.now < end; {
		before := w.now
		w.now = min(end, w.now+time.Second)
		for _, s := range []*site{w.north, w.south} {
			s.replicate()
			if !s.stopped && before/time.Second != w.now/time.Second {
				s.renew()
			}
		}
		w.check()
	}
}

func (s *site) renew() {
	ctx := s.t.Context()
	s.fence.ObserveCurrent(&s.record)
	until := s.now + LeaseDuration
	if a, err := s.AskPeer(ctx, PeerRequest{}); err == nil {
		s.fence.ApplyPeerLease(a, until)
	} else {
		s.fence.MarkPeerUnreachable()
	}
	if q, inForce := s.fence.WitnessRequest(s.number); inForce {
		id := s.fence.Sites().WitnessState.ID
		if a, err := s.AskWitness(ctx, s.fence.Sites(), q); err == nil && CheckWitnessHistory(ctx, s, s.fence.Sites(), a) == nil {
			s.fence.ApplyWitnessLease(id, a, until)
		}
	}
	_ = RecordPeerFailover(ctx, s, s.fence.UnrecordedFailover())
}

func (s *site) connected() bool { return !s.partitioned && !s.stopped && !s.other.stopped }

// replicate delivers handovers to the other site, and seeds the units that are demoted there. It never demotes a unit by itself.
func (s *site) replicate() {
	for id, own := range s.mirrors {
		switch mirror := s.other.mirrors[id]; {
		case !s.connected():
		case own.Role == api.MirrorStandby && own.Replicating && own.Position.FailoverEpoch == mirror.Position.FailoverEpoch:
			own.Replicating, mirror.Role, mirror.LastSwitch = false, api.MirrorActive, own.LastSwitch
		case own.Role == api.MirrorActive && mirror.Role != api.MirrorActive && mirror.Position.FailoverEpoch < own.Position.FailoverEpoch:
			mirror.Role, mirror.Position, mirror.Replicating = api.MirrorStandby, own.Position, false
		}
	}
	if s.connected() && s.record.OwnerSince > s.other.record.OwnerSince {
		s.other.setMetadataOwner(s.record.MetadataOwner, s.record.OwnerSince)
	}
}

// settle runs Drive at both sites for some time.
func (w *world) settle() {
	for range 4 {
		w.north.drive()
		w.south.drive()
		w.pass(2 * time.Second)
	}
}

func (s *site) drive() { _ = Drive(s.t.Context(), s) }

func (s *site) restart() { s.stopped, s.fence = false, Fence{} }

func (s *site) begin(r SwitchRequest) *api.SwitchPlan {
	s.t.Helper()
	p, err := Begin(s.t.Context(), s, r)
	require.NoError(s.t, err)
	return p
}

func (s *site) mustBegin(r SwitchRequest) {
	s.t.Helper()
	require.Nil(s.t, s.begin(r).FirstBlocker())
}

func (s *site) force(stopped bool, only ...api.QueueID) SwitchRequest {
	return SwitchRequest{To: s.number, Force: true, OperatorConfirmed: stopped, Only: only}
}

// snapshot implements Table.
type snapshot struct {
	*site
	sites         api.Sites
	moving, moved []*api.Relocation
}

func (s *site) Site() api.SiteID                        { return s.number }
func (s *site) Level() api.ClusterLevel                 { return api.NewestLevel }
func (s *site) GlobalSync() meta.GlobalSyncState        { return meta.GlobalSyncState{Version: s.metadata} }
func (s *site) Sets() []*api.Set                        { return []*api.Set{{ID: 0}, {ID: 1}, {ID: 2}} }
func (t *snapshot) Sites() *api.Sites                   { return &t.sites }
func (t *snapshot) Relocations() []*api.Relocation      { return t.moving }
func (t *snapshot) SplitQueues() []*api.Queue           { return nil }
func (t *snapshot) EndedRelocations() []*api.Relocation { return t.moved }

func (s *site) Units() []meta.Unit {
	return []meta.Unit{
		{Shard: logs.Shard(0), Set: 1, Name: "logs"}, {Shard: mail.Shard(0), Set: 2, Name: "mail"},
		{Shard: pay.Shard(0), Set: 1, Name: "pay", Policy: api.SitePolicy{Mode: api.SiteWait}},
	}
}

func (s *site) Table(context.Context) (t Table, err error) {
	err = s.call(func() error { t = &snapshot{s, s.record, s.moving, s.moved}; return nil })
	return t, err
}

func (s *site) ChangeSites(_ context.Context, _ string, change func(*api.Sites) error) error {
	return s.call(func() error {
		record := s.record
		if err := change(&record); err != nil {
			return err
		}
		record.Revision++
		s.record = record
		s.fence.Observe(&s.record)
		return nil
	})
}

func roundTripJSON[T any](v T) (arrived T) {
	if err := json.Unmarshal(api.Payload(v), &arrived); err != nil {
		panic(err)
	}
	return arrived
}

func (s *site) DoAll(_ context.Context, steps []Step) {
	for i := range steps {
		steps[i].Err = s.call(func() error {
			if req, ok := steps[i].Request.Call.(*api.Replicate); ok {
				steps[i].Reply = s.beginSeed(req)
				return nil
			}
			steps[i].Reply = s.do(steps[i].Set, steps[i].Request.Shard, steps[i].Request.Call.(*api.MirrorControl))
			return nil
		})
	}
}

func (s *site) beginSeed(req *api.Replicate) *api.Reply {
	batches, err := command.ReadReplicationRequest(req.Batches)
	require.NoError(s.t, err)
	if p := batches[0]; p.Unit == s.dropped && p.Purpose == command.PurposeBeginSeed && p.Position.FailoverEpoch != 0 {
		s.dropped, s.mirrors[p.Unit].Role = 0, api.MirrorUninitialized
	}
	return &api.Reply{}
}

func (s *site) do(set api.SetID, id api.ShardID, call *api.MirrorControl) *api.Reply {
	own := s.mirrors[id]
	units := slices.DeleteFunc(s.Units(), func(f meta.Unit) bool { return f.Set != set || f.Shard < id })
	switch call.Step {
	case api.MirrorList: // one unit per page
		reply := &api.Reply{Payload: api.Payload([]*api.MirrorStatus{s.mirrors[units[0].Shard]})}
		if len(units) > 1 {
			reply.NextUnit = units[1].Shard
		}
		return reply
	case api.MirrorHandOver:
		if !s.connected() || id == s.lagging {
			return &api.Reply{Err: api.ErrSiteBehind}
		}
		if own.Role == api.MirrorActive && call.SwitchID > own.LastSwitch {
			own.Role, own.LastSwitch, own.Replicating = api.MirrorStandby, call.SwitchID, true
		}
	case api.MirrorPromote:
		if id == s.dropped {
			return &api.Reply{Err: api.ErrQueueNotExist}
		}
		if call.SwitchID > max(own.Position.FailoverEpoch, own.DemotedTo) && (!call.OnlyIfSafe || unitStatus{status: *own}.safeToPromote()) {
			own.Role, own.Position.FailoverEpoch, own.LastSwitch, own.Degraded = api.MirrorActive, call.SwitchID, call.SwitchID, true
		}
	case api.MirrorAckFailover:
		if !s.connected() {
			return &api.Reply{Err: api.ErrSiteDown}
		}
		for _, f := range units {
			if own, failoverEpoch := s.mirrors[f.Shard], s.other.mirrors[f.Shard].Position.FailoverEpoch; failoverEpoch > own.Position.FailoverEpoch {
				own.Role, own.DemotedTo = api.MirrorDemoted, failoverEpoch
			}
		}
	}
	return &api.Reply{}
}

func (s *site) SyncFences(context.Context) error {
	return s.call(func() error { s.fence.ObserveCurrent(&s.record); return nil })
}

func (s *site) Checks(context.Context, bool) []api.SwitchCheck { return nil }
func (s *site) SyncStateKnown() bool                           { return s.fence.SyncStateKnown() }
func (s *site) LastContact(context.Context) (int64, api.Lag)   { return 1, api.Lag{Messages: 3} }

func (s *site) AskPeer(ctx context.Context, q PeerRequest) (a PeerResponse, err error) {
	err = s.call(func() (err error) {
		if !s.connected() {
			return api.ErrSiteDown
		}
		if q != (PeerRequest{}) {
			q = roundTripJSON(q)
		}
		a, err = Serve(ctx, s.other, q)
		return err
	})
	if err != nil {
		return PeerResponse{}, err
	}
	return a, nil
}

func (s *site) AskWitness(_ context.Context, _ *api.Sites, q witness.Request) (a witness.Response, err error) {
	q.Pair = "pair"
	err = s.call(func() error {
		if s.witnessUnreachable {
			return errLost
		}
		a, _ = s.witness.Handle(q, s.now)
		return nil
	})
	return a, err
}

func (s *site) setMetadataOwner(leader api.SiteID, switchID api.SwitchID) {
	if switchID > s.record.OwnerSince {
		s.record.MetadataOwner, s.record.OwnerSince = leader, switchID
		s.record.Revision++
	}
}

func (s *site) HandOverMetadata(_ context.Context, switchID api.SwitchID) error {
	return s.call(func() error {
		s.setMetadataOwner(s.other.number, switchID)
		s.replicate()
		return nil
	})
}

func (s *site) ForceMetadataOwnership(_ context.Context, switchID api.SwitchID) error {
	return s.call(func() error { s.setMetadataOwner(s.number, switchID); return nil })
}

func (s *site) LeaseDuration() time.Duration             { return LeaseDuration }
func (s *site) Now() int64                               { return s.now.Milliseconds() }
func (s *site) Sleep(_ context.Context, d time.Duration) { s.pass(d) }

// atEveryCall runs a scenario once for each combination of call and fault. The fault is injected just before that call.
func atEveryCall(t *testing.T, begin func(*testing.T) *world, faults map[string]func(*world) (before, after error), scenario, then func(*world)) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			for n := 1; ; n++ {
				w := begin(t)
				w.at, w.fault = w.calls+n, func() (error, error) { return fault(w) }
				scenario(w)
				reached := w.calls >= w.at
				w.at = -w.at
				then(w)
				if !reached {
					require.Greater(t, n, 10)
					return
				}
			}
		})
	}
}

// commonFaults returns the faults that can occur in any scenario.
func commonFaults() map[string]func(*world) (before, after error) {
	return map[string]func(*world) (error, error){
		"the call is lost":   func(*world) (error, error) { return errLost, nil },
		"the answer is lost": func(*world) (error, error) { return nil, errLost },
		"the link changes":   func(w *world) (error, error) { w.partitioned = !w.partitioned; return nil, nil },
		"the witness is out of reach": func(w *world) (error, error) {
			w.north.witnessUnreachable, w.south.witnessUnreachable = true, true
			return nil, nil
		},
		"north restarts": func(w *world) (error, error) { w.north.restart(); return errLost, nil },
		"south restarts": func(w *world) (error, error) { w.south.restart(); return errLost, nil },
		"the caller hangs, and other leaders go on": func(w *world) (error, error) { w.settle(); return nil, nil },
		"the same, with the link back": func(w *world) (error, error) {
			w.partitioned = false
			w.settle()
			return nil, nil
		},
	}
}

// heal ends all faults.
func (w *world) heal() {
	w.partitioned, w.north.witnessUnreachable, w.south.witnessUnreachable, w.north.stopped, w.south.stopped = false, false, false, false, false
	w.settle()
}

// requireSettled checks, after heal, that each queue has one owner and that no work is left.
func (w *world) requireSettled() {
	w.t.Helper()
	require.Empty(w.t, strings.Trim(w.owners(), "ns"), "after call %d", -w.at)
	require.False(w.t, HasUrgentWork(&w.north.record) || HasUrgentWork(&w.south.record), "after call %d:\n%+v\n%+v", -w.at, w.north.record, w.south.record)
}
