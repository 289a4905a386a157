package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// A site that becomes the metadata owner in a forced failover does not know which ids the other site allocated last, or may still
// allocate. The new owner therefore advances its id counters to a new block and records the skipped ids as gaps. If the site has no
// resource for an id in a gap, the id is unknown. It must not be treated as deleted.

const (
	// idBlockSize is larger than the number of ids that one account uses while the two sites are disconnected.
	idBlockSize = 1 << 20
	// lostGapEnd is where in a block the gap of a recovery or a restore ends. That of a failover ends at its start.
	lostGapEnd = idBlockSize / 2
	// maxGaps limits the gaps of one id range, so that the range's Counter fits into a command.
	maxGaps = 4096
)

// Counter is the allocation state of one id range (see ids.go).
type Counter struct {
	Account string // empty for range 0
	Next    api.QueueID
	Gaps    []Gap // below Next, ascending
}

// Gap is a skipped interval of ids, [From, To). The other site may have allocated some of them.
type Gap struct{ From, To api.QueueID }

// CounterFor returns a global record that has the key of the counter for id's range.
func CounterFor(id api.QueueID) GlobalRecord { return GlobalRecord{Value: &Counter{Next: id}} }

// Knows reports whether this site knows that id has been allocated. id must belong to the counter's range.
func (c *Counter) Knows(id api.QueueID) bool { return id < c.Next && c.gapOf(id) < 0 }

func (c *Counter) gapOf(id api.QueueID) int {
	return slices.IndexFunc(c.Gaps, func(g Gap) bool { return g.From <= id && id < g.To })
}

func (c *Counter) fields(f *form) {
	text(f, &c.Account)
	unsigned(f, &c.Next)
	gaps(f, &c.Gaps)
}

func gaps(f *form, list *[]Gap) {
	for i := range codec.List(&f.Form, list, 2) {
		unsigned(f, &(*list)[i].From)
		unsigned(f, &(*list)[i].To)
	}
}

// skipTo advances the counter to next and records the skipped ids as a gap. It does nothing unless next is ahead of the counter and
// in the same range.
func (c *Counter) skipTo(next api.QueueID) {
	if next > c.Next && next>>countBits == c.Next>>countBits {
		c.Gaps, c.Next = append(slices.Clone(c.Gaps), Gap{c.Next, next}), next
	}
}

// counter returns the counter of range n, even if that range is not in use.
func (t *tables) counter(n api.QueueID) Counter {
	c := Counter{Next: n<<countBits + 1}
	if r, ok := sortedmap.Get(t.idRanges, n); ok {
		c.Account, c.Next = r.account, r.next
	} else if n == 0 {
		c.Next = t.nextQueue
	}
	c.Gaps, _ = sortedmap.Get(t.gaps, n)
	return c
}

func (t *tables) putCounter(c Counter) {
	n := c.Next >> countBits
	if n == 0 {
		t.nextQueue = c.Next
	} else {
		sortedmap.Set(t.idRanges, n, idRange{c.Account, c.Next})
	}
	if len(c.Gaps) > maxGaps { // merge the first two gaps: deleted ids between them become unknown, which loses no data
		c.Gaps = append([]Gap{{c.Gaps[0].From, c.Gaps[1].To}}, c.Gaps[2:]...)
	}
	if len(c.Gaps) > 0 {
		sortedmap.Set(t.gaps, n, c.Gaps)
	} else {
		sortedmap.Delete(t.gaps, n)
	}
}

// knowsID reports whether this site knows that id has been allocated.
func (t *tables) knowsID(id api.QueueID) bool { return new(t.counter(id >> countBits)).Knows(id) }

// markUsed records that id has been allocated, by either site, and removes it from the gaps. If the counter has not passed id yet,
// it advances to next.
func (t *tables) markUsed(id api.QueueID, account string, next api.QueueID) {
	c := t.counter(id >> countBits)
	if c.Account == "" {
		c.Account = account
	}
	if id >= c.Next {
		c.skipTo(next)
		c.skipTo(id + 1) // in case next lies beyond the end of the range
	}
	if i := c.gapOf(id); i >= 0 {
		remaining := slices.DeleteFunc([]Gap{{c.Gaps[i].From, id}, {id + 1, c.Gaps[i].To}}, func(g Gap) bool { return g.From == g.To })
		c.Gaps = slices.Concat(c.Gaps[:i], remaining, c.Gaps[i+1:])
	}
	t.putCounter(c)
}

// nextSiteBlock returns the start of a block of ids at least idBlockSize above id. One site uses even blocks and the other odd
// blocks, so their ids do not collide if both advance their counters.
func (t *tables) nextSiteBlock(id api.QueueID) api.QueueID {
	block := id/idBlockSize + 2
	if (block%2 == 0) != (t.Site() < t.sites.Other.Number) {
		block++
	}
	return block * idBlockSize
}

// advanceIDCounters moves the counter of every id range to a new block, which leaves a gap. It also raises IDFloor, so that ranges
// created later start with a gap too.
func (t *tables) advanceIDCounters(next func(api.QueueID) api.QueueID) {
	for _, n := range append([]api.QueueID{0}, sortedmap.Keys(t.idRanges)...) {
		c := t.counter(n)
		c.skipTo(next(c.Next))
		t.putCounter(c)
	}
	t.globalSync.IDFloor = min(next(t.globalSync.IDFloor), 1<<countBits-idBlockSize)
}

// MayHaveLost reports whether this site may have allocated the shard's id, and lost its record by going back in time.
func (t *Table) MayHaveLost(shard api.ShardID) bool {
	id := shard.Queue()
	c := t.counter(id >> countBits)
	if i := c.gapOf(id); i >= 0 {
		return c.Gaps[i].To%idBlockSize == lostGapEnd
	}
	return id >= c.Next
}
