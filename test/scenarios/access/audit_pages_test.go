package access

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	adminserver "github.com/opencmq/cmq/internal/admin/server"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// TestAuditPages also checks that a page reads only about as many records as it returns.
func TestAuditPages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		n := c.Node(1)
		record := func(count int) {
			notes := make([]api.AuditCount, count)
			for i := range notes {
				notes[i] = api.AuditCount{Action: "SendMessage", On: fmt.Sprint("queue q", i), Refusal: "no right", Times: 1}
			}
			require.Empty(t, n.Audit.Submit(t.Context(), notes))
		}
		record(3000)
		require.Eventually(t, func() bool {
			pending, err := n.Router.Do(t.Context(), api.ControllerSet, api.Request{Shard: api.AuditLedger.Outbox(api.ControllerSet), Call: &api.TransferList{Max: 1}})
			return err == nil && len(pending.Messages) == 0
		}, nodetest.StepTimeout, 10*time.Millisecond)

		var read atomic.Int64
		counting := n.AdminClientWith(func(cfg *adminserver.Config) {
			cfg.Node.Do = func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
				reply, err := n.Router.Do(ctx, set, req)
				if _, peeks := req.Call.(*api.Peek); peeks && err == nil {
					result, _ := api.ReadPayload[api.PeekResult](reply.Payload)
					read.Add(int64(result.Searched))
				}
				return reply, err
			}
		})
		first := fixture.MustGet(t, counting, adminapi.ListAuditRecords, "limit=10")
		require.Equal(t, "queue q2999", first.Records[0].On)
		require.Len(t, fixture.MustGet(t, counting, adminapi.ListAuditRecords, "limit=10&cursor="+first.Next).Records, 10)
		require.Positive(t, read.Load())
		require.Less(t, read.Load(), int64(600))

		record(50) // the first page may find these in the outbox, and later pages in the ledger
		var numbers []uint64
		for query := (url.Values{"limit": {"37"}}); ; {
			page := fixture.MustGet(t, operator, adminapi.ListAuditRecords, query.Encode())
			for _, r := range page.Records {
				numbers = append(numbers, r.Number)
			}
			if page.Next == "" {
				break
			}
			query.Set("cursor", page.Next)
			record(1)
		}
		slices.Reverse(numbers)
		require.Greater(t, len(numbers), 3050)
		for i, number := range numbers {
			require.EqualValues(t, i, number)
		}

		page := fixture.MustGet(t, operator, adminapi.ListAuditRecords, "only=changes")
		require.NotEmpty(t, page.Next, "the work for one page is limited")
		require.Len(t, fixture.MustGet(t, operator, adminapi.ListAuditRecords, "search=Q2998").Records, 1)
		for _, bad := range []string{"limit=0", "limit=1001", "cursor=x", "only=all", "queue=q", "from=yesterday"} {
			query, _ := url.ParseQuery(bad)
			_, err := adminapi.ListAuditRecords.Call(t.Context(), operator, query)
			require.Equal(t, adminapi.CodeInvalidRequest, adminapi.CodeOf(err), bad)
		}
	})
}

func TestUsageAndAuditNameDeletedAccountsAndUsers(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		shop := newTeam(c, "payments")
		shop.createQueue(t, "q")
		_, err := shop.sdk.Queue("q").Send(t.Context(), "a")
		require.NoError(t, err)
		require.Equal(t, "payments", fixture.MustGet(t, shop.admin, adminapi.GetUsage, "by=account").Rows[0].AccountName)
		own := fixture.MustGet(t, shop.admin, adminapi.ListAuditRecords, "search=CreateUser").Records
		require.Equal(t, api.Actor{Account: api.Operators}, own[0].Actor, "an account does not see the operator's key or address")

		require.NoError(t, shop.sdk.DeleteQueue(t.Context(), "q"))
		mustPost(t, operator, adminapi.ChangeUser, adminapi.UserChange{Do: "delete", Account: "payments", User: "payments-admin"})
		mustPost(t, operator, adminapi.ChangeAccount, adminapi.AccountChange{Do: "delete", Account: "payments"})
		require.Equal(t, "payments", fixture.MustGet(t, operator, adminapi.GetUsage, "by=account&account=payments").Rows[0].AccountName)
		var lines []string
		for _, r := range fixture.MustGet(t, operator, adminapi.ListAuditRecords, "account=payments&limit=3").Records {
			lines = append(lines, r.CallerName()+" "+r.Action+" "+r.Target)
		}
		require.Equal(t, []string{" DeleteAccount account payments", " DeleteUser user payments-admin", "payments/payments-admin DeleteQueue queue payments/q"}, lines)
	})
}
