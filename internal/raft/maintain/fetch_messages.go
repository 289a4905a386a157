package maintain

import (
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/store"
)

// ErrLost means that no replica of the set has the requested messages.
var ErrLost = errors.New("no replica has the message any more")

// ErrUnsure means that messages were not found, but a replica that may have them did not answer.
var ErrUnsure = errors.New("the message was not found, and a replica that may have it does not answer")

// FetchMessages asks the other replicas for live messages that this replica cannot read, and stores a local copy. done
// is called on the driver's goroutine with the messages that were found. If some were not found, the error is ErrLost
// or ErrUnsure.
func (m *Maintainer) FetchMessages(refs []store.Ref, done func(found []store.Message, err error)) {
	seen := store.RefSet{}
	refs = slices.DeleteFunc(slices.Clone(refs), func(ref store.Ref) bool { return !seen.Add(ref) })
	for _, ref := range refs {
		m.Suspect(ref.Index)
	}
	w := fetch.NewMessagesTask(refs, func(now Now, found []store.Message, missing []store.Ref, definitive bool) {
		if m.storeJobs < maxStoreJobs {
			m.storeMessages(now, found, func(Now, bool) {})
		}
		switch {
		case len(missing) == 0:
			done(found, nil)
		case definitive && !slices.ContainsFunc(missing, m.Store.MessageMayBeRestored):
			done(found, ErrLost)
		default:
			done(found, ErrUnsure)
		}
	})
	w.Urgent = true
	w.Preferred = m.Loop.State().Leader
	m.Fetcher.Add(w)
}

// maxStoreJobs limits the concurrent jobs that store messages fetched for a waiting caller. Beyond it, the messages are
// returned but not stored.
const maxStoreJobs = 4

// storeMessages stores those of the fetched messages that no local file has. then is called when they are durable, or
// could not be stored.
func (m *Maintainer) storeMessages(now Now, msgs []store.Message, then func(now Now, stored bool)) {
	if len(msgs) == 0 {
		then(now, true)
		return
	}
	m.storeJobs++
	st := m.Store
	committed := m.Loop.DurableCommit()
	m.Loop.Start(&disk.Job{
		Class: disk.Write, Bytes: fetch.PartBytes,
		Work: func() error {
			if err := st.Add(absent(st, msgs, committed)); err != nil {
				return err
			}
			return st.Flush()
		},
		Done: func(now Now, err error) {
			m.storeJobs--
			m.eraser.noteDeletion() // the messages may have been deleted while they were fetched
			m.failIfPermanent(err)
			then(now, err == nil)
		},
	})
}

// absent returns the messages that no local file has.
func absent(st *store.Store, msgs []store.Message, committed uint64) []store.Message {
	var out []store.Message
	for i := range msgs {
		if !st.Has(msgs[i].Ref, committed) {
			out = append(out, msgs[i])
		}
	}
	return out
}
