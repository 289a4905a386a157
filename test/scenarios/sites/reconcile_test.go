package sites

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestOldSiteReportsUnreplicatedMessagesAndEitherSiteRestoresThem(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx := nodetest.Context(t)
		a, b := nodetest.StartSite(t, 1, 1).Node(1), nodetest.StartSite(t, 2, 1, func(o *node.Options) { o.KeepAudit = time.Hour }).Node(1)
		q, err := a.Router.CreateQueue(ctx, "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		nodetest.LinkSites(t, a, b)
		nodetest.Await(t, func() bool { return b.MirrorOf(ctx, "orders").Role == api.MirrorStandby })
		send := func(body string) api.MsgID {
			ids, err := a.Calls().Send(ctx, "1", "orders", [][]byte{[]byte(body)}, 0)
			require.NoError(t, err)
			return ids[0]
		}
		deleted := send("deleted there")
		nodetest.Await(t, func() bool { return b.MirrorOf(ctx, "orders").Position.Messages == 1 })
		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		got, err := a.Calls().Receive(ctx, "1", "orders", 1, new(time.Duration), 0)
		require.NoError(t, err)
		_, err = a.Calls().Delete(ctx, "1", "orders", api.HandlesOf(got))
		require.NoError(t, err)
		only := send("only there")

		order := api.SwitchID(0).Next(2)
		require.NoError(t, b.Site.Metadata.ChangeSites(ctx, "", func(s *api.Sites) error {
			s.Failover = &api.Switch{SwitchID: order, To: 2, Forced: true, Only: []api.QueueID{q}, Began: 1, LastContact: 1, Ended: 1}
			return nil
		}))
		_, err = b.Router.Here(ctx, api.Request{Shard: q.Shard(0), Call: &api.MirrorControl{Step: api.MirrorPromote, SwitchID: order}})
		require.NoError(t, err)
		var gaps []api.FailoverGap
		for next := new(adminapi.GapsFrom); next != nil; {
			page, err := b.Site.Reports.Reconcile(ctx, &adminapi.Reconcile{Gaps: next})
			require.NoError(t, err)
			gaps, next = append(gaps, page.Gaps...), page.NextGaps
		}
		require.Len(t, gaps, 1)
		require.Equal(t, []api.MsgID{deleted}, gaps[0].LastIDs)

		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})
		nodetest.Await(t, func() bool { return a.MirrorOf(ctx, "orders").Role == api.MirrorStandby })
		ask := func(by api.Actor, lines api.Reconcile) (api.ReportPage, error) {
			answer, err := a.Site.Reports.Reconcile(api.WithActor(ctx, by), &adminapi.Reconcile{OtherSite: true, Entries: &lines})
			return answer.Page, err
		}
		_, err = ask(api.Actor{Account: api.Operators, Key: "AKIDoperator"}, api.Reconcile{Bodies: true})
		require.ErrorContains(t, err, "no permission to read message bodies")
		require.Equal(t, adminapi.CodeForbidden, adminapi.CodeOf(err))
		local := api.Actor{Account: api.Operators, Address: "127.0.0.1:1"}
		page, err := ask(local, api.Reconcile{Bodies: true})
		require.NoError(t, err)
		require.Len(t, page.Entries, 2)
		require.Equal(t, []any{api.OnlyAtOldSite, only, "orders", "only there"}, []any{page.Entries[0].Kind, page.Entries[0].ID, page.Entries[0].Queue, string(page.Entries[0].Body)})
		require.Equal(t, []any{api.DeletedAtOldSite, deleted, api.NewSiteWaiting}, []any{page.Entries[1].Kind, page.Entries[1].ID, page.Entries[1].NewSite})
		nodetest.Await(t, func() bool { return b.Site.Reports.UncertainCount() == 2 })

		for _, how := range []api.Settlement{api.Restored, api.Dropped} {
			page, err = ask(local, api.Reconcile{Settle: how})
			require.NoError(t, err)
			require.EqualValues(t, 1, page.Done)
		}
		got, err = b.Calls().Receive(ctx, "1", "orders", 16, new(time.Duration), 0)
		require.NoError(t, err)
		require.Len(t, got, 1)
		require.Equal(t, only, got[0].ID)
		audit, err := fixture.AuditLines(ctx, b)
		require.NoError(t, err)
		var actions []string
		for _, line := range audit {
			if record, _ := api.ReadPayload[api.Audited](line); record.Address == local.Address {
				actions = append(actions, record.Action)
			}
		}
		require.Equal(t, []string{"ExportUncertainMessages", "SettleUncertainMessages", "SettleUncertainMessages"}, actions)
	})
}

// sitesWithOrders starts two linked sites, with the queue "orders" at the first.
func sitesWithOrders(t *testing.T) (a, b *nodetest.Node) {
	options := func(o *node.Options) { o.LeaseTerm = time.Second }
	a, b = nodetest.StartSite(t, 1, 1, options).Node(1), nodetest.StartSite(t, 2, 1, options).Node(1)
	nodetest.LinkSites(t, a, b)
	_, err := a.Router.CreateQueue(nodetest.Context(t), "1", "orders", api.QueueSettings{})
	require.NoError(t, err)
	nodetest.Await(t, func() bool { return b.MirrorOf(t.Context(), "orders").Role == api.MirrorStandby })
	return a, b
}

