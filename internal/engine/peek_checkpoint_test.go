package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// list reads all pages of a listing, and calls meanwhile after page number pause. It returns the bodies without
// repeats, and whether a page has reported that messages may be missing.
func (r *rig) list(ask api.Peek, pause int, meanwhile func()) (list []string, mayOmit bool) {
	ask.Checkpoint = api.FirstCheckpoint
	repeats := api.Repeats{}
	for pages := 1; pages == 1 || ask.From != nil; pages++ {
		messages, page := r.peek(ask, 2)
		require.True(r.t, page.Checkpoint.Valid(), page.Checkpoint)
		for i, m := range messages {
			if !repeats.Visit(m.ID, page.Messages[i].MayMove) {
				list = append(list, string(m.Body))
			}
		}
		ask.From, ask.Checkpoint = page.Next, page.Checkpoint
		mayOmit = mayOmit || page.MayOmit
		if pages == pause {
			meanwhile()
		}
	}
	return list, mayOmit
}

func TestListingReportsDueMessagesOnlyIfTheyMayBeMissing(t *testing.T) {
	group, urgent := api.MessageKeys{GroupID: "g"}, api.MessageKeys{Priority: api.PriorityUrgent}
	forward, back := api.Peek{State: api.StateAll}, api.Peek{State: api.StateAll, Back: true}
	for name, c := range map[string]struct {
		ask          api.Peek
		keys, beside api.MessageKeys // of two batches with one due time
		fifo         bool
		pause        int
		listed       int // of 6 ready and 8 delayed messages
		mayOmit      bool
	}{
		"groups are still ahead":     {ask: forward, keys: group, beside: urgent, pause: 4, listed: 14},
		"main lane is still ahead":   {ask: forward, keys: group, pause: 1, listed: 14},
		"main lane is behind":        {ask: forward, keys: group, pause: 4, listed: 10, mayOmit: true},
		"plain delays":               {ask: back, pause: 1, listed: 14},
		"FIFO":                       {ask: back, keys: group, beside: group, fifo: true, pause: 1, listed: 14},
		"backward, not reached":      {ask: back, keys: urgent, beside: group, pause: 1, listed: 8, mayOmit: true},
		"backward, already listed":   {ask: back, keys: group, beside: group, pause: 5, listed: 14},
		"not ready at the beginning": {ask: api.Peek{Back: true}, keys: group, pause: 1, listed: 10},
		"no longer delayed":          {ask: api.Peek{State: api.StateDelayed}, keys: group, pause: 1, listed: 2, mayOmit: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newestRig(t, func(a *api.ShardAttributes) { a.Groups.FIFO = c.fifo })
			r.sendKeyedLater(0, api.MessageKeys{}, numbered(6)...)
			r.now++
			r.sendKeyedLater(time.Minute, c.keys, "a", "b", "c", "d")
			r.sendKeyedLater(time.Minute, c.beside, "e", "f", "g", "h")
			list, mayOmit := r.list(c.ask, c.pause, func() {
				r.restart()
				r.pass(2 * time.Minute)
			})
			require.Len(t, list, c.listed)
			require.Equal(t, c.mayOmit, mayOmit)
		})
	}
}

func TestListingIgnoresConsumersAndLaterMessages(t *testing.T) {
	for _, back := range []bool{false, true} {
		r := newestRig(t, nil)
		r.send(numbered(6)...)
		_, mayOmit := r.list(api.Peek{State: api.StateAll, Back: back}, 1, func() {
			r.delete(api.HandlesOf(r.receive(4))...)
			r.sendKeyedLater(time.Second, api.MessageKeys{GroupID: "g"}, "later")
			r.pass(2 * time.Second)
		})
		require.False(t, mayOmit)
	}
}

func TestListingHasMessageOnceAfterItsDelayIsExtended(t *testing.T) {
	r := newestRig(t, nil)
	id := r.sendKeyedLater(time.Minute, api.MessageKeys{}, "a", "b", "c")[0]
	list, _ := r.list(api.Peek{State: api.StateAll}, 1, func() {
		require.Nil(t, r.changeDelay(api.ChangeDelay{ID: id, Delay: time.Hour}))
	})
	require.Equal(t, []string{"a", "b", "c"}, list)
}

