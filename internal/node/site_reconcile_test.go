package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
)

func TestOldSiteListsWhatWasNotShippedAndEitherSiteBringsIt(t *testing.T) {
	ctx := timeout(t)
	a, b := startSite(t, 1).nodes[0], startSite(t, 2, func(o *Options) { o.KeepAudit = time.Hour }).nodes[0]
	q, err := a.router.CreateQueue(ctx, "1", "orders", cmq.QueueSettings{})
	require.NoError(t, err)
	linkSites(t, a, b)
	awaitSites(t, func() bool { return b.twinOf(ctx, "orders").Role == cmq.TwinStandby })
	send := func(body string) cmq.MsgID {
		ids, err := a.calls().Send(ctx, "1", "orders", [][]byte{[]byte(body)}, 0)
		require.NoError(t, err)
		return ids[0]
	}
	deleted := send("deleted there")
	awaitSites(t, func() bool { return b.twinOf(ctx, "orders").Mark.Messages == 1 })
	a.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
	got, err := a.calls().Receive(ctx, "1", "orders", 1, zero(), 0)
	require.NoError(t, err)
	_, err = a.calls().Delete(ctx, "1", "orders", cmq.HandlesOf(got))
	require.NoError(t, err)
	only := send("only there")

	order := cmq.SwitchID(0).Next(2)
	require.NoError(t, b.changeSites(ctx, "", func(s *cmq.Sites) error {
		s.Forced = &cmq.Switch{Order: order, To: 2, Forced: true, Only: []cmq.QueueID{q}, Began: 1, Heard: 1, Ended: 1}
		return nil
	}))
	_, err = b.doHere(ctx, cmq.Request{Shard: q.Shard(0), Call: &cmq.Twin{Step: cmq.TwinTake, Order: order}})
	require.NoError(t, err)
	var gaps []cmq.Gap
	for next := new(adminapi.GapsFrom); next != nil; {
		page, err := b.serveReconcile(ctx, &adminapi.Reconcile{Gaps: next})
		require.NoError(t, err)
		gaps, next = append(gaps, page.Gaps...), page.NextGaps
	}
	require.Len(t, gaps, 1)
	require.Equal(t, []cmq.MsgID{deleted}, gaps[0].Last)

	a.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})
	awaitSites(t, func() bool { return a.twinOf(ctx, "orders").Role == cmq.TwinStandby })
	ask := func(by cmq.Actor, lines cmq.Reconcile) (cmq.Reconciled, error) {
		answer, err := a.serveReconcile(cmq.As(ctx, by), &adminapi.Reconcile{There: true, Lines: &lines})
		return answer.Lines, err
	}
	_, err = ask(cmq.Actor{Account: cmq.Operators, Key: "AKIDoperator"}, cmq.Reconcile{Bodies: true})
	require.Equal(t, errNoBodies, err)
	local := cmq.Actor{Account: cmq.Operators, Address: "127.0.0.1:1"}
	page, err := ask(local, cmq.Reconcile{Bodies: true})
	require.NoError(t, err)
	require.Len(t, page.Lines, 2)
	require.Equal(t, []any{cmq.OnlyThere, only, "orders", "only there"}, []any{page.Lines[0].Kind, page.Lines[0].ID, page.Lines[0].Queue, string(page.Lines[0].Body)})
	require.Equal(t, []any{cmq.DeletedThere, deleted, cmq.HereWaiting}, []any{page.Lines[1].Kind, page.Lines[1].ID, page.Lines[1].Here})
	awaitSites(t, func() bool { return b.uncertainCount() == 2 })

	for _, how := range []cmq.Settlement{cmq.Brought, cmq.Dropped} {
		page, err = ask(local, cmq.Reconcile{Settle: how})
		require.NoError(t, err)
		require.EqualValues(t, 1, page.Done)
	}
	got, err = b.calls().Receive(ctx, "1", "orders", 16, zero(), 0)
	require.NoError(t, err)
	require.Len(t, got, 1)
	require.Equal(t, only, got[0].ID)
	audit, err := b.auditLines(ctx, time.Unix(0, 0))
	require.NoError(t, err)
	var actions []string
	for _, line := range audit {
		if record, _ := cmq.ReadPayload[cmq.Audited](line); record.Address == local.Address {
			actions = append(actions, record.Action)
		}
	}
	require.Equal(t, []string{"ExportUncertainMessages", "SettleUncertainMessages", "SettleUncertainMessages"}, actions)
}
