package doctor

import (
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// signingBoundPercent is the share of a node's processors from which signing counts as the limit of its deliveries.
// Signing never gets all of them, because it yields to requests, and pauses while deliveries are committed.
const signingBoundPercent = 33

// judgeSigning reports subscriptions whose backlog waits for RSA signatures.
func judgeSigning(node string, s adminapi.BacklogSigning) []Finding {
	if s.ProcessorPercent < signingBoundPercent {
		return nil
	}
	what := fmt.Sprintf("signing SNS envelopes has limited deliveries in the last 20 s: %d signatures a second took %d %% "+
		"of the elapsed time on each processor, and messages had waited for up to %s",
		s.PerSecond, s.ProcessorPercent, time.Duration(s.WaitedSeconds)*time.Second)
	return []Finding{{Warning, node, what,
		"This is normal while a subscription catches up. But if topics get more messages than the node can sign, " +
			"their backlog grows.",
		"Find the topics with a backlog: cmq topic list. If no reader of a queue verifies signatures, set " +
			"push.sign_for_queues to off on all nodes. If subscribers need no envelope, set RawMessageDelivery on their " +
			"subscriptions. Otherwise add processors, or divide the messages among topics that different nodes lead."}}
}