func TestPeekSkipsDeletedMessagesWithoutExaminingThem(t *testing.T) {
	r := newestRig(t, func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	r.send("deleted", "ready")
	r.delete(r.receive(1)[0].Handle)
	messages, page := r.peek(api.Peek{State: api.StateAll, SkipDeleted: true}, 5)
	require.Equal(t, []string{"ready"}, bodies(messages))
	require.Equal(t, 1, page.Searched)
}

func TestListingReportsChangedDelayOnlyIfMessageMayBeMissing(t *testing.T) {
	forward, back := api.Peek{State: api.StateAll}, api.Peek{State: api.StateAll, Back: true}
	delayed := api.Peek{State: api.StateDelayed}
	group := api.MessageKeys{GroupID: "g"}
	shorten, extend := api.ChangeDelay{Delay: time.Second}, api.ChangeDelay{Delay: time.Hour}
	for name, c := range map[string]struct {
		ask    api.Peek
		keys   api.MessageKeys
		change api.ChangeDelay // of the delayed message that the listing reaches last
		pause  int
		listed int // of 4 ready and 8 delayed messages
		omits  bool
	}{
		"ended":                    {ask: forward, pause: 3, listed: 11, omits: true},
		"shortened":                {ask: forward, change: shorten, pause: 3, listed: 11, omits: true},
		"extended":                 {ask: forward, change: extend, pause: 3, listed: 12},
		"cancelled":                {ask: forward, change: api.ChangeDelay{Cancel: true}, pause: 3, listed: 11},
		"main lane is still ahead": {ask: forward, pause: 1, listed: 12},
		"group is still ahead":     {ask: forward, keys: group, pause: 3, listed: 12},
		"no longer delayed":        {ask: delayed, keys: group, pause: 1, listed: 7, omits: true},
		"not ready at first":       {ask: api.Peek{Back: true}, pause: 1, listed: 4},
		"backward":                 {ask: back, pause: 1, listed: 11, omits: true},
		"backward, extended":       {ask: back, change: extend, pause: 1, listed: 11, omits: true},
		"backward, already listed": {ask: back, pause: 5, listed: 12},
	} {
		t.Run(name, func(t *testing.T) {
			r := newestRig(t, nil)
			r.send(numbered(4)...)
			r.now++
			ids := r.sendKeyedLater(time.Minute, c.keys, numbered(8)...)
			c.change.ID = ids[7]
			if c.ask.Back {
				c.change.ID = ids[0]
			}
			list, mayOmit := r.list(c.ask, c.pause, func() {
				r.now++
				require.Nil(t, r.changeDelay(c.change))
			})
			require.Len(t, list, c.listed)
			require.Equal(t, c.omits, mayOmit)
		})
	}
}

func TestListingReportsDueTimeThatGainsItsFirstGroupBetweenPages(t *testing.T) {
	for _, back := range []bool{false, true} {
		r := newestRig(t, nil)
		r.sendKeyedLater(time.Minute, api.MessageKeys{}, numbered(6)...)
		list, mayOmit := r.list(api.Peek{State: api.StateAll, Back: back}, 1, func() {
			r.sendKeyedLater(time.Minute, api.MessageKeys{GroupID: "g"}, "grouped")
			r.pass(2 * time.Minute)
		})
		require.Less(t, len(list), 6)
		require.True(t, mayOmit)
	}
}

func TestForwardListingIgnoresPlainSendsWhileGroupsBecomeDue(t *testing.T) {
	r := newestRig(t, nil)
	r.sendKeyedLater(time.Minute, api.MessageKeys{GroupID: "g"}, numbered(6)...)
	list, mayOmit := r.list(api.Peek{State: api.StateAll}, 1, func() {
		r.send("later")
		r.pass(2 * time.Minute)
	})
	require.Equal(t, numbered(6), list)
	require.False(t, mayOmit)
}

func TestListingWatchesShardWhoseLastPageTheRouterHasCut(t *testing.T) {
	r := newestRig(t, nil)
	r.sendKeyedLater(time.Minute, api.MessageKeys{GroupID: "g"}, "cut")
	ask := api.Peek{State: api.StateAll, Back: true, ByArrival: true, Checkpoint: api.FirstCheckpoint}
	_, page := r.peek(ask, 2)
	require.Nil(t, page.Next)
	r.pass(2 * time.Minute)
	ask.From = &page.Messages[0].Arrival
	ask.Checkpoint = page.Checkpoint
	messages, page := r.peek(ask, 2)
	require.Empty(t, messages)
	require.True(t, page.MayOmit)
}

func TestListingReportsChangedDelayThatOnlyASnapshotHas(t *testing.T) {
	r := newestRig(t, nil)
	ids := r.sendKeyedLater(time.Minute, api.MessageKeys{}, numbered(4)...)
	list, mayOmit := r.list(api.Peek{State: api.StateAll}, 1, func() {
		require.Nil(t, r.changeDelay(api.ChangeDelay{ID: ids[3]}))
		r.restart()
	})
	require.Len(t, list, 3)
	require.True(t, mayOmit)
}
