package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// levelOf returns the feature level at which the entry at index was written.
func (r *rig) levelOf(index uint64) api.SetLevel {
	batch, err := command.Parse(r.log[index])
	require.NoError(r.t, err)
	return batch.Level
}

func (r *rig) raise(level api.SetLevel) *api.Reply {
	return r.do(api.Request{Call: &api.RaiseLevel{Level: level}})
}

func TestNothingIsWrittenAboveTheLevelInForce(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	require.Equal(t, api.SetLevel(api.FloorLevel), r.levelOf(r.index))

	raised, _ := r.submit(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	r.propose()
	sent, _ := r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("on its way")}}})
	r.propose()
	r.applyHeld()
	require.Equal(t, api.SetLevel(api.NewestLevel), raised.got.Reply.Level)
	require.Len(t, sent.got.Reply.IDs, 1)
	require.Equal(t, api.SetLevel(api.FloorLevel), r.levelOf(r.index-1), "the entry that raises the level")
	require.Equal(t, api.SetLevel(api.FloorLevel), r.levelOf(r.index), "an entry proposed before the level was in force")

	r.send("behind it")
	require.Equal(t, api.SetLevel(api.NewestLevel), r.levelOf(r.index))
	require.Equal(t, []string{"on its way", "behind it"}, bodies(r.receive(9)))
}

func TestLevelIsReportedAndNeverDecreases(t *testing.T) {
	r := newRig(t)
	require.Equal(t, api.SetLevel(api.FloorLevel), r.raise(0).Level)
	require.Equal(t, api.SetLevel(api.NewestLevel), r.raise(api.NewestLevel).Level)
	index := r.index
	require.Equal(t, api.SetLevel(api.NewestLevel), r.raise(api.NewestLevel).Level)
	require.Equal(t, api.SetLevel(api.NewestLevel), r.raise(api.FloorLevel).Level)
	require.Equal(t, index, r.index, "nothing is written for what is so already")
	require.Equal(t, api.ErrParameters, r.raise(api.NewestLevel+1).Err)
	require.Empty(t, r.m.views.byID, "no view is left of a shard that there is not")
}

func (r *rig) sendDelayed(delay time.Duration, body string) *api.Error {
	return r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte(body)}, Delay: delay}}).Err
}

func TestRetentionOfDelayedMessagesCountsFromWhenTheyAreDue(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.MsgRetention = time.Minute })
	require.Nil(t, r.sendDelayed(59*time.Second, "due soon"))
	require.Nil(t, r.sendDelayed(3*time.Minute, "read"))
	require.Nil(t, r.sendDelayed(3*time.Minute, "too late"))
	require.Nil(t, r.sendDelayed(30*24*time.Hour, "for a birthday"))
	r.send("at once")

	r.pass(61 * time.Second)
	require.Equal(t, []string{"due soon"}, bodies(r.receive(9)))
	r.pass(2 * time.Minute)
	require.Equal(t, []string{"read"}, bodies(r.receive(1)))
	r.restart()
	r.pass(58 * time.Second)
	require.EqualValues(t, 2, r.status().Active)
	r.pass(3 * time.Second)
	require.Equal(t, []int64{0, 0, 1}, []int64{r.status().Active, r.status().Inactive, r.status().Delayed})
	require.Equal(t, []string{"for a birthday"}, r.live())
	r.pass(30*24*time.Hour - 4*time.Minute)
	require.Equal(t, []string{"for a birthday"}, bodies(r.receive(9)))
}

func TestAgeOfDelayedMessagesCountsFromWhenTheyAreDue(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 7, Policy: api.PolicyAge, MaxTimeToLive: 5 * time.Minute}
	})
	require.Nil(t, r.sendDelayed(time.Hour, "x"))
	r.pass(time.Hour + 4*time.Minute)
	require.EqualValues(t, 1, r.status().Active)
	r.pass(time.Minute + 2*time.Second)
	require.Zero(t, r.status().Active)
	require.EqualValues(t, 1, r.m.b.TransferCount(testShard))
}

// A consumer can dead-letter a message at once. Where that is not possible, the message is delivered again after the requested wait.
func TestDeadLetterNow(t *testing.T) {
	for _, c := range []struct {
		name  string
		queue api.QueueID
		dead  int64
	}{{"no dead-letter queue", 0, 0}, {"dead", 7, 1}} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.open(func(a *api.ShardAttributes) {
				a.DeadLetter = api.DeadLetterPolicy{Queue: c.queue, Policy: api.PolicyReceives, MaxReceiveCount: 9}
			})
			r.send("a")
			require.Equal(t, []*api.Error{nil}, r.do(api.Request{Call: &api.ChangeVisibility{Handles: api.HandlesOf(r.receive(1)), Lock: 5 * time.Second, DeadLetter: true}}).Errors)
			r.pass(4 * time.Second)
			require.Empty(t, r.receive(1))
			require.Equal(t, c.dead, r.m.b.TransferCount(testShard))
			r.pass(time.Second)
			require.Len(t, r.receive(1), int(1-c.dead))
		})
	}
}

func TestNewSetAcceptsHeadersAndDeadLetterNow(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.DeadLetter = api.DeadLetterPolicy{Queue: 7, MaxReceiveCount: 9} })
	r.send("a")
	handles := api.HandlesOf(r.receive(1))
	headers := []api.PackedAttributes{api.PackedFrom([]byte(`{"a":"b"}`))}
	calls := []api.Call{&api.Send{Bodies: [][]byte{{1}}, Attributes: headers}, &api.Transfer{From: 9, Bodies: [][]byte{{1}}, Attributes: headers}, &api.DeadLetterNow{Handles: handles, Reason: "no"}}
	for _, call := range calls {
		require.Nil(t, r.do(api.Request{Call: call}).Err, "%T", call)
	}
	for _, m := range r.receive(9) {
		require.Equal(t, headers[0], m.Attributes)
	}
	require.EqualValues(t, 1, r.m.b.TransferCount(testShard))
}
