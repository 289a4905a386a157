// Package outbox holds a set's own records, such as usage counts, until they have arrived in a ledger (see package api). The state
// machines of packages broker and meta keep an Outbox in their replicated state, so a record exists if and only if the change that
// it describes was applied.
package outbox

import (
	"bytes"

	"github.com/opencmq/cmq/internal/base/codec"
)

// Outbox is a queue of records, each with a number that is never reused. The zero value is empty. Records are never modified, so a
// copy of an Outbox is unaffected by later changes.
type Outbox struct {
	first   uint64 // number of the first record
	records []Record
}

// Record is one record in an Outbox.
type Record struct {
	Time int64 // creation time: cluster time in Unix milliseconds
	Body []byte
}

// Next is the number that the next record gets.
func (o *Outbox) Next() uint64 { return o.first + uint64(len(o.records)) }

// Len returns the number of waiting records.
func (o *Outbox) Len() int { return len(o.records) }

// Add appends a record. The outbox takes ownership of body.
func (o *Outbox) Add(time int64, body []byte) { o.records = append(o.records, Record{time, body}) }

// Head returns the number of the first record, and up to maxCount records from there.
func (o *Outbox) Head(maxCount int) (number uint64, records []Record) {
	return o.first, o.records[:min(max(maxCount, 0), len(o.records))]
}

// Forget drops the records numbered below number, which have arrived in the ledger.
func (o *Outbox) Forget(number uint64) {
	if number <= o.first {
		return
	}
	n := min(number-o.first, uint64(len(o.records)))
	o.first, o.records = o.first+n, o.records[n:]
	if len(o.records) == 0 {
		o.records = nil
	}
}

// Renumber adds to the numbers of the waiting and the future records. A record that has already arrived arrives again.
func (o *Outbox) Renumber(by uint64) { o.first += by }

// Fields encodes or decodes the outbox for a snapshot.
func (o *Outbox) Fields(f *codec.Form) {
	codec.Uint(f, &o.first)
	for i := range codec.List(f, &o.records, 2) {
		codec.Int(f, &o.records[i].Time)
		f.Bytes(&o.records[i].Body)
		if !f.Writes {
			o.records[i].Body = bytes.Clone(o.records[i].Body)
		}
	}
}
