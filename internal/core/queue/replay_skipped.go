package queue

import (
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// SkippedGroups are the groups whose messages a replay no longer copies. The leader leaves them out of its pages,
// because only the stored messages have their group ids and publish times.
type SkippedGroups struct {
	// list ascends by id, and has at most api.MaxSkippedGroups items. It is never modified, so snapshots and reading
	// goroutines may share it.
	list []api.SkippedGroup
	// changes is api.ReplayPage.Skips. Invariant: changes ≥ len(list), and both are 0 or neither.
	changes uint64
}

// Len counts the groups.
func (s SkippedGroups) Len() int { return len(s.list) }

// FirstIDs returns the lowest n ids in ascending order, or all if there are fewer.
func (s SkippedGroups) FirstIDs(n int) (ids []string) {
	for _, g := range s.list[:min(n, len(s.list))] {
		ids = append(ids, g.ID)
	}
	return ids
}

// Changes returns api.ReplayPage.Skips for a page that is read now.
func (s SkippedGroups) Changes() uint64 { return s.changes }

func (s SkippedGroups) find(id string) (i int, found bool) {
	return slices.BinarySearchFunc(s.list, id, func(g api.SkippedGroup, id string) int {
		return strings.Compare(g.ID, id)
	})
}

// Has reports whether a message of the history is skipped.
func (s SkippedGroups) Has(m *api.Message) bool {
	if len(s.list) == 0 {
		return false
	}
	i, found := s.find(m.Attributes.Keys().GroupID)
	return found && m.Enqueued.UnixMilli() < s.list[i].Until
}

// With returns the groups with g added. A group that is skipped already keeps the later of the two times.
func (s SkippedGroups) With(g api.SkippedGroup) (SkippedGroups, *api.Error) {
	switch i, found := s.find(g.ID); {
	case found && g.Until <= s.list[i].Until:
		return s, nil
	case found:
		s.list = slices.Clone(s.list)
		s.list[i].Until = g.Until
	case len(s.list) == api.MaxSkippedGroups:
		return s, api.ErrSkippedGroups
	default:
		g.ID = strings.Clone(g.ID) // it may be a part of the log entry
		s.list = slices.Concat(s.list[:i], []api.SkippedGroup{g}, s.list[i:])
	}
	s.changes++
	return s, nil
}
