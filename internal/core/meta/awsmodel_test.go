package meta

import (
	"fmt"
	"slices"

	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
)

// This file has the actions of TestStateAgainstModel for rules that few runs would reach with random names.

type modelStep = func(*rapid.T, Command, *api.Error)

// awaitedActions adds the actions that delete a dead-letter queue, and that create it again.
func awaitedActions(actions map[string]func(*rapid.T), m *model, step modelStep, names *rapid.Generator[string], now *int64) {
	actions["delete a dead-letter queue"] = func(t *rapid.T) {
		if i := slices.IndexFunc(m.queues, func(q *modelQueue) bool { return q.dlq != nil }); i >= 0 {
			c := &DeleteQueue{Owner: m.queues[i].owner, Name: m.queues[i].dlq.name, Force: true}
			step(t, c, m.forceDelete(c.Owner, c.Name, *now))
		}
	}
	actions["create an awaited queue"] = func(t *rapid.T) {
		if i := slices.IndexFunc(m.queues, func(q *modelQueue) bool { return q.awaited.Queue != "" }); i >= 0 {
			c := &CreateQueue{m.queues[i].owner, m.queues[i].awaited.Queue, drawSettings(t, names), 1}
			step(t, c, m.create(c, *now))
		}
	}
}

func otherAccount(owner string) string { return choose(owner == "1", "12", "1") }

// subscriberActions adds the actions that share a topic with the other account, and that subscribe its queues.
func subscriberActions(actions map[string]func(*rapid.T), m *model, step modelStep, queues *rapid.Generator[string], now *int64) {
	actions["share or unshare a topic"] = func(t *rapid.T) {
		if len(m.topics) == 0 || !m.newest {
			return
		}
		if !m.accounts {
			m.accounts = true
			step(t, &CreateAccount{api.Account{Number: "12", Name: "other", Enabled: true}}, nil)
		}
		topic, preset := m.topics[0], rapid.SampledFrom([]string{api.SubscriberPreset, api.SubscriberPreset, "viewer", ""}).Draw(t, "preset")
		x := api.Sharing{With: otherAccount(topic.owner), Topic: true, As: fmt.Sprint("shared", topic.id), Owner: topic.owner, Name: topic.name, Preset: preset}
		if preset != "" {
			step(t, &PutShare{x}, nil)
		} else if topic.shared != "" {
			step(t, &DropShare{With: x.With, Topic: true, As: x.As}, nil)
		}
		topic.shared = preset
		for _, sub := range slices.Clone(topic.subs) {
			if sub.foreign && preset != api.SubscriberPreset {
				m.unsubscribe(topic.owner, topic.name, sub.name)
			}
		}
	}
	actions["subscribe from the other account"] = func(t *rapid.T) {
		if len(m.topics) == 0 {
			return
		}
		topic := m.topics[0]
		c := &Subscribe{topic.owner, topic.name, queues.Draw(t, "name"), drawSubscriptionSettings(t, queues)}
		c.Settings.Protocol, c.Settings.Endpoint = ptr(api.ProtocolQueue), new(api.EndpointInAccount(otherAccount(topic.owner), "a"))
		c.Settings.Keys, c.Settings.Agent, c.Settings.FilterPolicy = &[]string{"#"}, nil, nil
		step(t, c, m.subscribe(c, *now))
	}
}
