package random

import (
	"time"

	"github.com/opencmq/cmq/internal/cluster/contact"
)

// circumstances are the facts about a finding by which a known fault is recognized.
type circumstances struct {
	slowLeader      bool          // the leader of the queue replicates over a slow link
	withoutMetadata bool          // the node is not connected to a majority of set 0
	timeToLearn     time.Duration // how long the node has run since a key was deleted
}

// knownFaults lists the faults of the product that are not fixed yet. Their findings are counted, and fail no run,
// unless CMQ_RANDOM_FIND has the fault's name. Each has a script of its name in testdata/known. With the fix,
// delete the row and move the script to testdata.
var knownFaults = []struct {
	name     string
	explains func(finding) bool
}{
	// A leader with a narrow link needs more than availabilityLimit to recover from a burst.
	{"narrow-leader-recovers-late", func(f finding) bool { return f.rule == unavailable && f.slowLeader }},
	// A node stops serving healthy queues when it cannot reach a majority of set 0.
	{"queues-need-set-0", func(f finding) bool { return f.rule == unavailable && f.withoutMetadata }},
	// A node serves with old metadata for some seconds, and for longer if the replicas of set 0 refuse connections.
	{"revocation-is-late", func(f finding) bool {
		return f.rule == keyAccepted && (f.withoutMetadata || f.timeToLearn < contact.StaleAfter+time.Second/2)
	}},
}
