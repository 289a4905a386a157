package reconcile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

const testWindow = 10 * time.Second

// sendKeyed sends messages such as "a1", which has the group a, and its body as its deduplication id.
func (r *testSite) sendKeyed(texts string) (ids []api.MsgID) {
	for text := range strings.FieldsSeq(texts) {
		send := &api.Send{Bodies: bodies(text), Attributes: []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: text[:1], DedupID: text})}}
		ids = append(ids, r.do(pay, send).IDs[0])
	}
	return ids
}

// drain consumes the queue, and returns the bodies group by group, each group in the order of delivery.
func (r *testSite) drain() string {
	var all []string
	for got := r.receive(pay, 1); len(got) > 0; got = r.receive(pay, 1) {
		all = append(all, string(got[0].Body))
		r.do(pay, &api.Delete{Handles: api.HandlesOf(got)})
	}
	slices.SortStableFunc(all, func(a, b string) int { return strings.Compare(a[:1], b[:1]) })
	return strings.Join(all, " ")
}

// loseKeyed forces a failover after the old site has stored the messages alone.
func loseKeyed(t *testing.T, fifo bool, texts string) (dest *testSite, lost []api.MsgID, comeBack func()) {
	old, dest := twoSites(t)
	a := attributes()
	a.Transaction, a.Groups.FIFO, a.Dedup.Window = api.TransactionPolicy{}, fifo, testWindow
	dest.keyed = Resource{FIFO: fifo, Dedup: a.Dedup}
	old.open(pay, a)
	old.partition(true)
	lost = old.sendKeyed(texts)
	dest.promote(18, pay)
	dest.pass(time.Second)
	return dest, lost, old.comeBack
}

func TestRestoreRespectsDeduplicationAndOrder(t *testing.T) {
	send := func(texts string) func(*testSite) { return func(r *testSite) { r.sendKeyed(texts) } }
	wait, drain := func(r *testSite) { r.pass(testWindow) }, func(r *testSite) { r.drain() }
	type steps = []func(*testSite)
	for name, c := range map[string]struct {
		fifo, outOfOrder bool
		atNewSite        steps
		want             string
		skipped          map[string]uint64
	}{
		"nothing has happened":             {true, false, nil, "a1 a2 b1", nil},
		"the first send was repeated":      {true, false, steps{send("a1")}, "a1 a2 b1", map[string]uint64{whyDuplicate: 1}},
		"the repetition is consumed":       {true, false, steps{send("a1"), drain}, "a2 b1", map[string]uint64{whyDuplicate: 1}},
		"the window has passed since":      {true, false, steps{send("a1"), wait}, "a1 a2 b1", map[string]uint64{whyDuplicate: 1}},
		"the same in a standard queue":     {false, false, steps{send("b1"), wait}, "a1 a2 b1", map[string]uint64{whyDuplicate: 1}},
		"the id is used after the window":  {false, false, steps{wait, send("b1")}, "a1 a2 b1 b1", nil},
		"the second send was repeated":     {true, false, steps{send("a2")}, "a2 b1", map[string]uint64{whyDuplicate: 1, whyOvertaken: 1}},
		"the group has a newer message":    {true, false, steps{send("a3")}, "a3 b1", map[string]uint64{whyOvertaken: 2}},
		"the operator accepts any order":   {true, true, steps{send("a2 a3")}, "a2 a3 a1 b1", map[string]uint64{whyDuplicate: 1}},
		"a standard queue has no ordering": {false, false, steps{send("a3")}, "a3 a1 a2 b1", nil},
	} {
		t.Run(name, func(t *testing.T) {
			dest, _, comeBack := loseKeyed(t, c.fifo, "a1 a2 b1")
			for _, step := range c.atNewSite {
				step(dest)
			}
			comeBack()
			ask := api.Reconcile{Settle: api.Restored, OutOfOrder: c.outOfOrder, DryRun: true}
			require.Equal(t, c.skipped, dest.pages(ask).Skipped, "dry run")
			ask.DryRun = false
			require.Equal(t, c.skipped, dest.pages(ask).Skipped)
			require.Equal(t, c.want, dest.drain())
		})
	}
}

func TestRestoreByIDKeepsTheOrderOfTheGroup(t *testing.T) {
	for _, between := range []int{0, 2 * maxReadMessages} { // on one page of the report, and on several
		var others strings.Builder
		for i := range between {
			others.WriteString(" b" + api.MsgID(i).String())
		}
		dest, lost, comeBack := loseKeyed(t, true, "a1"+others.String()+" a2")
		comeBack()
		first, second := api.Reconcile{Settle: api.Restored, IDs: lost[:1]}, api.Reconcile{Settle: api.Restored, IDs: lost[len(lost)-1:]}
		require.Equal(t, map[string]uint64{whyOvertaking: 1}, dest.pages(second).Skipped)
		require.Empty(t, dest.pages(first).Skipped)
		require.Empty(t, dest.pages(second).Skipped)
		require.Equal(t, "a1 a2", dest.drain())
	}
}

func TestRestoreOfManyGroupsTakesSeveralPages(t *testing.T) {
	dest, _, comeBack := loseKeyed(t, true, "")
	for i := range 2*maxGroupsPerPage + 1 {
		dest.other.do(pay, &api.Send{Bodies: bodies("m"), Attributes: []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: api.MsgID(i).String()})}})
	}
	comeBack()
	require.EqualValues(t, 2*maxGroupsPerPage+1, dest.pages(api.Reconcile{Settle: api.Restored}).Done)
}

func TestSendIsADuplicateOfARestoredMessage(t *testing.T) {
	dest, lost, comeBack := loseKeyed(t, false, "a1")
	comeBack()
	dest.pages(api.Reconcile{Settle: api.Restored})
	require.Equal(t, lost, dest.sendKeyed("a1"))
	require.Equal(t, "a1", dest.drain())

	dest, lost, comeBack = loseKeyed(t, false, "a1")
	dest.pass(testWindow)
	comeBack()
	page, err := Page(t.Context(), dest.settler(), &api.Reconcile{Settle: api.Restored})
	require.NoError(t, err)
	require.EqualValues(t, 1, page.Unverified)
	require.NotEqual(t, lost, dest.sendKeyed("a1"), "the window of the first send has passed")
}