func TestReportAtTheOtherSiteIsShownAndBlocksUnlink(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx := nodetest.Context(t)
		a, b := sitesWithOrders(t)
		unlink := func(n *nodetest.Node) (*adminapi.Link, error) {
			return n.Site.Linker.ChangeLink(ctx, &adminapi.LinkChange{Do: adminapi.Unlink, DryRun: true})
		}
		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		_, err := a.Calls().Send(ctx, "1", "orders", [][]byte{[]byte("only there")}, 0)
		require.NoError(t, err)
		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, b)
		_, err = unlink(b)
		require.ErrorContains(t, err, "site-1 has not completed the reconciliation report")

		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})
		a.MustSwitch(t, adminapi.SwitchChange{}, b)
		_, err = a.Site.Linker.ChangeLink(ctx, &adminapi.LinkChange{Do: adminapi.Unlink})
		require.ErrorContains(t, err, "site-2 has unsettled entries in its reconciliation report (1)")
		page, err := a.Site.Reports.ListUncertain(ctx, new(adminapi.ListUncertain))
		require.NoError(t, err)
		require.Len(t, page.Entries, 1)

		page, err = a.Site.Reports.SettleUncertain(ctx, &adminapi.SettleUncertain{Settle: api.Restored, Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite}})
		require.NoError(t, err)
		require.EqualValues(t, 1, page.Done)
		preview, err := unlink(a)
		require.NoError(t, err)
		require.Empty(t, preview.Abandoned)

		fixture.Disconnect(a, b)
		nodetest.Await(t, func() bool { return !a.Site.Link.Up() })
		preview, err = unlink(a)
		require.NoError(t, err)
		require.Len(t, preview.Abandoned, 1)
		require.Contains(t, preview.Abandoned[0], "unlinking abandons its reconciliation report")
	})
}

func TestPartialFailoverReappliesSettingsToPromotedQueues(t *testing.T) {
	t.Parallel()
	for name, cut := range map[string]bool{"the metadata had arrived": false, "the metadata arrives later": true} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				ctx := nodetest.Context(t)
				a, b := sitesWithOrders(t)
				change := func(commands ...meta.Command) {
					for _, c := range commands {
						_, err := a.Meta.Commit(ctx, c)
						require.NoError(t, err)
					}
					nodetest.Await(t, func() bool { return len(a.Meta.Table().Tasks()) == 0 })
				}
				settled := func() bool {
					table := b.Meta.Table()
					// a drop waits for the mirror
					open := slices.ContainsFunc(table.Tasks(), func(task meta.Task) bool { return task.Kind != meta.DropShard })
					return table.GlobalSync().Version == a.Meta.Table().GlobalSync().Version && !open
				}
				subscribe := func(name string) meta.Command {
					return &meta.Subscribe{Owner: "1", Topic: "news", Name: name, Settings: api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("nowhere")}}
				}
				change(&meta.CreateTopic{Owner: "1", Name: "news"}, subscribe("ended"))
				topic := a.Meta.Table().Topic("1", "news").ID.Shard()
				ended, begun := (topic.Queue() + 1).Shard(0), (topic.Queue() + 2).Shard(0)
				nodetest.Await(t, func() bool {
					reply, err := b.Router.Here(ctx, api.Request{Shard: topic, Call: &api.MirrorControl{Step: api.MirrorGetStatus, Topic: true}})
					require.NoError(t, err)
					s, _ := api.ReadPayload[api.MirrorStatus](reply.Payload)
					return s.Role == api.MirrorStandby && settled()
				})

				a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
				if cut {
					fixture.Disconnect(a, b)
				}
				change(&meta.SetQueue{Owner: "1", Name: "orders", Settings: api.QueueSettings{SiteMode: new(api.SiteDegrade)}},
					subscribe("begun"), &meta.Unsubscribe{Owner: "1", Topic: "news", Name: "ended"})
				nodetest.Await(t, func() bool { return cut && !b.Site.Link.Up() || !cut && settled() })
				require.Equal(t, api.SiteAsync, b.MirrorOf(ctx, "orders").Mode)
				only := []adminapi.Subject{{Name: "orders"}, {Name: "news", Topic: true}}
				b.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true, Only: only}, b)
				if cut {
					nodetest.Heal(a.Machine)
				}

				has := func(shard api.ShardID) bool {
					reply, err := b.Router.Here(ctx, api.Request{Shard: shard, Call: new(api.Status)})
					return err == nil && reply.Err == nil
				}
				nodetest.Await(t, func() bool { return b.MirrorOf(ctx, "orders").Mode == api.SiteDegrade })
				nodetest.Await(t, func() bool { return has(begun) })
				nodetest.Await(t, func() bool { return !has(ended) })
			})
		})
	}
}
