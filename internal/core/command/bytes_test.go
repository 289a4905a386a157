package command

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytes(t *testing.T) {
	for _, op := range everyOp() {
		for level := api.SetLevel(api.FirstLevel); level <= api.NewestLevel; level++ {
			b := NewBuilder()
			b.Reset(Header{Level: level, Proposer: 31, Number: 32})
			b.Add(op)
			golden.Bytes(t, fmt.Sprintf("batch with an operation of kind %d", op.Number()), version+level, b.Finish(33))
		}
	}
}

func TestBytesOfJoinedCalls(t *testing.T) {
	for _, op := range joinedOps() {
		b := NewBuilder()
		b.Reset(Header{Level: featureJoinedRequests, Proposer: 31, Number: 32})
		b.Add(op)
		golden.Bytes(t, fmt.Sprintf("batch with an operation of kind %d", op.Number()), version+featureJoinedRequests, b.Finish(33))
	}
}

func TestBytesOfWallOffset(t *testing.T) {
	b, op := NewBuilder(), wallOffsetOp()
	b.Reset(Header{Level: featureWallOffset, Proposer: 31, Number: 32})
	b.Add(op)
	golden.Bytes(t, fmt.Sprintf("batch with an operation of kind %d", op.Number()), version+featureWallOffset, b.Finish(33))
}

func TestBytesOfDiscards(t *testing.T) {
	b, op := NewBuilder(), discardsOp()
	b.Reset(Header{Level: featureDiscardCounts, Proposer: 31, Number: 32})
	b.Add(op)
	golden.Bytes(t, fmt.Sprintf("batch with an operation of kind %d", op.Number()), version+featureDiscardCounts, b.Finish(33))
}

func TestBytesOfSQSCalls(t *testing.T) {
	for _, op := range sqsOps() {
		b := NewBuilder()
		b.Reset(Header{Level: featureSQS, Proposer: 31, Number: 32})
		b.Add(op)
		golden.Bytes(t, fmt.Sprintf("batch with an operation of kind %d", op.Number()), version+featureSQS, b.Finish(33))
	}
	attributes := api.MessageAttributes{Typed: []api.TypedAttribute{{Name: "n", Type: "Binary", Value: []byte{0}}}, Sender: "1", GroupID: "g", TraceHeader: "t"}
	golden.Bytes(t, "attributes of a message", featureSQS, attributes.Pack().Bytes())
	require.Equal(t, attributes, attributes.Pack().Unpack())

	numbered := attributes.Pack().WithSequence(7).WithSequence(1 << 60)
	attributes.Sequence = 1 << 60
	golden.Bytes(t, "attributes of a message of a FIFO topic", featureSNS, numbered.Bytes())
	require.Equal(t, attributes.Pack(), numbered)
	require.Equal(t, attributes, numbered.Unpack())
	require.Equal(t, attributes.MessageKeys, numbered.Keys())

	subscriber := &api.Subscriber{Topic: 1, Policy: api.FilterPolicy{Text: "{}", OnBody: true}, Inactive: true}
	golden.Bytes(t, "subscriber with a filter policy", featureSNS, codec.Append(nil, Subscriber, &subscriber))
}

func TestBytesBetweenMirrors(t *testing.T) {
	mark := api.ReplicationPosition{FailoverEpoch: 1, Number: 2, Messages: 3, Bytes: 4}
	batch := ChangeBatch{Unit: 5, Purpose: PurposeReplicate, Position: mark, Seed: 6, First: 7}
	batch.SenderClock = SenderClock{8, 9, 10, 4}
	batch.Changes = []Change{{Position: mark, Sum: 11, Batch: []byte{12}}}
	golden.Bytes(t, "parcels for twins", featureSites, ReplicationRequest{batch}.Encode())
	ack := Ack{State: AckUnreported, Position: mark, Seed: 5, Next: 6, StoredRanges: []uint64{7, 8, 9, 10}, Floors: []uint64{11, 12}}
	golden.Bytes(t, "receipts of twins", featureSites, Acks{ack}.Encode())

	page := ReplicationRequest{{Unit: 5, Purpose: PurposeListRanges, Seed: 6, First: 7}}
	golden.Bytes(t, "request for a page of a mirror's ranges", featurePagedRanges, page.Encode())
	ack.Unlisted = 13
	golden.Bytes(t, "acks with a page of a mirror's ranges", featurePagedRanges, Acks{{}, ack}.Encode())
	got, err := ReadAcks(Acks{{}, ack}.Encode())
	require.NoError(t, err)
	require.Equal(t, ack, got[1])
}

