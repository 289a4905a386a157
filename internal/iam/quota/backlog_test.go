package quota

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// oneAccount is a Table.
type oneAccount api.Account

func (a *oneAccount) Permissions() uint64      { return 1 }
func (a *oneAccount) Accounts() []*api.Account { return []*api.Account{(*api.Account)(a)} }

func TestIncompleteCountOnlyRaisesTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		account := &oneAccount{Number: "1", Quotas: api.AccountQuotas{Backlog: 10}}
		e := &Exchange{Limiter: NewLimiter(clock.Real()), Table: func() Table { return account }, Clock: clock.Real()}
		e.DisksFull = func() bool { return false }
		e.Limiter.Set(map[string]*api.AccountQuotas{"1": &account.Quotas})
		counts := []struct {
			messages int64
			complete bool
		}{{10, false}, {0, false}, {0, true}, {0, true}}
		var fullBefore []bool
		ctx, stop := context.WithCancel(t.Context())
		e.StoredMessages = func(context.Context, []string) (map[string]int64, map[string]bool) {
			next := counts[len(fullBefore)]
			fullBefore = append(fullBefore, e.Limiter.CheckBacklog("1") != nil)
			if len(fullBefore) == len(counts) {
				stop()
			}
			return map[string]int64{"1": next.messages}, map[string]bool{"1": !next.complete}
		}
		e.CountBacklogs(ctx)
		require.Equal(t, []bool{false, true, true, false}, fullBefore)
	})
}
