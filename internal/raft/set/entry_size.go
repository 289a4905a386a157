package set

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// minEntryLimit is the size up to which an entry is small on every link.
const minEntryLimit = 16 << 10

// EntryLimit returns the maximum size of the next entry, given the bytes that wait for one.
//
// Nothing can overtake a proposed entry, and its requests can no longer be refused. So an entry holds only what the
// links to a majority deliver in a short time. The transport measures that without the disks. Commit times would not do:
// on a slow disk, smaller entries take just as long, and would shrink further.
func (r *Replica) EntryLimit(waiting int) int {
	voters := r.conf.GetVoters()
	if waiting < minEntryLimit || r.cfg.SendWindow == nil || len(voters) < 2 {
		return maxEntryBytes
	}
	windows := make([]int, 0, 8)
	for _, id := range voters {
		window := maxEntryBytes
		if api.NodeID(id) != r.id {
			window = min(window, r.cfg.SendWindow(api.NodeID(id)))
		}
		windows = append(windows, window)
	}
	slices.Sort(windows)
	ofMajority := max(windows[(len(windows)-1)/2], minEntryLimit)
	if waiting < ofMajority {
		return maxEntryBytes // the limit also bounds the work of an entry, which does not depend on the link
	}
	return ofMajority
}
