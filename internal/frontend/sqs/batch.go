package sqs

import (
	"slices"

	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// entryID is the id that a client gives to an entry of a batch.
type entryID struct {
	ID string `json:"Id" query:"Id"`
}

type batchEntry interface{ entry() entryID }

func (e entryID) entry() entryID { return e }

type failedEntry struct {
	entryID
	SenderFault bool
	Code        string
	Message     string
}

// batch holds the outcome of each entry of a batch request.
type batch struct {
	ids    []entryID
	errors []error
}

// newBatch checks the number of entries and their ids.
func newBatch[E batchEntry](entries []E) (*batch, error) {
	b := &batch{ids: make([]entryID, len(entries)), errors: make([]error, len(entries))}
	for i, e := range entries {
		b.ids[i] = e.entry()
	}
	return b, awscall.CheckBatch(codePrefix, len(entries), func(i int) string { return b.ids[i].ID })
}

// runGroups executes the entries that have no error yet. together reports whether one call of the Backend can execute two entries. run
// is called for each such group of entries, with their indexes.
//
// If the first group fails, the whole request fails with that error, so that an SDK retries it. If a later group fails, earlier groups
// have taken effect, so only the remaining entries fail.
func (b *batch) runGroups(together func(i, k int) bool, run func(group []int) error) error {
	var groups [][]int
	for i, err := range b.errors {
		if err != nil {
			continue
		}
		at := slices.IndexFunc(groups, func(group []int) bool { return together(group[0], i) })
		if at < 0 {
			at, groups = len(groups), append(groups, make([]int, 0, len(b.errors)-i))
		}
		groups[at] = append(groups[at], i)
	}
	for n, group := range groups {
		err := run(group)
		if err == nil {
			continue
		}
		if n == 0 {
			return err
		}
		for _, i := range slices.Concat(groups[n:]...) {
			b.errors[i] = err
		}
		break
	}
	return nil
}

// failed lists the entries that have an error. A response omits the empty list, because programs take its presence for a failure.
func (b *batch) failed(c call) (list []failedEntry) {
	for i, err := range b.errors {
		if err != nil {
			e := c.Translate(err)
			retryable := e.Fault() == "Receiver" || e.ErrorType == throttled || e.ErrorType == overLimit
			list = append(list, failedEntry{b.ids[i], !retryable, e.Code, e.Message})
		}
	}
	return list
}

// successful lists the entries that have no error. The list is not nil, because the response must have it even if it is empty.
func (b *batch) successful() []entryID {
	list := []entryID{}
	for i, err := range b.errors {
		if err == nil {
			list = append(list, b.ids[i])
		}
	}
	return list
}
