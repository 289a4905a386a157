package node

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// maxIneffective limits the values without effect that a node's state lists.
const maxIneffective = 100

// ineffectiveSettings lists the stored values without effect, except those that the APIs still accept. Subscriptions
// come first, because an ignored filter matters most.
func ineffectiveSettings(table *meta.Table) (out adminapi.IneffectiveSettings) {
	add := func(place adminapi.IneffectiveSetting, values []api.Ineffective) {
		for _, v := range values {
			if v.Tolerated {
				continue
			}
			out.Count++
			if len(out.First) < maxIneffective {
				place.Flag = v.Flag
				place.Cause = v.Cause.Text
				place.Reset = v.Reset()
				out.First = append(out.First, place)
			}
		}
	}
	for _, stored := range table.AllSubscriptions() {
		s := *stored
		if q := table.QueueByID(s.Push.DeadLetter); q != nil {
			s.Push.DeadLetterName = q.Name
		}
		if values := s.Ineffective(table.TopicByID(s.Topic).Filter); len(values) > 0 {
			account, topic := table.SubscriberOf(stored)
			add(adminapi.IneffectiveSetting{Account: account, Topic: topic, Name: s.Name}, values)
		}
	}
	for _, q := range table.AllQueues() {
		add(adminapi.IneffectiveSetting{Account: q.Owner, Name: q.Name}, q.Attributes.Ineffective())
	}
	return out
}
