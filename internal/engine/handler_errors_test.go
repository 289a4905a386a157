package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

func newRigWithPolicy(t *testing.T, policy api.DeadLetterPolicy) *rig {
	r := newRig(t)
	r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	r.open(func(a *api.ShardAttributes) { a.DeadLetter = policy })
	return r
}

func (r *rig) reportFailure(m api.Message, text string) {
	reply := r.do(api.Request{Call: &api.ChangeVisibility{Handles: []api.Handle{m.Handle}, Failure: text}})
	require.Nil(r.t, reply.Err)
}

// deadCauses returns the cause and the error of each message on the transfer list, by its body.
func (r *rig) deadCauses() map[string]string {
	reply := r.do(api.Request{Call: &api.TransferList{Max: 10}})
	info, err := api.ReadPayload[api.TransferListInfo](reply.Payload)
	require.NoError(r.t, err)
	causes := map[string]string{}
	for i := range reply.Messages {
		cause, why := info.CauseOf(i, &reply.Messages[i])
		causes[string(reply.Messages[i].Body)] = string(cause) + "/" + why
	}
	return causes
}

func TestDeadLetterHasTheErrorOfItsLastReceive(t *testing.T) {
	r := newRigWithPolicy(t, api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyReceives, MaxReceiveCount: 2})
	r.send("reported", "silent", "given up", "deleted")
	for _, m := range r.receive(4) {
		r.reportFailure(m, "first")
	}
	require.Empty(t, r.m.handlerErrors.order, "these messages get another receive")
	r.pass(31 * time.Second)
	last := r.receive(4)
	r.reportFailure(last[0], "no customer")
	r.reportFailure(last[2], "no customer")
	r.delete(last[3].Handle)
	r.do(api.Request{Call: &api.DeadLetterNow{Handles: []api.Handle{last[2].Handle}, Reason: "no customer"}})
	r.m.Follow()
	r.m.Lead(r.term)
	r.pass(31 * time.Second)
	require.Equal(t, map[string]string{
		"reported": "maxReceiveCount/handler failed: no customer",
		"silent":   "maxReceiveCount/",
		"given up": "consumer/no customer",
	}, r.deadCauses())

	r.do(api.Request{Call: &api.DropShard{}})
	require.Empty(t, r.m.handlerErrors.texts)
}

func TestDeadLetterByAgeHasTheLatestError(t *testing.T) {
	r := newRigWithPolicy(t, api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyAge, MaxTimeToLive: 5 * time.Minute})
	r.send("old")
	for _, text := range []string{"first", "second"} {
		r.reportFailure(r.receive(1)[0], text)
		r.pass(31 * time.Second)
	}
	r.pass(5 * time.Minute)
	require.Equal(t, map[string]string{"old": "maxTimeToLive/handler failed: second"}, r.deadCauses())
}

func TestOldestHandlerErrorsAreForgotten(t *testing.T) {
	var h handlerErrors
	other := api.QueueID(8).Shard(0)
	h.add(other, command.LaneSeq{}, "oldest")
	for seq := range uint64(maxHandlerErrors + 1) {
		h.add(testShard, command.LaneSeq{Seq: seq}, "x")
	}
	require.NotContains(t, h.texts, other)
	require.Len(t, h.texts[testShard], maxHandlerErrors)
	dead := []broker.InTransit{{Seq: 0}, {Seq: maxHandlerErrors}}
	require.Equal(t, map[int]string{1: "handler failed: x"}, h.errorsOf(testShard, dead))
}
