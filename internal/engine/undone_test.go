package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestDeleteOfAnUndoneDeliveryIsMarked(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.send("deleted before the fork", "in flight at the fork", "delivered after the fork")
	replicated := p.a.receive(2)
	p.a.delete(replicated[0].Handle)
	p.flow()
	p.partition(true)
	p.a.send("sent after the fork")
	undone := p.a.receive(2)
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	remove := func(m api.Message) *api.Error {
		return p.b.do(api.Request{Call: &api.Delete{Handles: []api.Handle{m.Handle}, Receipts: []api.Receipt{m.Receipt}}}).Errors[0]
	}

	first, _ := p.b.submit(api.Request{Call: &api.Delete{
		Handles: []api.Handle{undone[0].Handle}, Receipts: []api.Receipt{undone[0].Receipt},
	}})
	p.b.propose()
	p.b.applyHeld()
	require.Zero(t, first.n, "the fork snapshot is decoded off the loop")
	require.True(t, p.b.m.OwesReplies())
	p.b.runBackground()
	require.Equal(t, []*api.Error{api.ErrHandleUndone}, first.got.Reply.Errors)

	require.Equal(t, api.ErrMessageGone, remove(replicated[0]), "a repeated delete")
	require.Nil(t, remove(replicated[1]))
	require.Equal(t, api.ErrMessageGone, remove(replicated[1]), "a repeated delete")
	require.Equal(t, api.ErrHandleUndone, remove(undone[0]))
	require.Equal(t, api.ErrHandleUndone, remove(undone[1]))
	require.Equal(t, []*api.Error{api.ErrHandleInvalid}, p.b.delete(undone[1].Handle), "without a receipt the error is unchanged")

	again := p.b.receive(1)[0]
	require.Nil(t, remove(again))
	require.Equal(t, api.ErrMessageGone, remove(again), "a repeated delete of the new epoch")

	p.partition(false)
	p.a.mirror(api.MirrorControl{Step: api.MirrorDemote, SwitchID: 18})
	p.a.mirror(api.MirrorControl{Step: api.MirrorReported, SwitchID: 18})
	p.pass(3 * time.Second)
	require.Nil(t, p.b.mirrorStatus().ForkPoint)
	require.Equal(t, api.ErrHandleUndone, remove(undone[1]), "the report can still restore the message")
}
