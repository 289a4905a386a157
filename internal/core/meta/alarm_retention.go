package meta

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// The history keeps up to api.MaxAlarmEvents events of the cluster's rules, and as many events of the rules of all accounts together. Each
// owner loses its oldest events first. Among accounts, the account with the most events loses first. So the numbers of the retained events
// can have gaps.

// eventCount describes the retained events of one owner.
type eventCount struct {
	count  int
	oldest uint64 // the number of the oldest event
	excess int    // how many events must be deleted
}

// countAlarmEvents returns the counts by owner. The cluster, which is the empty owner, always has an entry. accounts lists the
// other entries.
func (t *tables) countAlarmEvents() (counts map[string]*eventCount, accounts []*eventCount) {
	counts = map[string]*eventCount{"": {}}
	sortedmap.Scan(t.alarms.events, func(number uint64, e *api.AlarmEvent) bool {
		owner := api.OwnerOfName(e.Alarm.Rule)
		c := counts[owner]
		if c == nil {
			c = new(eventCount)
			counts[owner], accounts = c, append(accounts, c)
		}
		c.count, c.oldest = c.count+1, cmp.Or(c.oldest, number)
		return true
	})
	return counts, accounts
}

// trimAlarmEvents deletes the events that exceed the limits. It reads all events, so it runs once for a command, not for each new event.
func (s *State) trimAlarmEvents() {
	if sortedmap.Len(s.alarms.events) <= api.MaxAlarmEvents {
		return
	}
	counts, accounts := s.countAlarmEvents()
	counts[""].excess = counts[""].count - api.MaxAlarmEvents
	slices.SortFunc(accounts, func(a, b *eventCount) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.oldest, b.oldest))
	})
	for excess := sortedmap.Len(s.alarms.events) - counts[""].count - api.MaxAlarmEvents; excess > 0; {
		largest := accounts[0].count - accounts[0].excess
		for i := 0; i < len(accounts) && excess > 0 && accounts[i].count >= largest; i++ {
			accounts[i].excess++
			excess--
		}
	}
	var deleted []uint64
	newest := s.LastAlarmEvent() // it is always kept, because the next event's number follows from it
	sortedmap.Scan(s.alarms.events, func(number uint64, e *api.AlarmEvent) bool {
		if c := counts[api.OwnerOfName(e.Alarm.Rule)]; c.excess > 0 && number != newest {
			c.excess--
			deleted = append(deleted, number)
		}
		return true
	})
	for _, number := range deleted {
		sortedmap.Delete(s.alarms.events, number)
	}
}

// DeletedAlarmEvents returns how many events of an owner with numbers in (after, upto] have been deleted. It is 0 for an owner that has
// never reached a limit. Otherwise it can be too high, because the owner of a deleted event is not known.
func (t *tables) DeletedAlarmEvents(owner string, after, upto uint64) int {
	missing := func(upto uint64) int {
		n := int(max(upto, after) - after)
		for range t.AlarmEvents(after, upto) {
			n--
		}
		return n
	}
	if missing(upto) == 0 {
		return 0
	}
	counts, accounts := t.countAlarmEvents()
	own := counts[owner]
	if own == nil || owner == "" && own.count < api.MaxAlarmEvents {
		return 0
	}
	if owner != "" {
		if sortedmap.Len(t.alarms.events)-counts[""].count < api.MaxAlarmEvents {
			return 0
		}
		for _, c := range accounts {
			if c.count > own.count+1 { // an account that has lost events stays within one event of the largest account
				return 0
			}
		}
	}
	return missing(min(upto, own.oldest-1))
}