func TestBytesOfALaterPageOfLaneEnds(t *testing.T) {
	step := &api.Handover{Step: api.StepPrepareCopy, Epoch: 2, Topic: true, FromShard: 3, FromLane: 4}
	batch := encodeAt(api.Level9, Op{Shard: 1, Call: step})
	golden.Bytes(t, "batch that asks for a page of lane ends", version+featurePagedLaneEnds, batch)
}

func TestCallersAreLoggedFromTheirLevelOn(t *testing.T) {
	var r Reader
	for _, level := range []api.SetLevel{featureTracing, api.FirstLevel} {
		for _, callers := range []int{3, 2 * recentCallers, 1} {
			b := NewBuilder()
			b.Reset(Header{Level: level})
			var want, got []api.Caller
			for i := range 3 * callers {
				by := api.CallerInfo{Account: "1", User: "2", Key: fmt.Sprint(callers + i%callers), Address: "::1", Node: 3}.Caller().WithPushResult(api.PushResult{Answer: "no"})
				b.Add(Op{Call: &api.Clear{}, By: by})
				b.Add(Op{Call: &api.Clear{}})
				if level < featureTracing {
					by = ""
				}
				want = append(want, by, "")
			}
			batch, err := r.Parse(b.Finish(33))
			require.NoError(t, err)
			for op, ops := (Op{}), batch.Ops(); ops.Next(&op); {
				got = append(got, op.By)
			}
			require.Equal(t, want, got)
			if callers == 3 {
				golden.Bytes(t, "batch with callers", version+level, b.Finish(33))
			}
		}
	}
}

func TestBytesOfChangeMessage(t *testing.T) {
	b, op := NewBuilder(), changeMessageOp()
	b.Reset(Header{Level: featureMessageChanges, Proposer: 31, Number: 32})
	b.Add(op)
	golden.Bytes(t, fmt.Sprintf("batch with an operation of kind %d", op.Number()), version+featureMessageChanges, b.Finish(33))
}

func TestBytesOfFailedMessages(t *testing.T) {
	batch := encodeAt(api.Level5, append(failedOps(), Op{Shard: 1, Call: &api.Forget{Number: 2, Cause: "why"}})...)
	golden.Bytes(t, "batch with operations on failed messages", version+featureFailedMessages, batch)
}

func TestBytesOfReplays(t *testing.T) {
	open := &api.OpenShard{Version: 1, Subscriber: &api.Subscriber{Topic: 2}, Replay: api.ReplayStart{From: 3, At: 4}}
	spread := &api.Spread{IDs: []api.MsgID{5}, Bodies: [][]byte{{6}}, Published: []int64{7}}
	batch := encodeAt(api.Level8, append(replayOps(), Op{Shard: 1, Call: open}, Op{Call: spread})...)
	golden.Bytes(t, "batch with the operations of a replay", version+featureReplay, batch)
}

func TestBytesOfTheBeginningOfAHistory(t *testing.T) {
	start := api.ReplayStart{From: 3, At: 4, HistoryBegins: 5}
	open := &api.OpenShard{Version: 1, Subscriber: &api.Subscriber{Topic: 2}, Replay: start}
	batch := encodeAt(api.Level9, Op{Shard: 1, Call: open}, Op{Shard: 1, Call: &api.Replay{Start: start}})
	golden.Bytes(t, "batch with replays from before the history", version+featureHistoryBegins, batch)
}

func TestBytesOfReplaysByGroup(t *testing.T) {
	start := api.ReplayStart{From: 3, At: 4, MaxBlocked: api.CopyCount{Messages: 5, Bytes: 6}}
	page := replayOps()[1].Call.(*api.ReplayPage)
	page.Sizes = []uint64{7}
	page.First = 8
	page.Earlier = []api.ShardPosition{{Lane: 9, Seq: 10}}
	open := &api.OpenShard{Version: 1, Subscriber: &api.Subscriber{Topic: 2}, Replay: start}
	ops := []Op{{Shard: 1, Call: &api.Replay{Start: start}}, {Shard: 1, Call: page}, {Shard: 1, Call: open}}
	batch := encodeAt(api.Level9, ops...)
	golden.Bytes(t, "batch with the operations of a replay by group", version+featureReplayByGroup, batch)
}

func TestBytesOfSkippedGroups(t *testing.T) {
	const level = api.SetLevel(api.FeatureSkippedGroups)
	page := replayOps()[1].Call.(*api.ReplayPage)
	page.Skips = 3
	skip := &api.Replay{Skip: api.SkippedGroup{ID: "g", Until: 4}}
	batch := encodeAt(level, Op{Shard: 1, Call: skip}, Op{Shard: 1, Call: page})
	golden.Bytes(t, "batch with a replay that skips a group", version+level, batch)
}

