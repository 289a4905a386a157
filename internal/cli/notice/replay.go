package notice

import (
	"cmp"
	"fmt"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Replay says what a replay from this time means for the subscription's other messages, and whether the history begins
// later. at is nil if the topic's attributes are not known. historyBegins is zero unless the replay has reported it.
func Replay(at *client.TopicAttributes, from, historyBegins time.Time) []string {
	notices := []string{"new messages wait behind the replay"}
	if at != nil {
		historyBegins = cmp.Or(historyBegins, at.RewindComplete)
	}
	if from.Before(historyBegins) {
		notices = append(notices, fmt.Sprintf("the history is complete only from %s on, "+
			"because the rewind window was shorter or off before",
			historyBegins.UTC().Format(time.RFC3339)))
	}
	return notices
}

// ReplayWait completes "the replay waits for" with a reason. advice has lines that say what ends the wait.
func ReplayWait(reason string) (text string, advice []string) {
	const (
		consume = "start the consumers of the subscription's queue"
		failing = "messages that were received and not deleted also use the room; repair their consumer, " +
			"or find them with: cmq queue peek QUEUE --state all"
		regardless = "before messages would expire, the replay goes on regardless, and other sends can then be refused"
	)
	switch reason {
	case api.ReplayAwaitsDiskSpace:
		return reason + ": disks are full or nearly full", []string{
			"free some space, or " + consume + ", if it has one",
			failing,
			"if that queue has a rewind window, the window keeps consumed messages on the disks; " +
				"shorten it with: cmq queue set QUEUE --rewind DURATION",
			regardless + "; only a full disk stops it",
		}
	case api.ReplayAwaitsQuota:
		return reason + ": the queue's account has used nearly all of it", []string{
			consume + ", or raise the quota of the queue's account, which may not be the topic's",
			failing,
			regardless,
		}
	case api.ReplayAwaitsEarlierMessages:
		return reason + ": the subscription delivers them first, to keep its order", []string{
			"if they fail, repair the endpoint; find them with: cmq subscription peek",
		}
	case api.ReplayAwaitsBlockedGroups:
		return reason + ": too many replayed messages wait for failed or earlier ones", []string{
			"repair the endpoint for those messages, or cancel the replay; find them with: cmq subscription peek",
			"to give up one group, run: cmq subscription delete-messages TOPIC NAME --waiting --group ID",
		}
	}
	return output.OneLine(reason, output.MaxErrorChars), nil
}

// OfWindow says what a topic's first rewind window changes for publishers.
func (c Change) OfWindow(topic string, current Periods) []string {
	if c.Window == nil || *c.Window == 0 || current.Window > 0 {
		return nil
	}
	return []string{"topic " + topic + ": with a rewind window, a publish succeeds even if no subscription matches it"}
}
