package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// sequencesPerMillisecond is more than a topic can publish. The numbers stay below 2^55, like handles, until the year 2100.
const sequencesPerMillisecond = 1 << 13

// withSequenceNumbers returns a copy of a publish to a FIFO topic in which each message has the topic's next sequence number. The number
// is stored with the message, which cannot change once it is proposed, so the leader chooses it and not the state machine.
//
// The numbers rise in the order of the log. A leader has applied all entries of earlier leaders, and m.sequences covers its own entries
// that are not applied yet. Duplicates and refused publishes leave gaps. They also rise with the time, so that a restored
// topic does not repeat the numbers that it gave out after the backup.
func (m *Machine) withSequenceNumbers(topic api.ShardID, publish *api.Publish) *api.Publish {
	last := m.b.LastSequence(topic)
	last = max(last, m.sequences[topic])
	last = max(last, uint64(m.timeOf(topic))*sequencesPerMillisecond)
	numbered := *publish
	numbered.Attributes = make([]api.PackedAttributes, len(publish.Attributes))
	for i, stored := range publish.Attributes {
		last++
		numbered.Attributes[i] = stored.WithSequence(last)
	}
	m.sequences[topic] = last
	return &numbered
}

// orderOf returns the api.Message.Order of a message in a group, or 0 if the message keeps the number
// that it got before Config.SequenceNumbersFrom.
func (cfg *Config) orderOf(shown broker.DisplayClock, arrived int64, seq uint64) uint64 {
	if cfg.SequenceNumbersFrom != nil {
		from := cfg.SequenceNumbersFrom()
		if from == 0 || shown.At(arrived) < from {
			return 0
		}
	}
	return api.OrderOf(arrived, seq)
}
