package sns

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// ReplayPolicy starts a replay. Its text is stored, and a policy with the same start changes nothing, because programs
// subscribe at each start, and SDKs repeat requests.
const replayAttribute = api.ReplayPolicyAttribute

// parseReplayPolicy returns the start of a ReplayPolicy in Unix milliseconds, or nil for "" and "{}".
func parseReplayPolicy(text string) (from *int64, err error) {
	if withoutEmptyObject(text) == "" {
		return nil, nil
	}
	var policy struct{ PointType, StartingPoint, EndingPoint string }
	if checkText(replayAttribute, text, maxValueBytes) != nil || !awscall.DecodeStrictly(text, &policy) {
		return nil, invalid(replayAttribute, "The value must be a JSON object with the members PointType and StartingPoint.")
	}
	start, err := time.Parse(time.RFC3339, policy.StartingPoint)
	switch {
	case policy.PointType != "Timestamp":
		return nil, invalid(replayAttribute, "PointType must be Timestamp.")
	case err != nil:
		return nil, invalid(replayAttribute, "StartingPoint must be a time such as 2027-01-04T10:00:00Z.")
	case policy.EndingPoint != "":
		return nil, invalid(replayAttribute, "cmq does not support EndingPoint. Omit it: a replay then continues up to the "+
			"present, and the subscription gets the new messages after it.")
	}
	return new(start.UnixMilli()), nil
}

// storedReplayStart returns the start of the subscription's ReplayPolicy, or nil if it has none.
func storedReplayStart(s *api.Subscription) *int64 {
	from, _ := parseReplayPolicy(s.SNS.Stored.Map()[replayAttribute])
	return from
}

func sameStart(a, b *int64) bool { return a == b || (a != nil && b != nil && *a == *b) }

// setReplayPolicy starts the replay that a new policy asks for. If from is nil, it cancels that of the stored policy.
// The caller stores the text afterwards, so that a request that fails in between can be repeated.
func (c call) setReplayPolicy(ctx context.Context, t *topic, s *api.Subscription, from *int64) error {
	stored := storedReplayStart(s)
	switch {
	case sameStart(from, stored):
		return nil
	case !s.Format.OfSNS() || s.Account() != c.Caller.Principal.Account(): // the text could not be stored
		return invalid(replayAttribute, "A CMQ client or another account has created the subscription. Start its replay with: "+
			"cmq subscription rewind")
	}
	if _, denied := c.Backend().Authorize(&c.Caller, frontend.RewindSubscription, t.address.name, ""); denied != nil {
		return denied // also if the replay needs no change
	}
	latest, err := c.latestReplay(ctx, t)
	if err != nil {
		return err
	}
	var running *int64
	if latest != nil && latest.State == api.ReplayRunning {
		running = new(latest.From.UnixMilli())
	}
	switch {
	case from == nil && sameStart(running, stored):
		_, err = c.Backend().CancelReplay(ctx, t.target)
	case from != nil && !sameStart(running, from):
		_, err = c.Backend().RewindSubscription(ctx, t.target, time.UnixMilli(*from))
	}
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Equal(api.ErrNoReplay) { // it has just finished
		return nil
	}
	return err
}

// latestReplay asks the topic's set about the subscription that is the target of t. It returns nil if that has had no replay.
func (c call) latestReplay(ctx context.Context, t *topic) (*api.ReplayStatus, error) {
	s, _, err := c.Backend().SubscriptionAttributes(ctx, t.target)
	if err != nil {
		return nil, err
	}
	return s.Push.Status.Replay, nil
}

// showReplayStatus returns the attribute ReplayStatus. A replay that has skipped messages is not "Completed".
func showReplayStatus(r *api.ReplayStatus) string {
	switch {
	case r == nil || r.WaitsFor == api.ReplayAwaitsConfirmation:
		return "Pending"
	case r.State == api.ReplayRunning:
		return "In progress"
	case r.State == api.ReplayFinished && r.Missed == 0:
		return "Completed"
	}
	return "Failed"
}
