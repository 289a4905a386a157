package access

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
)

// TestNotesAreBounded: requests that are alike are one note, and if too many differ it is said how many are missing. Neither sort takes room from the other.
func TestNotesAreBounded(t *testing.T) {
	var n Notes
	b, by := NewBackend(unshared{}), &Caller{Who: me, Notes: &n}
	send := func(to string, call cmq.Call) {
		target, denied := b.Authorize(by, SendMessage, to, "")
		require.Nil(t, denied)
		b.Start(target, call, nil)
	}
	for range 1000 {
		n.Refused(cmq.Noted{Action: "SendMessage", On: "queue a"})
		send("a", &cmq.Send{})
	}
	require.Equal(t, []cmq.Noted{{Action: "SendMessage", On: "queue a", Times: 1000}}, n.Take(), "nobody has asked for what is let through")
	require.Empty(t, n.Take())
	n.Watch([]string{me.Account()})
	for i := range mostPassed + 7 {
		n.Refused(cmq.Noted{On: fmt.Sprint(i)})
		send(fmt.Sprint("q", i), &cmq.Send{})
		send("q", &cmq.Release{})
	}
	list := n.Take()
	require.Len(t, list, mostRefused+1+mostPassed+1)
	require.EqualValues(t, mostPassed+7-mostRefused, list[mostRefused].Times)
	require.Equal(t, by.actor(), list[mostRefused+1].Actor)
	require.Equal(t, cmq.Noted{On: "too many different requests: these are missing", Times: 7}, list[mostRefused+1+mostPassed])
	n.Watch(nil)
	send("a", &cmq.Send{})
	require.Empty(t, n.Take())
	(*Notes)(nil).Refused(cmq.Noted{})
}

// answering is a back end that answers at once.
type answering struct {
	unshared
	reply *cmq.Reply
	err   error
}

func (a *answering) Start(_ cmq.Caller, _, _ string, _ cmq.Call, done func(*cmq.Reply, error)) cmq.Pending {
	done(a.reply, a.err)
	return cmq.Answered{}
}

func TestJoinedRequestsAreNotedEach(t *testing.T) {
	for name, row := range map[string]struct {
		call cmq.Call
		answering
		want uint64
	}{
		"deletes":                      {&cmq.Delete{Handles: make([]cmq.Handle, 3), Joined: true}, answering{}, 3},
		"receives that got a message":  {&cmq.Receive{Max: 5, Joined: true}, answering{reply: &cmq.Reply{Messages: []cmq.Message{{Handle: 1}, {Handle: 2}}}}, 2},
		"sends that will be put again": {&cmq.Send{Bodies: make([][]byte, 4), Joined: true}, answering{err: cmq.ErrMsgSize}, 0},
	} {
		var n Notes
		n.Watch([]string{me.Account()})
		b := NewBackend(&row.answering)
		target, denied := b.Authorize(&Caller{Who: me, Notes: &n}, SendMessage, "a", "")
		require.Nil(t, denied)
		b.Start(target, row.call, func(*cmq.Reply, error) {})
		times := uint64(0)
		for _, one := range n.Take() {
			times += uint64(one.Times)
		}
		require.Equal(t, row.want, times, name)
	}
}
