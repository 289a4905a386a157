package route

import "github.com/opencmq/cmq/internal/api"

// A set serves no other request while it matches each message of a publish against each subscription. So a publish of
// more than 16 messages, which only TCP allows, must not cost more than 16 messages cost at a topic with the default
// maximum of 500 subscriptions.
const (
	maxUsualPublish   = 16
	maxPublishMatches = maxUsualPublish * 500
)

// checkPublishWork refuses a publish that would take too long to apply because of its number of messages. The
// leader checks the cost of the filter policies.
func checkPublishWork(table Table, t *api.Topic, publish *api.Publish) error {
	if n := len(publish.Bodies); n > maxUsualPublish {
		subscriptions := table.CountSubscriptions(t.ID)
		if n*subscriptions > maxPublishMatches {
			return api.ErrUnsupported("the publish has %d messages; publish at most %d at once to a topic with %d subscriptions",
				n, max(maxUsualPublish, maxPublishMatches/subscriptions), subscriptions)
		}
	}
	return nil
}
