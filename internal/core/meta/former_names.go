package meta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Usage, alarm events and older audit records refer to accounts and users by number, and outlive them. So the metadata keeps the names
// of deleted accounts and users. Each site records the deletions that it applies.

// maxFormerNames limits the kept names. Beyond it, the name of the user that was deleted first is discarded. Names of accounts are
// discarded only if no name of a user is left, so an account administrator cannot displace them.
const maxFormerNames = 10_000

// formerName is the name of a deleted account or user.
type formerName struct {
	Name    string
	Account bool  // otherwise it was a user
	Deleted int64 // Unix milliseconds
}

func (s *State) keepName(number string, name formerName) {
	if s.level < featureAuditDetails {
		return
	}
	name.Deleted = s.now
	sortedmap.Set(s.formerNames, number, &name)
	if sortedmap.Len(s.formerNames) <= maxFormerNames {
		return
	}
	discard, first := number, &name
	sortedmap.Scan(s.formerNames, func(other string, n *formerName) bool {
		if first.Account && !n.Account || first.Account == n.Account && n.Deleted < first.Deleted {
			discard, first = other, n
		}
		return true
	})
	sortedmap.Delete(s.formerNames, discard)
}

func (t *tables) formerNameFields(f *form) {
	tree(f, "former names", t.formerNames, func(number *string, n **formerName) {
		names(f, number, &allocOnRead(f, n).Name)
		f.Bool(&(*n).Account)
		signed(f, &(*n).Deleted)
	})
}

// AccountName returns the name of an existing or deleted account, or "" if it is unknown.
func (t *tables) AccountName(number string) string {
	if a := t.Account(number); a != nil {
		return a.Name
	}
	if n, kept := sortedmap.Get(t.formerNames, number); kept && n.Account {
		return n.Name
	}
	return ""
}

// UserName returns the name of an existing or deleted user, or "" if it is unknown. The number of an account stands for its root user.
func (t *tables) UserName(number string) string {
	if u := t.User(number); u != nil {
		return u.Name
	}
	if n, kept := sortedmap.Get(t.formerNames, number); kept {
		return choose(n.Account, "root", n.Name)
	}
	return ""
}

// DeletedAccount returns the number of the most recently deleted account with this name or number, or "" if there is none.
func (t *tables) DeletedAccount(nameOrNumber string) (found string) {
	var latest int64
	sortedmap.Scan(t.formerNames, func(number string, n *formerName) bool {
		if n.Account && n.Deleted >= latest && (number == nameOrNumber || api.FoldName(n.Name) == api.FoldName(nameOrNumber)) {
			found, latest = number, n.Deleted
		}
		return true
	})
	return found
}
