package api

import (
	"fmt"
	"testing"

	"github.com/opencmq/cmq/test/golden"
)

// TestBytesOfDerivedValues pins the values that are computed from others and then stored, or kept by clients.
func TestBytesOfDerivedValues(t *testing.T) {
	key := NewGroupKey("group", PriorityHigh)
	golden.Bytes(t, "hashes of the keys of a message", Level3,
		fmt.Appendf(nil, "%x %x %x %s", key, key.SharedKey(5), NewDedupHash("id"), ContentDedupID([]byte("body"))))

	job := JobStatus{Created: 1 << 40}
	scanned, counted := job.ScannedPosition(), job.CountedPosition(Skipped{NotDead: 1, SourceGone: 2, Locked: 3, Delayed: 4})
	golden.Bytes(t, "final positions of a job", Level3, fmt.Appendf(nil, "%x %x %x %x", scanned.Lane, scanned.Seq, counted.Lane, counted.Seq))

	const id MsgID = 0x0102030405060708
	golden.Bytes(t, "message ids of SQS and SNS", Level3, []byte(id.UUID(0)+" "+id.TopicUUID(0)))

	var sites []byte
	for _, number := range []int{9, 10, 16, 17, MaxSiteNumber} {
		site, block := SiteOfNumber(number)
		sites = fmt.Appendf(sites, "%d:%x ", site, block.Start())
	}
	golden.Bytes(t, "site numbers above 9", Level3, sites)
}

func TestBytesOfMessageAttributes(t *testing.T) {
	all := MessageAttributes{
		Typed:  []TypedAttribute{{Name: "a", Type: "Number.int", Value: []byte("1")}, {Name: "b", Type: "String", Value: []byte("2")}},
		Sender: "3", TraceHeader: "4", Subject: "5", Structure: JSONStructure, Sequence: 6,
		GroupID: "7", DedupID: "8", Priority: PriorityUrgent,
	}
	golden.Bytes(t, "attributes of a message with every field", Level3, all.Pack().Bytes())
}
