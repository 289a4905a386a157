package controller

import (
	"encoding/binary"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta"
)

// A query is a read-only payload of an api.Meta call. Like an encoded command, it starts with a version and a kind. Query kinds
// start at 0x80.
//
//	+-------------+----------+-------------------------------------------------------------+
//	| version (1) | kind (1) | queryTable, queryChanges: the caller's version (uvarint)    |
//	+-------------+----------+-------------------------------------------------------------+
type query struct {
	kind byte
	have uint64 // for queryTable and queryChanges: the table version that the caller has

	ledger api.QueueID // for queryRecords: the ledger
	limit  int         // for queryRecords: the maximum number of records
}

const (
	payloadVersion = api.MetaQueryVersion

	// querySync asks for the version of a table that includes every change acknowledged so far. The reply has that version in
	// Number.
	querySync = api.FirstMetaQuery
	// queryTable is like querySync. In addition, the reply's Payload is a snapshot of that table, or empty if the caller has that
	// version.
	queryTable = 0x81
	// queryChanges is like querySync. In addition, the reply's Payload is replySnapshot or replyChanges followed by the data, or
	// empty if the caller has that version.
	queryChanges = 0x82

	// queryRecords represents an api.TransferList call, with which the mover reads a ledger's outbox. It is never encoded.
	queryRecords = 0xff

	replySnapshot = 0 // a snapshot follows, as for queryTable
	replyChanges  = 1 // entries follow, see changeLog.entriesSince
)

// hasVersion reports whether the query carries the caller's table version, on which the reply depends.
func (q query) hasVersion() bool { return q.kind == queryTable || q.kind == queryChanges }

func (q query) encode() []byte {
	b := []byte{payloadVersion, q.kind}
	if q.hasVersion() {
		b = binary.AppendUvarint(b, q.have)
	}
	return b
}

// decodeQuery decodes a payload for which api.Meta.IsQuery is true.
func decodeQuery(payload []byte) (query, error) {
	q, r := query{kind: payload[1]}, codec.NewReader(payload[2:])
	switch q.kind {
	case querySync:
	case queryTable, queryChanges:
		q.have = r.Uvarint()
	default:
		return query{}, fmt.Errorf("%w: unknown query %#x", meta.ErrFormat, q.kind)
	}
	if err := r.End(); err != nil {
		return query{}, fmt.Errorf("%w: query: %w", meta.ErrFormat, err)
	}
	return q, nil
}
