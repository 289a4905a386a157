package command

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

// encodeBorrowing returns a batch with four shared messages, and an operation that borrows slots.
func encodeBorrowing(op Op, slots ...uint16) []byte {
	b := NewBuilder()
	b.Reset(Header{Level: api.Level10})
	b.AddStored(Op{Call: &ShareMessages{}}, []Stored{{Origin: 1, Body: []byte("a")}, {}, {}, {Origin: 2}})
	b.AddBorrowing(op, slots)
	b.Add(Op{Shard: 5, Call: &api.Send{Bodies: [][]byte{[]byte("own")}}})
	return b.Finish(3)
}

func TestBytesOfBorrowedMessages(t *testing.T) {
	spread := &api.Spread{Shares: []api.Share{{Shard: 5, From: 6, Base: 7, Number: 8, Indexes: []uint16{0, 1, 2}}}}
	keys := []api.KeyHashes{{Group: 9}, {}, {}}
	data := encodeBorrowing(Op{Call: spread, Keys: keys}, 1, 2, 0)
	golden.Bytes(t, "batch with borrowed messages", version+api.FeatureSharedBodies, data)

	batch, err := Parse(data)
	require.NoError(t, err)
	op, ops := Op{}, batch.Ops()
	require.True(t, ops.Next(&op))
	require.Equal(t, api.FeatureSharedBodies, op.RequiredLevel())
	require.True(t, ops.Next(&op))
	require.Equal(t, Op{Call: spread, First: 1, N: 3, Borrowed: []uint16{1, 2, 0}, Keys: keys}, op)
	require.Equal(t, api.FeatureSharedBodies, op.RequiredLevel())
	require.True(t, ops.Next(&op))
	require.EqualValues(t, 4, op.SlotOf(0), "borrowing takes no slots")
}

func TestInvalidBorrowedSlotsAreRefused(t *testing.T) {
	send := Op{Shard: 5, Call: &api.Send{}}
	for name, data := range map[string][]byte{
		"of a later operation":        encodeBorrowing(send, 3, 4),
		"not consecutive, for a send": encodeBorrowing(send, 0, 2),
		"for no messages":             encodeBorrowing(Op{Shard: 5, Call: &api.Clear{}}, 0),
		"beyond any batch":            encodeBorrowing(send, 1<<16-1, 0),
	} {
		_, err := Parse(data)
		require.ErrorIs(t, err, ErrDamaged, name)
	}
	_, err := new(Reader).ParseChange(encodeBorrowing(send, 1, 2), 2)
	require.ErrorIs(t, err, ErrDamaged, "beyond the shared batch of a change")
}

func TestBytesOfARequestWithSharedBatches(t *testing.T) {
	first := NewSharedBatch(api.Level10, 1, []Stored{{Origin: 3, Body: []byte("a")}})
	second := &SharedBatch{Order: 2, Data: []byte{4}}
	request := ReplicationRequest{
		{Unit: 5, Purpose: PurposeReplicate, Changes: []Change{{Batch: []byte{6}}, {Batch: []byte{7}, Shared: second}}},
		{Unit: 8, Purpose: PurposeReplicate, Changes: []Change{
			{Batch: []byte{9}, Shared: first}, {Batch: []byte{10}, Shared: second},
		}},
	}
	data := request.Encode()
	golden.Bytes(t, "replication request with shared batches", api.FeatureSharedBodies, data)
	got, err := ReadReplicationRequest(data)
	require.NoError(t, err)
	require.Equal(t, request, got)
	require.Same(t, got[0].Changes[1].Shared, got[1].Changes[1].Shared)

	for name, number := range map[string]byte{"out of order": 1, "unknown": 3} {
		data[len(data)-1] = number
		_, err = ReadReplicationRequest(data)
		require.Error(t, err, name)
	}
}