func TestBytesOfDeliveryTools(t *testing.T) {
	const level = api.SetLevel(api.FeatureDeliveryTools)
	resend := &api.ReplayPage{Resend: true}
	resend.Add(2, &api.Message{ID: 3, Body: []byte("a"), Enqueued: time.UnixMilli(4)})
	hurry := &api.ChangeFailed{Action: api.HurryRetries, RetriesUpTo: 5}
	batch := encodeAt(level, Op{Shard: 1, Call: resend}, Op{Shard: 1, Call: hurry})
	golden.Bytes(t, "batch with a resend and hurried retries", version+level, batch)
}

func TestBytesOfTimedSessions(t *testing.T) {
	const level = api.SetLevel(api.FeatureTimedSessions)
	session := api.Session{ID: 2, Epoch: 3, Number: 5, Acked: 4, Time: 6}
	bodies := [][]byte{[]byte("a"), []byte("b")}
	batch := encodeAt(level,
		Op{Shard: 1, Call: &api.Send{Bodies: bodies, Session: session}},
		Op{Shard: 1, Call: &api.Send{Bodies: bodies, Session: session, Joined: true, Numbers: []uint64{7, 8}}},
		Op{Shard: 9, Call: &api.Publish{Bodies: bodies, Session: session}})
	golden.Bytes(t, "batch with timed sessions", version+level, batch)
}

// encodeSharedStage returns a batch with a StageShared of three messages.
func encodeSharedStage(runs ...SharedRun) []byte {
	b := NewBuilder()
	b.Reset(Header{Level: api.Level2})
	b.AddStored(Op{Shard: 1, Call: &StageShared{Runs: runs}}, []Stored{{Body: []byte("a")}, {}, {Origin: 2}})
	return b.Finish(3)
}

func TestBytesOfSharedBodies(t *testing.T) {
	runs := []SharedRun{
		{Shard: 1 << 50, Staged: Staged{LaneSeq{1 << 62, 1 << 61}, 2, 1 << 41}, Slot: 1},
		{Shard: 4, Staged: Staged{LaneSeq{0, 5}, 3, 6}},
	}
	data := encodeSharedStage(runs...)
	golden.Bytes(t, "batch with the shared bodies of a seed", version+featureSharedBodiesInSeeds, data)

	batch, err := Parse(data)
	require.NoError(t, err)
	op, ops := Op{}, batch.Ops()
	require.True(t, ops.Next(&op))
	require.Equal(t, Op{Shard: 1, Call: &StageShared{Runs: runs}, N: 3}, op)
}

func TestInvalidSharedRunsAreRefused(t *testing.T) {
	for name, run := range map[string]SharedRun{
		"beyond the operation's slots": {Staged: Staged{N: 2}, Slot: 2},
		"empty":                        {},
		"negative lane":                {Staged: Staged{LaneSeq: LaneSeq{Lane: -1}, N: 1}},
		"prepared":                     {Staged: Staged{LaneSeq: LaneSeq{Lane: api.PreparedLane}, N: 1}},
	} {
		_, err := Parse(encodeSharedStage(run))
		require.ErrorIs(t, err, ErrDamaged, name)
	}
}

func TestBytesOfARedactedJob(t *testing.T) {
	batch := encodeAt(api.Level5, Op{Shard: 1, Call: &SetJobState{ID: 2, State: api.JobDone, Spec: "{}"}})
	golden.Bytes(t, "batch with the redaction of a job", version+featureJobRedaction, batch)
}

func TestBytesOfTagsForMessageChanges(t *testing.T) {
	batch := encodeAt(api.Level4,
		Op{Shard: 1, Call: &api.ChangeVisibility{Handles: []api.Handle{2}, UntilRetry: true}},
		Op{Shard: 1, Call: &Pick{ID: 3, Retries: true}},
		Op{Shard: 1, Call: &api.SetShard{Version: 4, Attributes: api.ShardAttributes{Paused: true}}})
	golden.Bytes(t, "batch with the tagged fields for retries and pauses", version+api.Level4, batch)
}

func TestEntryLimitFitsTheAckFormatOfEarlierReleases(t *testing.T) {
	acks := Acks{{State: AckReplicating, EntryLimit: 16384}}
	require.Equal(t, Acks{{State: AckReplicating, Floors: []uint64{16384}}}.Encode(), acks.Encode())
	read, err := ReadAcks(acks.Encode())
	require.NoError(t, err)
	require.Equal(t, acks, read)
}
