package copylist

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// The backup commands up to release 0.4.0 parse a snapshot, but only to find its messages. They copy its files and the
// log without looking inside. So the leader gives them a stand-in: a snapshot of feature level 1, whose made-up shards
// hold exactly the messages of the real snapshot. The real snapshot is one more file, which a restore uses in place of
// the stand-in. Those releases refuse to restore the backup themselves, because of its feature level.
//
// The stand-in is made from store.Live alone, and not with the encoders of the state machine, so new state cannot
// change it. The packages engine, broker, queue and msgindex describe the fields.
const (
	// snapshotFilePrefix has the highest number that a reference file can have.
	snapshotFilePrefix = "refs-4294967294-snapshot-"

	// maxShardRuns is the number of runs that the message index allows in the tail of a lane.
	maxShardRuns = 1024
	// maxShardBytes ends a shard early. The command divides the messages into objects only between shards.
	maxShardBytes = 4 << 20
	// sortedRuns is how many runs are sorted at a time, in 4 MiB of memory. Sorted runs need fewer bytes.
	sortedRuns = 256 << 10
)

// SnapshotFile describes the file that has the real snapshot beside a stand-in.
func SnapshotFile(index uint64, snapshot []byte) msgindex.File {
	name := fmt.Sprintf("%s%d.chunk", snapshotFilePrefix, index)
	return msgindex.File{Name: name, Size: int64(len(snapshot)), CRC: codec.Checksum(snapshot)}
}

// IsSnapshotFile reports whether a name comes from SnapshotFile.
func IsSnapshotFile(name string) bool { return strings.HasPrefix(name, snapshotFilePrefix) }

// StandIn returns a stand-in snapshot with the given messages and files.
func StandIn(set api.SetID, live store.Live, files []msgindex.File) ([]byte, error) {
	directory, err := encodeFiles(files)
	if err != nil {
		return nil, err
	}
	var w standInWriter
	err = live.Each(0, math.MaxUint64, func(r store.Run) error {
		w.pending = append(w.pending, r)
		if len(w.pending) == sortedRuns {
			w.flush()
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	w.flush()

	const engineVersion, brokerVersion, indexVersion = 2, 5, 1
	brokerHead := appendNumbers([]byte("cmqi"), brokerVersion, uint64(set))
	brokerHead = appendZeros(brokerHead, 2+8+1) // index, time; sum; tombstones
	brokerHead = appendNumbers(brokerHead, w.count)
	return slices.Concat(
		binary.LittleEndian.AppendUint64([]byte{engineVersion}, uint64(len(brokerHead)+len(w.shards))),
		brokerHead, w.shards,
		[]byte{indexVersion}, directory,
		appendNumbers(nil, w.count), w.lanes,
		[]byte{0}, // levels
	), nil
}

// encodeFiles returns the message index's directory of files. The command requires it to list every file.
func encodeFiles(files []msgindex.File) ([]byte, error) {
	b := appendNumbers(nil, math.MaxUint32, uint64(len(files)))
	byName := func(a, b msgindex.File) int { return strings.Compare(a.Name, b.Name) }
	var number, previous uint64
	for _, f := range slices.SortedFunc(slices.Values(files), byName) {
		_, err := fmt.Sscanf(f.Name, "refs-%10d", &number)
		if err != nil || number <= previous || f.Size > math.MaxUint32 {
			return nil, fmt.Errorf("cmq 0.4.0 and earlier cannot copy the file %s of %d bytes", f.Name, f.Size)
		}
		b = appendNumbers(b, number-previous, uint64(f.Size), uint64(f.CRC))
		previous = number
	}
	return b, nil
}

func appendZeros(b []byte, n int) []byte { return append(b, make([]byte, n)...) }

// standInWriter distributes runs over shards with the ids 1, 2, 3 and so on.
type standInWriter struct {
	pending []store.Run // in no shard yet
	count   uint64      // of shards
	shards  []byte      // for the broker's part of the snapshot
	lanes   []byte      // for the message index's part
}

func (w *standInWriter) flush() {
	slices.SortFunc(w.pending, func(a, b store.Run) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Slot, b.Slot))
	})
	for runs := slices.Compact(w.pending); len(runs) > 0; {
		n := w.addShard(runs)
		runs = runs[n:]
	}
	w.pending = w.pending[:0]
}

// addShard adds a shard whose ready messages are the first n of the sorted runs.
func (w *standInWriter) addShard(runs []store.Run) (n int) {
	w.count++
	var tail []byte
	var last store.Run
	var messages, bytes uint64
	for _, r := range runs {
		if n == maxShardRuns || bytes >= maxShardBytes || r.Index-runs[0].Index > math.MaxUint32 {
			break
		}
		if n == 0 {
			tail = appendNumbers(tail, uint64(r.N)<<2|1, w.count, 0) // with shard and lane
		} else {
			tail = appendNumbers(tail, uint64(r.N)<<2)
		}
		tail = binary.AppendVarint(tail, int64(r.Index-last.Index))
		tail = append(tail, 0) // time
		tail = binary.AppendVarint(tail, int64(r.Bytes)-int64(last.Bytes))
		tail = appendNumbers(tail, uint64(r.Slot))
		last = r
		messages += uint64(r.N)
		bytes += uint64(r.Bytes)
		n++
	}

	b := appendNumbers(w.lanes, 1, 1, 0, messages) // shard - previous shard, chunks, position, span
	b = binary.AppendVarint(b, int64(runs[0].Index))
	b = appendNumbers(b, last.Index-runs[0].Index, 0, 0)         // indexes, time, times
	b = appendNumbers(b, bytes, uint64(n), 0, uint64(len(tail))) // bytes, runs, file, size
	w.lanes = append(b, tail...)

	b = appendNumbers(w.shards, 1)                      // id - previous id
	b = appendZeros(b, 3+12)                            // version, subscriber, arrivals; attributes
	b = appendNumbers(b, 0, messages)                   // counter, sent
	b = appendNumbers(b, 0, 0, 0, 0, 0, messages, 0, 0) // the main lane
	w.shards = appendZeros(b, 7)                        // delayed, flights, returned, dead (2), prepared, sessions
	return n
}
