package meta

import (
	"encoding/binary"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Batch is the data of one Raft entry of set 0.
//
//	offset  size
//	     0     4  magic "CMQM"
//	     4     1  version: the feature level at which the batch was written
//	     5     3  zero
//	     8     8  proposer: the node that proposed the batch
//	    16     8  number: the proposer's own count of batches
//	    24     8  time: cluster time in Unix milliseconds
//	    32     4  number of commands
//	    36     4  length of the data after the header
//	    40     4  CRC32C of bytes [0, 40) and [44, end)
//	    44        commands, each as length (uvarint) and bytes of Encode
//
// All numbers are little endian. A batch may have no commands: the leader uses such a batch to order queries in the log.
type Batch struct {
	Level    api.ClusterLevel
	Proposer uint64
	Number   uint64
	Time     int64
	Commands []Command
}

const (
	batchMagic  = 0x4d514d43 // "CMQM"
	batchHeader = 44
)

// EncodeBatch builds the data of an entry from commands that are already encoded. level is the active feature level.
func EncodeBatch(level api.ClusterLevel, proposer, number uint64, time int64, commands [][]byte) []byte {
	size := batchHeader
	for _, c := range commands {
		size += len(c) + binary.MaxVarintLen32
	}
	b := make([]byte, batchHeader, size)
	for _, c := range commands {
		b = codec.AppendBytes(b, c)
	}
	binary.LittleEndian.PutUint32(b[0:], batchMagic)
	b[4] = byte(level)
	binary.LittleEndian.PutUint64(b[8:], proposer)
	binary.LittleEndian.PutUint64(b[16:], number)
	binary.LittleEndian.PutUint64(b[24:], uint64(time))
	binary.LittleEndian.PutUint32(b[32:], uint32(len(commands)))
	binary.LittleEndian.PutUint32(b[36:], uint32(len(b)-batchHeader))
	binary.LittleEndian.PutUint32(b[40:], batchSum(b))
	return b
}

func batchSum(b []byte) uint32 {
	return codec.UpdateChecksum(codec.Checksum(b[:40]), b[batchHeader:])
}

// ParseBatch decodes the data of an entry. Errors wrap ErrFormat. A replica must stop on such an error, because it would diverge
// from the other replicas if it skipped the entry.
func ParseBatch(data []byte) (*Batch, error) {
	if len(data) < batchHeader || binary.LittleEndian.Uint32(data) != batchMagic {
		return nil, fmt.Errorf("%w: a log entry of %d bytes is not a batch of metadata commands", ErrFormat, len(data))
	}
	level := api.ClusterLevel(data[4])
	if level < api.FirstLevel || level > api.NewestLevel || data[5]|data[6]|data[7] != 0 {
		return nil, fmt.Errorf("%w: a batch of metadata commands has feature level %d, but this program supports levels up to %d", ErrFormat, level, api.NewestLevel)
	}
	if n := binary.LittleEndian.Uint32(data[36:]); uint64(n) != uint64(len(data)-batchHeader) {
		return nil, fmt.Errorf("%w: a batch of metadata commands has %d bytes, but its header says %d", ErrFormat, len(data)-batchHeader, n)
	}
	if want, got := binary.LittleEndian.Uint32(data[40:]), batchSum(data); want != got {
		return nil, fmt.Errorf("%w: the checksum of a batch of metadata commands is %08x, but its header says %08x", ErrFormat, got, want)
	}
	b := &Batch{
		Level:    level,
		Proposer: binary.LittleEndian.Uint64(data[8:]),
		Number:   binary.LittleEndian.Uint64(data[16:]),
		Time:     int64(binary.LittleEndian.Uint64(data[24:])),
	}
	return b, b.parseCommands(data[batchHeader:], binary.LittleEndian.Uint32(data[32:]))
}

func (b *Batch) parseCommands(data []byte, count uint32) error {
	f := newReadForm(data)
	for ; count > 0 && !f.Bad(); count-- {
		c, err := Decode(f.Reader.Bytes())
		if err != nil {
			return err
		}
		b.Commands = append(b.Commands, c)
	}
	return f.end()
}
