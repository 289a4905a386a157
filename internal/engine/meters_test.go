package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// An hour's usage reaches the ledger even if there is no traffic when the hour ends, and across a change of leader.
func TestHourGoesToTheLedger(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("a", "bcd")
	r.restart()
	r.delete(r.receive(1)[0].Handle)
	sums := func(list []uint64) (sum api.Counts) {
		api.ReadMetered(list, func(one *api.Metered) {
			require.EqualValues(t, testShard, one.Shard)
			sum.Add(&one.Counts)
		})
		sum.ByteSeconds = 0
		return sum
	}
	want := api.Counts{Requests: 3, In: 2, InBytes: 4, Out: 1, OutBytes: 1, Deleted: 1} // with the delete, the leader corrects the estimate of 2 bytes, which was the average
	now := r.do(api.Request{Call: &api.ReadMeters{}})
	require.Equal(t, want, sums(now.Meters))

	outbox := api.UsageLedger.Outbox(r.m.cfg.Set)
	ledger, set := outbox.Outbox()
	require.Equal(t, api.UsageLedger, ledger)
	require.Equal(t, r.m.cfg.Set, set)
	head := func() *api.Reply { return r.do(api.Request{Shard: outbox, Call: &api.TransferList{Max: 9}}) }
	require.Empty(t, head().Messages)
	r.pass(time.Hour)
	dead := head()
	require.Len(t, dead.Messages, 1)
	require.Equal(t, api.UsageLedger, dead.Destination)
	number, list, ok := broker.DecodeMetered(dead.Messages[0].Body)
	require.True(t, ok)
	require.Equal(t, now.FirstTransfer, number)
	require.Equal(t, want, sums(list))
	require.Equal(t, want, sums(r.do(api.Request{Call: &api.ReadMeters{}}).Meters), "as long as it may not have arrived")

	require.Nil(t, r.do(api.Request{Shard: outbox, Call: &api.Forget{Number: number + 1}}).Err)
	require.Empty(t, head().Messages)
	after := r.do(api.Request{Call: &api.ReadMeters{}})
	require.Equal(t, number+1, after.FirstTransfer)
	require.Zero(t, sums(after.Meters))
}

func TestJoinedRequestsCountEach(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.do(api.Request{Call: &api.Send{Bodies: [][]byte{{1}, {2}, {3}}, Joined: true}})
	got := r.do(api.Request{Call: &api.Receive{Max: 5, Joined: true}})
	r.do(api.Request{Call: &api.Delete{Handles: append(got.Deliveries(), 1), Joined: true}})
	requests := uint64(0)
	api.ReadMetered(r.do(api.Request{Call: &api.ReadMeters{}}).Meters, func(one *api.Metered) { requests += one.Counts.Requests })
	require.EqualValues(t, 9, requests)
}

func TestBytesOutEqualBytesInAfterSwitchovers(t *testing.T) {
	attributes := []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g"})}
	for name, isPrepared := range map[string]bool{"sent": false, "prepared": true} {
		t.Run(name, func(t *testing.T) {
			p := twoSites(t, api.SiteWait, func(a *api.ShardAttributes) {
				a.Groups.FIFO = !isPrepared
				a.Transaction = api.TransactionPolicy{On: isPrepared, FirstQueryInterval: time.Hour, MaxQueryCount: 1}
			})
			var commits []api.Decision
			for _, body := range []string{"a long message", "short"} {
				bodies := [][]byte{[]byte(body)}
				if !isPrepared {
					p.served(&api.Send{Bodies: bodies, Attributes: attributes})
					continue
				}
				headers := []api.PackedAttributes{api.PackedFrom([]byte(`{"a":"b"}`))}
				id := p.served(&api.Prepare{Bodies: bodies, Attributes: headers, Interval: time.Hour}).IDs[0]
				commits = append(commits, api.Decision{ID: id, Commit: true})
			}
			p.a.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 17})
			p.flow()
			if isPrepared {
				p.through(p.b, &api.Decide{Decisions: commits})
			}
			first := p.through(p.b, &api.Receive{Max: 1}) // counts with the average size until it is corrected
			p.b.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 34})
			p.flow()
			p.served(&api.Delete{Handles: first.Deliveries()})
			p.served(&api.Delete{Handles: p.served(&api.Receive{Max: 1}).Deliveries()})

			var sum api.Counts
			for _, r := range []*rig{p.a, p.b} {
				_, list := r.m.Broker().Meters(r.now)
				api.ReadMetered(list, func(one *api.Metered) { sum.Add(&one.Counts) })
			}
			require.EqualValues(t, 2, sum.Out)
			require.Equal(t, sum.InBytes, sum.OutBytes)
		})
	}
}
