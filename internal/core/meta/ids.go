package meta

import (
	"github.com/cespare/xxhash/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Queues, topics and subscriptions share one id space, and no id is used twice. Each account allocates from its own range, so its
// ids reveal nothing about what other accounts have created:
//
//	 55        32 31          0
//	+------------+-------------+
//	| range (24) | count (32)  |
//	+------------+-------------+
//
// The first account has range 0, as in release 0.1.0. Any other account gets the first free range, searching from the hash of its
// number. A range stays assigned after its account is deleted.
const (
	countBits = api.IDCountBits
	lastRange = 1<<24 - 1
)

// idRange is a range from which ids have been allocated.
type idRange struct {
	account string
	next    api.QueueID
}

// nextID returns the id for the next queue, topic or subscription that the account creates.
func (t *tables) nextID(account string) api.QueueID {
	if _, exists := sortedmap.Get(t.accounts, account); !exists || account == api.FirstAccount {
		return t.nextQueue
	}
	for n := api.QueueID(xxhash.Sum64String(account)); ; {
		n = n%lastRange + 1
		if r, taken := sortedmap.Get(t.idRanges, n); !taken {
			return n<<countBits + max(1, t.globalSync.IDFloor)
		} else if r.account == account && (r.next+1)>>countBits == n {
			return r.next
		}
	}
}

// useID allocates the id that nextID returns.
func (t *tables) useID(account string) {
	id := t.nextID(account)
	t.markUsed(id, account, id+1)
}

// isAllocated reports whether an id has been used or skipped.
func (t *tables) isAllocated(id api.QueueID) bool {
	r, _ := sortedmap.Get(t.idRanges, id>>countBits)
	return id < t.nextQueue || id < r.next
}

func (t *tables) idRangeFields(f *form) {
	tree(f, "ranges of ids", t.idRanges, func(n *api.QueueID, r *idRange) {
		text(f, &r.account)
		unsigned(f, &r.next)
		*n = r.next >> countBits
	})
}
