package engine

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestBackwardPeekListsTheNewestMessageFirst(t *testing.T) {
	for seed := range uint64(4) {
		random, fifo := rand.New(rand.NewPCG(seed, 1)), seed%2 == 0
		r := newestRig(t, func(a *api.ShardAttributes) { a.Groups.FIFO = fifo })
		var want []string
		for i := range 60 {
			keys, delay := api.MessageKeys{GroupID: []string{"", "a", "b", "c"}[random.IntN(4)]}, time.Duration(0)
			if !fifo { // a FIFO queue gets everything in one millisecond
				r.now++
				delay = time.Duration(random.IntN(3)/2) * time.Millisecond
			}
			batch := []string{strconv.Itoa(i), strconv.Itoa(i) + "+", strconv.Itoa(i) + "++"}[:1+random.IntN(3)]
			if delay > 0 {
				keys.GroupID = ""
			}
			r.sendKeyedLater(delay, keys, batch...)
			for _, body := range batch {
				want = slices.Insert(want, 0, "ready "+body)
			}
		}
		r.now += 10
		require.Equal(t, want, r.seen(api.Peek{Back: true}), "seed %d", seed)
		require.Equal(t, slices.DeleteFunc(want, func(s string) bool { return s[len(s)-1] != '+' }), r.seen(api.Peek{Back: true, Word: []byte("+")}))
	}
}

func TestBackwardPeekContinuesAfterItsNextMessageIsDeleted(t *testing.T) {
	r := newestRig(t, func(a *api.ShardAttributes) { a.Groups.FIFO = true })
	for i, group := range []string{"a", "b", "c", "a"} {
		r.sendKeyedLater(0, api.MessageKeys{GroupID: group}, strconv.Itoa(i))
	}
	page, then := r.peek(api.Peek{Back: true}, 1)
	require.Equal(t, []string{"3"}, bodies(page))
	for _, m := range r.receive(3) {
		if string(m.Body) == "2" {
			r.delete(m.Handle)
		}
	}
	r.sendKeyedLater(0, api.MessageKeys{GroupID: "b"}, "newer than the first page")
	require.Equal(t, []string{"locked 1", "locked 0"}, r.seen(api.Peek{State: api.StateAll, Back: true, From: then.Next}))
}

func TestBackwardPeekOfTransactionsCommittedInAnotherOrder(t *testing.T) {
	r := newestRig(t, func(a *api.ShardAttributes) {
		a.Transaction = api.TransactionPolicy{On: true, FirstQueryInterval: time.Hour, MaxQueryCount: 1}
	})
	var decisions []api.Decision
	var want []string
	for i := range 12 {
		prepare := &api.Prepare{Bodies: [][]byte{[]byte(strconv.Itoa(i))}}
		decisions = slices.Insert(decisions, 0, api.Decision{ID: r.do(api.Request{Call: prepare}).IDs[0], Commit: true})
		want = append(want, "ready "+strconv.Itoa(i))
	}
	require.Nil(t, r.do(api.Request{Call: &api.Decide{Decisions: decisions}}).Err)
	require.Nil(t, r.sendDelayed(time.Minute, "later"))
	require.ElementsMatch(t, append(want, "delayed later"), r.seen(api.Peek{State: api.StateAll, Back: true}))
}

func TestBackwardPeekOfVeryManyGroupsListsTheNewestMessageFirst(t *testing.T) {
	r := newestRig(t, func(a *api.ShardAttributes) { a.Groups.FIFO = true })
	send := func(lo, hi int) {
		for ; lo < hi; lo += 16 {
			call := new(api.Send)
			for i := lo; i < lo+16; i++ {
				call.Add(api.Content{Body: []byte(strconv.Itoa(i)), GroupID: strconv.Itoa(i)})
			}
			require.Nil(t, r.do(api.Request{Call: call}).Err)
		}
	}
	newest := func() []string {
		r.sendKeyedLater(0, api.MessageKeys{GroupID: "0"}, "again")
		page, _ := r.peek(api.Peek{Back: true}, 1)
		return bodies(page)
	}
	send(0, 3200)
	require.Equal(t, []string{"again"}, newest(), "the groups fill several views")
	const groups = 2*maxMergedRuns + 2048
	send(3200, groups)
	require.Equal(t, []string{"again"}, newest(), "one request cannot examine all groups")

	var want, got []string
	for i := groups - 1; i >= 0; i-- {
		if strings.Contains(strconv.Itoa(i), "999") {
			want = append(want, strconv.Itoa(i))
		}
	}
	for ask := (api.Peek{Back: true, Word: []byte("999")}); got == nil || ask.From != nil; {
		page, then := r.peek(ask, 16)
		got, ask.From = append(got, bodies(page)...), then.Next
	}
	require.Equal(t, want, got)
}
