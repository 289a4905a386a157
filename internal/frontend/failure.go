package frontend

import (
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
)

// These errors have the numbers of api.ErrThrottled, because all clients retry after that error.
var (
	errSaturated = api.ErrThrottled.Variant("saturated", api.PhraseOf(flow.ErrSaturated))
	errBacklog   = api.ErrThrottled.Variant("backlog", api.PhraseOf(flow.ErrBacklog))
)

// restNeedsOtherSite replaces the text of api.ErrSiteDown, which says that nothing was done.
var restNeedsOtherSite = api.PhraseOf(api.ErrPartial).Then(api.Phrasef("the rest needs the other site; see: cmq site status"))

// Refusal converts err, which the Backend returned for the action, to the API error for the client. internal is true if the failure
// was not the client's fault and should be logged.
//
// A request that had or may have had an effect gets the action's failure, or the error of its producer session. Both tell
// the client that the request may have been applied.
//
// An overloaded server answers 4420, with the cause if it is known, which makes clients retry. A server that cannot reach the responsible node
// answers ErrTryAnotherNode, which a front end may also signal in its own protocol, for example with HTTP status 503.
func Refusal(action Action, err error) (refusal *api.Error, internal bool) {
	lost := api.LossIn(err)
	if api.EffectOf(err) != api.EffectNone && !errors.Is(err, api.ErrSession) && !errors.Is(err, api.ErrRequestOld) {
		refusal = actions[action].failure
		if lost != nil {
			refusal = refusal.Variant(refusal.Reason, refusal.Then(lost.Phrase))
		} else if api.EffectOf(err) == api.EffectPartial && errors.Is(api.LastStep(err), api.ErrSiteDown) {
			refusal = refusal.Variant(refusal.Reason, refusal.Then(restNeedsOtherSite))
		}
		return refusal, true
	}
	if errors.As(err, &refusal) {
		return refusal, false
	}
	switch {
	case lost != nil:
		return lost, false
	case errors.Is(err, api.ErrNoContact):
		return api.ErrTryAnotherNode, false
	case errors.Is(err, flow.ErrSaturated):
		return errSaturated, false
	case errors.Is(err, flow.ErrBacklog):
		return errBacklog, false
	case errors.Is(err, api.ErrBusy):
		return api.ErrThrottled, false
	}
	return actions[action].failure, true
}

// RefusalForName returns the error that a CMQ client gets for a request on the queue or topic with this name. A name that only AWS
// clients can create is malformed for CMQ's API, unless such a queue or topic exists.
func RefusalForName(name string, refusal *api.Error) *api.Error {
	if api.HasFIFOSuffix(name) { // a CMQ client can give this name to a FIFO queue or topic
		return refusal
	}
	if refusal.Is(api.ErrQueueNotExist) && api.ValidQueueName(name) && !api.ValidName(name) {
		return api.ErrQueueName
	}
	if refusal.Is(api.ErrTopicNotExist) && api.ValidTopicName(name) && !api.ValidName(name) {
		return api.ErrTopicName
	}
	return refusal
}
