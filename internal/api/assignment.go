package api

import (
	"strings"

	"github.com/opencmq/cmq/internal/base/codec"
)

// Each of two linked sites has its own ordinals for the shards that it adds to a queue with an Assignment, so they never
// create the same shard. The ordinals lie between those of a new queue and those of the spare shards.
const (
	FirstAdded   = MaxActiveShards
	AddedPerSite = (FirstSpare - FirstAdded) / 2
)

// AddedOrdinal returns the ordinal of the nth shard that a site adds to a queue. other is the linked site, or 0.
func AddedOrdinal(site, other SiteID, nth int) uint8 {
	if site > other {
		nth += AddedPerSite
	}
	return uint8(FirstAdded + nth)
}

// Assignment says which shards of a linked queue get new messages. It takes the place of sealing, because an attribute
// reaches both sites and is repaired after a failover; see internal/cluster/relocate/DESIGN.md. It is zero until the
// queue is created with shards or split while it is linked, and stays after an unlink.
//
// The lists are strings of bytes, so that attributes can be compared.
type Assignment struct {
	Active  string // the ordinals of the active shards, ascending
	Homes   string // for each shard that was added during this link: its ordinal, and the site where it begins as active
	Created uint8  // the number of shards with which the queue was created, if it has had an assignment from the start
}

func (a *Assignment) fields(f *codec.Form) {
	f.Text(&a.Active)
	f.Text(&a.Homes)
	codec.Uint(f, &a.Created)
}

// Ordinals returns the ordinals of shards in the form of Assignment.Active.
func Ordinals(shards []Shard) string {
	list := make([]byte, len(shards))
	for i, s := range shards {
		list[i] = s.ID.Ordinal()
	}
	return string(list)
}

// IsActive reports whether the shard gets new messages.
func (a Assignment) IsActive(s ShardID) bool { return strings.IndexByte(a.Active, s.Ordinal()) >= 0 }

// Owns reports whether s is the shard that Queue.ShardForKey returns. Active must not be empty.
func (a Assignment) Owns(s ShardID, key DedupKey) bool {
	return a.Active[uint64(key)%uint64(len(a.Active))] == s.Ordinal()
}

// Home returns the home site of an added shard, and 0 for any other shard.
func (a Assignment) Home(s ShardID) SiteID {
	for i := 0; i+1 < len(a.Homes); i += 2 {
		if a.Homes[i] == s.Ordinal() {
			return SiteID(a.Homes[i+1])
		}
	}
	return 0
}

// AddHome records the home site of an added shard.
func (a *Assignment) AddHome(s ShardID, home SiteID) {
	a.Homes += string([]byte{s.Ordinal(), byte(home)})
}

// Assigned reports whether the Assignment decides which shards get new messages. A keyed queue has one only if a site
// gave it keys while the other site split it. The keys then decide.
func (a *ShardAttributes) Assigned() bool { return a.Assignment.Active != "" && !a.Keyed() }

// SiteOf returns the site policy of one shard of the queue.
func (a *ShardAttributes) SiteOf(s ShardID) SitePolicy {
	p := a.Site.ForShard(s)
	if home := a.Assignment.Home(s); home != 0 {
		p.Home = home
	}
	return p
}

// SplitsByAssignment reports whether a relocation with the method Sealing only changes the queue's Assignment.
func (q *Queue) SplitsByAssignment() bool { return q.Linked() || q.Attributes.Assigned() }

// FormerOwners lists the shards that may have deduplication state for a key which they no longer own. Only a queue with
// an Assignment has such shards, because sealing passes the state on.
func (q *Queue) FormerOwners(key DedupKey) (shards []Shard) {
	if !q.Attributes.Assigned() {
		return nil
	}
	owner := q.ShardForKey(key)
	for _, s := range q.Shards {
		if s != owner && !s.ID.IsSpare() {
			shards = append(shards, s)
		}
	}
	return shards
}

// ShardsMissingFrom lists the shards of q that the other site's record of the queue lacks.
func (q *Queue) ShardsMissingFrom(other *Queue) (shards []Shard) {
	for _, s := range q.Shards {
		_, has := other.FindShard(s.ID.Ordinal())
		if !has && int(s.ID.Ordinal()) >= FirstAdded {
			shards = append(shards, s)
		}
	}
	return shards
}

// KeepsShard reports whether a sealed shard must not be retired, because of its mirror or its deduplication state.
func (q *Queue) KeepsShard(s ShardID) bool {
	return q.Linked() || (q.Attributes.Assigned() && !s.IsSpare())
}
