package broker

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

// TestBytesOfGroups is like TestBytes for groups, priorities, deduplication ids, receive attempts and the backoff before a retry.
func TestBytesOfGroups(t *testing.T) {
	for kind, groups := range map[string]api.GroupPolicy{"FIFO": {FIFO: true}, "fair": {MaxInFlight: 2, MaxGroups: 8}} {
		r := &groupRig{rig: newRig(t), now: 1_000_000}
		r.do(&api.RaiseLevel{Level: featureGroups})
		require.Nil(t, r.do(&api.OpenShard{Version: 1, Attributes: api.ShardAttributes{
			VisibilityTimeout: 30 * time.Second, MsgRetention: time.Hour, Groups: groups,
			Dedup:   api.DedupPolicy{Window: time.Minute, PerGroup: groups.FIFO},
			Backoff: api.Backoff{Delay: time.Second, MaxDelay: 5 * time.Second},
		}}).Err)
		random := rand.New(rand.NewPCG(5, 6))
		for range 400 {
			r.randomStep(random, groups.FIFO)
		}
		golden.Bytes(t, "image of a "+kind+" queue after 400 steps", featureGroups, r.b.Encode())
	}
}

// TestBytesOfDelaysInGroups pins held lanes, the exact delays of a FIFO group, and the flag for dead letters in order.
func TestBytesOfDelaysInGroups(t *testing.T) {
	for kind, change := range map[string]func(*api.ShardAttributes){"FIFO": fifo, "fair": fair} {
		r := newGroupRigAt(t, api.Level4, change)
		keys := []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g"})}
		for _, delay := range []time.Duration{0, time.Minute, time.Second} {
			require.Nil(t, r.do(&api.Send{Bodies: bodies(1), Attributes: keys, Delay: delay, GroupedDelay: true}).Err)
		}
		require.Len(t, r.receive(&api.Receive{Max: 1, OrderedDeadLetters: true}), 1)
		golden.Bytes(t, "image of a "+kind+" queue with delayed messages in a group", featureGroupedDelays, r.b.Encode())
	}
}

// TestBytesOfChangedMessages pins a pause, the mark of a failed push, and a message that is moved by its id.
func TestBytesOfChangedMessages(t *testing.T) {
	r := newGroupRigAt(t, api.Level4, fifo)
	r.send("g", "failed", "moved")
	r.receive(&api.Receive{Max: 1})
	require.Nil(t, r.do(&api.ChangeVisibility{Handles: []api.Handle{r.handles["failed"]}, Lock: time.Hour, UntilRetry: true}).Errors[0])
	require.Nil(t, r.change("moved", api.ChangeMessage{Change: api.ChangeMove, To: 8}))
	attributes, version, _ := r.b.Attributes(groupShard)
	attributes.Paused = true
	require.Nil(t, r.do(&api.SetShard{Version: version + 1, Attributes: attributes}).Err)
	golden.Bytes(t, "image of a paused queue with changed messages", featureMessageChanges, r.b.Encode())
}

func TestBytesOfWaitingDeadLetters(t *testing.T) {
	r := newGroupRigAt(t, api.Level5, func(a *api.ShardAttributes) {
		a.Groups.FIFO, a.DeadLetter = true, api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 5}
	})
	r.send("g", "a", "b")
	r.receive(&api.Receive{Max: 2, ReceiveOptions: api.AllReceiveOptions})
	require.Nil(t, r.do(&api.DeadLetterNow{Handles: []api.Handle{r.handles["b"]}, Reason: "bad", InOrder: true}).Errors[0])
	golden.Bytes(t, "image of a queue with a waiting dead letter", featureWaitingDeadLetters, r.b.Encode())
}

func TestBytesOfExcusedRetries(t *testing.T) {
	r := newGroupRigAt(t, api.SetLevel(api.FeatureFairness), withLongBackoff)
	r.send("g", "waits", "locked")
	r.receive(fairReceive(api.QueueFairness, 1))
	r.relock("waits", 0)
	r.receive(fairReceive(api.QueueFairness, 1))
	snapshot := r.b.shards[groupShard].AppendSnapshot(nil)
	golden.Bytes(t, "shard with an excused retry", api.SetLevel(api.FeatureFairness), snapshot)
}

// randomStep sends a message with keys, or receives messages and deletes or releases some of them.
func (r *groupRig) randomStep(random *rand.Rand, fifo bool) {
	r.now += random.Int64N(500)
	if random.IntN(4) > 0 {
		keys := api.MessageKeys{GroupID: fmt.Sprint(random.IntN(20)), DedupID: fmt.Sprint(random.IntN(200))}
		if !fifo {
			keys.Priority = api.Priority(random.IntN(api.Priorities))
		}
		delay := time.Duration(random.IntN(8)/7) * time.Minute
		require.Nil(r.t, r.do(&api.Send{Bodies: bodies(1), Attributes: []api.PackedAttributes{api.PackedAttributes{}.WithKeys(keys)}, Delay: delay}).Err)
		return
	}
	var handles []api.Handle
	for _, d := range r.do(&api.Receive{Max: 3, ReceiveOptions: api.AllReceiveOptions, Attempt: api.NewDedupHash(fmt.Sprint(random.IntN(300)))}).Deliveries {
		handles = append(handles, d.Handle)
	}
	for _, handle := range handles {
		switch random.IntN(3) {
		case 0:
			r.do(&api.Delete{Handles: []api.Handle{handle}})
		case 1:
			r.do(&api.ChangeVisibility{Handles: []api.Handle{handle}})
		}
	}
}
