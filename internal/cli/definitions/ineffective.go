package definitions

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// A dry run cannot judge the filter of a subscription whose topic does not exist yet, and it names only one value. So a
// plan applies the server's rules itself; see api.Ineffective.

// ineffectiveLines returns the blocker for values without effect, with the line of each, or "".
func (d *definition) ineffectiveLines(values []api.Ineffective) string {
	var texts []string
	for _, v := range values {
		remedy := "delete the line " + d.lines[v.Flag]
		if d.lines[v.Flag] == "" {
			remedy = fmt.Sprintf("add the line %s: %s", v.Flag, v.Reset())
		}
		texts = append(texts, fmt.Sprintf("%s would have no effect, because %s (%s)", v.Flag, v.Cause, remedy))
	}
	return strings.Join(texts, "\n")
}

// checkEffects returns the blocker for the change of old, which is nil if the queue is new.
func (q *queueDefinition) checkEffects(old *queueDefinition) string {
	var stored *client.Settings
	if old != nil {
		stored = &old.settings
	}
	return q.ineffectiveLines(settings.QueueChange(&q.settings).Ineffective(q.name, settings.StoredQueue(stored)))
}

// checkEffects is like that of a queue. t is the topic in the cluster or, if it is new, in the file.
func (d *subscriptionDefinition) checkEffects(t *topicDefinition, old *subscriptionDefinition) string {
	var stored *client.Subscription
	if old != nil {
		stored = &old.settings
	}
	change := settings.SubscriptionChange(&d.settings)
	return d.ineffectiveLines(change.Ineffective(settings.StoredSubscription(stored), t.filter()))
}

func (t *topicDefinition) filter() api.FilterType {
	return api.FilterType(cmp.Or(t.settings.Filter, client.ByTags))
}

// ineffective returns the values without effect of a subscription of the cluster.
func (d *subscriptionDefinition) ineffective(t *topicDefinition) []api.Ineffective {
	return settings.StoredSubscription(&d.settings).Ineffective(t.filter())
}

// IgnoredFilters describes the tags and keys that an export omits. Their subscriptions get more messages than their
// owners have asked for, and a cluster that is created from the export would have no sign of that.
func (all *Set) IgnoredFilters() (texts []string) {
	for _, t := range sortedByName(all.topics) {
		for _, d := range sortedByName(t.subscriptions) {
			for _, v := range d.ineffective(t) {
				if v.Flag == "tag" || v.Flag == "key" {
					texts = append(texts, fmt.Sprintf("the %s of subscription %s/%s; it has no effect, because %s",
						v.Flag, t.name, d.name, v.Cause))
				}
			}
		}
	}
	return texts
}
