package broker

import (
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// BenchmarkLife measures the cost of parsing and applying one message's send, receive and delete, with 100,000 other messages in
// flight. A batch holds 100 sends, 10 receives of 10 messages and 100 deletes, each a separate operation.
func BenchmarkLife(b *testing.B) {
	benchmarkLife(b, 100_000)
}

// BenchmarkLifeEmptyQueue is BenchmarkLife with no other messages in flight.
func BenchmarkLifeEmptyQueue(b *testing.B) {
	benchmarkLife(b, 0)
}

func benchmarkLife(b *testing.B, inFlight int) {
	r := newRig(b)
	id := api.QueueID(1).Shard(0)
	q := api.DefaultQueueAttributes()
	r.one(start, command.Op{Shard: id, Call: &api.OpenShard{Version: 1, Attributes: q.ShardAttributes}})
	for i := 0; i < inFlight; i += 1000 {
		r.apply(start, command.Op{Shard: id, Call: &api.Send{Bodies: bodies(1000)}},
			command.Op{Shard: id, Call: &api.Receive{Max: 1000}})
	}
	counter := uint64(1) // of the next delivery to delete
	var batches [][]byte
	var reader command.Reader
	refill := func() {
		for range 1000 {
			batches = append(batches, lives(r.builder, id, counter))
			counter += livesPerBatch
		}
	}
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		if len(batches) == 0 {
			b.StopTimer()
			refill()
			b.StartTimer()
		}
		batch, err := reader.Parse(batches[0])
		if err != nil {
			b.Fatal(err)
		}
		batches = batches[1:]
		if err := r.b.Apply(r.b.Index()+1, batch, &r.out); err != nil {
			b.Fatal(err)
		}
	}
	b.StopTimer()
	if st, _ := r.b.Status(id, r.b.Time()); st.Active != 0 || st.Inactive != int64(inFlight) {
		b.Fatalf("%+v", st)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*livesPerBatch), "ns/message")
}

// BenchmarkLifeInGroups is BenchmarkLifeEmptyQueue with backlogs of 100 groups and of messages without a group id.
func BenchmarkLifeInGroups(b *testing.B) {
	b.Run("default", func(b *testing.B) { benchmarkLifeInGroups(b, fair) })
	b.Run("retry delay", func(b *testing.B) { benchmarkLifeInGroups(b, withBackoff) })
}

func benchmarkLifeInGroups(b *testing.B, change func(*api.ShardAttributes)) {
	r := newGroupRig(b, change)
	var ops []command.Op
	for _, group := range append(numbered("g", 100), "") {
		keys := api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: group})
		r.send(group, numbered("m", 100)...)
		send := &api.Send{Bodies: bodies(1), Attributes: []api.PackedAttributes{keys}}
		ops = append(ops, command.Op{Shard: groupShard, Call: send})
	}
	messages := len(ops)
	receive := &api.Receive{Max: messages, Schedule: api.Schedule{RetriesFirst: true, Fairness: api.QueueFairness}}
	remove := new(api.Delete)
	ops = append(ops, command.Op{Shard: groupShard, Call: remove}, command.Op{Shard: groupShard, Call: receive})
	b.ReportAllocs()
	for b.Loop() {
		r.now++
		r.apply(r.now, ops...)
		remove.Handles = remove.Handles[:0]
		for _, d := range r.out.Results[len(ops)-1].Deliveries {
			remove.Handles = append(remove.Handles, d.Handle)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*messages), "ns/message")
}

const livesPerBatch = 100

// lives builds a batch of sends, receives of ten messages, and deletes of the deliveries from counter on. Apply does not read
// bodies, so they are short.
func lives(builder *command.Builder, id api.ShardID, counter uint64) []byte {
	builder.Reset(command.Header{Level: api.FirstLevel, Proposer: 1, Number: 1})
	for range livesPerBatch {
		builder.Add(command.Op{Shard: id, Call: &api.Send{Bodies: [][]byte{{1}}}})
	}
	for range livesPerBatch / 10 {
		builder.Add(command.Op{Shard: id, Call: &api.Receive{Max: 10}})
	}
	for i := range uint64(livesPerBatch) {
		h := api.NewHandle(id.Ordinal(), counter+i)
		builder.Add(command.Op{Shard: id, Call: &api.Delete{Handles: []api.Handle{h}}})
	}
	return builder.Finish(start + int64(counter/1000))
}

// BenchmarkBuild measures how long the leader takes to build a batch of 480 messages of 1 KiB.
func BenchmarkBuild(b *testing.B) {
	builder, send := command.NewBuilder(), &api.Send{Bodies: [][]byte{make([]byte, 1024)}}
	b.ReportAllocs()
	for b.Loop() {
		builder.Reset(command.Header{Level: api.FirstLevel, Proposer: 1, Number: 1})
		for range 480 {
			builder.Add(command.Op{Shard: 1, Call: send})
		}
		b.SetBytes(int64(len(builder.Finish(start))))
	}
}

// BenchmarkDigest measures the digest of a shard with 100,000 messages in flight.
func BenchmarkDigest(b *testing.B) {
	r := newRig(b)
	id := api.QueueID(1).Shard(0)
	q := api.DefaultQueueAttributes()
	r.one(start, command.Op{Shard: id, Call: &api.OpenShard{Version: 1, Attributes: q.ShardAttributes}})
	for range 100 {
		r.apply(start, command.Op{Shard: id, Call: &api.Send{Bodies: bodies(1000)}},
			command.Op{Shard: id, Call: &api.Receive{Max: 1000}})
	}
	b.ReportAllocs()
	for b.Loop() {
		r.b.Digest()
	}
}
