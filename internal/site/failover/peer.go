package failover

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/site/witness"
)

// PeerRequest is a request from one site to the other, sent as JSON. At most one field is set. An empty request asks only for a
// lease.
type PeerRequest struct {
	CheckTarget *SwitchRequest `json:"ready,omitempty"`   // run targetChecks
	Switchover  *SwitchRequest `json:"order,omitempty"`   // begin a switchover, in which the receiver hands over
	Failover    *api.Switch    `json:"forced,omitempty"`  // fence all nodes of the receiver now
	Witness     *WitnessChange `json:"witness,omitempty"` // move the witness to the given stage
}

// Changes reports whether the request may change the peer's site record.
func (q PeerRequest) Changes() bool {
	return q.Witness != nil || q.Failover != nil || (q.Switchover != nil && !q.Switchover.DryRun)
}

// PeerResponse shows the responder's site record as of a time after the request was sent. Every response is therefore a valid lease:
// it carries each failover that the responder had recorded before the request.
type PeerResponse struct {
	// Switch, Failover and FailoverAcked are the fields of the same names in the responder's api.Sites.
	Switch         *api.Switch  `json:"switch,omitempty"`
	Failover       *api.Switch  `json:"forced,omitempty"`
	FailoverAcked  api.SwitchID `json:"heeded,omitempty"`
	Highest        api.SwitchID `json:"highest,omitempty"` // the highest switch ID in that record
	SyncStateKnown bool         `json:"told,omitempty"`    // no mirror at the requesting site wrongly believes that it is in sync

	WitnessID     uint64 `json:"witness,string,omitempty"`
	WitnessActive bool   `json:"witnessed,omitempty"`

	Plan *api.SwitchPlan `json:"plan,omitempty"` // for CheckTarget and Switchover
}

// Serve handles a request of the peer. Its response is also a lease.
func Serve(ctx context.Context, c Cluster, q PeerRequest) (PeerResponse, error) {
	plan, err := handleRequest(ctx, c, q)
	if err != nil {
		return PeerResponse{}, err
	}
	response, err := GrantLease(ctx, c)
	if err != nil {
		return PeerResponse{}, err
	}
	response.Plan = plan
	return response, nil
}

// GrantLease is Serve for an empty request. It reads the site record from set 0 after the request has arrived, so a node that is cut
// off from set 0 grants no lease.
func GrantLease(ctx context.Context, c Store) (PeerResponse, error) {
	t, err := linkedTable(ctx, c)
	if err != nil {
		return PeerResponse{}, err
	}
	s := t.Sites()
	return PeerResponse{
		Switch: s.Switch, Failover: s.Failover, FailoverAcked: s.FailoverAcked, Highest: highestSwitchID(s),
		SyncStateKnown: !mayDegradeUnilaterally(s) && !s.SyncStateUnknown, WitnessID: s.WitnessState.ID, WitnessActive: s.HasActiveWitness(),
	}, nil
}

func handleRequest(ctx context.Context, c Cluster, q PeerRequest) (*api.SwitchPlan, error) {
	switch {
	case q.CheckTarget != nil:
		return targetChecks(ctx, c, *q.CheckTarget)
	case q.Switchover != nil:
		return beginSwitchover(ctx, c, *q.Switchover)
	case q.Witness != nil:
		return nil, q.Witness.apply(ctx, c)
	case q.Failover != nil:
		// Success tells the peer that it need not wait for leases to expire, so every node here must have observed the failover.
		if err := RecordPeerFailover(ctx, c, q.Failover); err != nil {
			return nil, err
		}
		return nil, c.SyncFences(ctx)
	}
	return nil, nil
}

// RecordPeerFailover stores a failover of the peer in the site record, which fences all nodes here for the queues that it covers. It
// ignores nil. It refuses a failover of a former peer, which a node with an old site record may still have in memory.
func RecordPeerFailover(ctx context.Context, c Store, forced *api.Switch) error {
	if forced == nil {
		return nil
	}
	return updateSites(ctx, c, "", func(s *api.Sites) error {
		switch {
		case forced.To != s.Other.Number:
			return errRelinked
		case forced.SwitchID <= max(s.PeerFailover.ID(), s.FailoverAcked):
			return errNoChange
		}
		s.PeerFailover = forced
		return nil
	})
}

func witnessRequest(site api.SiteID, s *api.Sites) witness.Request {
	q := witness.Request{Site: site, Revision: s.Revision, Standalone: s.Standalone, FailoverAcked: s.FailoverAcked, Count: s.History.Count}
	// A failover commits only after the witness has stored it, and no witness can be added while it is unacknowledged. An unlink
	// can do without the witness.
	if f := s.Failover; s.HasActiveWitness() && localFailoverUnacked(s) && f.Committed && !f.EndsLink() {
		q.Committed = f.SwitchID
	}
	return q
}

// askWitness sends a request to the witness and turns a refusal into an error. It also checks whether the response shows that this
// site went back in time.
func askWitness(ctx context.Context, c Cluster, s *api.Sites, q witness.Request) (witness.Response, error) {
	a, err := c.AskWitness(ctx, s, q)
	switch {
	case err != nil:
		return witness.Response{}, refuse("the witness %s does not answer: %s", s.Witness, errorText(err))
	case a.Refusal != "":
		return witness.Response{}, refuse("the witness %s refuses the request: %s", s.Witness, a.Refusal)
	}
	return a, CheckWitnessHistory(ctx, c, s, a)
}

// positionAtWitness returns what the witness has seen of the requesting site.
func positionAtWitness(a witness.Response) HistoryPosition {
	return HistoryPosition{Count: a.Count, Failover: a.LocalFailover}
}

// behindWitness reports whether the witness has seen a later state of this site than the site record shows. If so, the record is out
// of date or the site went back in time.
func behindWitness(s *api.Sites, a witness.Response) bool {
	return !HistoryPosition{Count: s.History.Count, Failover: s.Failover.ID()}.includes(positionAtWitness(a))
}

// CheckWitnessHistory is CheckPosition for a response of the witness. asked is the site record from which the request was built.
func CheckWitnessHistory(ctx context.Context, c Store, asked *api.Sites, a witness.Response) error {
	if !behindWitness(asked, a) {
		return nil
	}
	t, err := linkedTable(ctx, c)
	switch {
	case err != nil:
		return err
	case t.Sites().Other.Cluster != asked.Other.Cluster:
		return errRelinked
	}
	return CheckPosition(ctx, c, t, positionAtWitness(a))
}
