// Package copylist encodes the lists in which a leader tells a backup which messages to copy. The backup command
// therefore parses no snapshot, and works with clusters of later releases. Package serve writes the lists, and package
// backup reads them.
//
// Released programs depend on everything in this package, so no feature level may change its formats.
package copylist

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/store"
)

// Wanted is the Name in the fetch.Manifest request of a backup. A leader refuses a backup without it.
const Wanted = "lists"

// A backup reads a list like a file of the pinned snapshot, with fetch.File. Each response has the list's size. All
// numbers are varints of encoding/binary; ± marks signed ones:
//
//	list/ranges           for each call of store.Live.Weigh: lo, hi - lo, bytes
//	list/messages/LO-HI   for each call of store.Live.Each:  index - previous index ±, slot, n, bytes
const (
	Prefix       = "list/"
	rangesName   = Prefix + "ranges"
	messagesName = Prefix + "messages/%d-%d"
)

var errList = errors.New("the leader's list of the messages to copy cannot be parsed")

// Encode returns the list with the given name. live is nil for a set without messages.
func Encode(live store.Live, name string) (list []byte, err error) {
	if live == nil {
		return nil, nil
	}
	if name == rangesName {
		err = live.Weigh(func(lo, hi, bytes uint64) { list = appendNumbers(list, lo, hi-lo, bytes) })
		return list, err
	}
	var lo, hi, previous uint64
	_, err = fmt.Sscanf(name, messagesName, &lo, &hi)
	if err != nil {
		return nil, fmt.Errorf("%q is not the name of a list: %w", name, err)
	}
	err = live.Each(lo, hi, func(r store.Run) error {
		list = binary.AppendVarint(list, int64(r.Index-previous))
		list = appendNumbers(list, uint64(r.Slot), uint64(r.N), uint64(r.Bytes))
		previous = r.Index
		return nil
	})
	return list, err
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// Remote is the store.Live of a snapshot on another machine. The function downloads a list.
type Remote func(name string) ([]byte, error)

// Weigh implements store.Live.
func (download Remote) Weigh(f func(lo, hi, bytes uint64)) error {
	list, err := download(rangesName)
	if err != nil {
		return err
	}
	for r := codec.NewReader(list); r.Len() > 0; {
		lo, length, bytes := r.Uvarint(), r.Uvarint(), r.Uvarint()
		if r.Bad() {
			return errList
		}
		f(lo, lo+length, bytes)
	}
	return nil
}

// Each implements store.Live.
func (download Remote) Each(lo, hi uint64, f func(store.Run) error) error {
	list, err := download(fmt.Sprintf(messagesName, lo, hi))
	if err != nil {
		return err
	}
	var run store.Run
	for r := codec.NewReader(list); r.Len() > 0; {
		run.Index += uint64(r.Varint())
		run.Slot, run.N = uint16(r.UpTo(math.MaxUint16)), uint16(r.UpTo(math.MaxUint16))
		run.Bytes = uint32(r.UpTo(math.MaxUint32))
		if r.Bad() || run.Index < lo || run.Index >= hi {
			return errList
		}
		if err := f(run); err != nil {
			return err
		}
	}
	return nil
}
