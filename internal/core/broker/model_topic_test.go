package broker

import (
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Topics in the reference model: every publish scans all shards.

// The filter policies of the histories, and the only body that bodyPolicy accepts.
var (
	attributePolicy = api.FilterPolicy{Text: `{"k":["2"]}`}
	bodyPolicy      = api.FilterPolicy{Text: `{"b":[1]}`, OnBody: true}
)

const matchingBody = `{"b":1}`

// publish gives the messages to every matching subscription of the topic.
func (m *model) publish(topic api.ShardID, c *api.Publish, first uint16, r Result) (Result, []Placed) {
	has := func(test func(*api.Subscriber) bool) bool {
		return slices.ContainsFunc(m.ids(), func(id api.ShardID) bool {
			sub := m.shards[id].sub
			return sub != nil && sub.Topic == topic && test(sub)
		})
	}
	if !c.AllowNoSubscription && !has(func(*api.Subscriber) bool { return true }) {
		r.Err = api.ErrNoSubscription
		return r, nil
	}
	parts := []*api.Publish{c}
	if has(func(s *api.Subscriber) bool {
		return s.Policy.Text != "" || len(s.Headers) > 0 && len(c.Attributes) > 0
	}) {
		parts = oneByOne(c)
	}
	for _, part := range parts {
		if !c.AllowUnmatched && !has(func(s *api.Subscriber) bool { return wants(s, part) }) {
			r.Err = api.ErrNoMatch
			return r, nil
		}
	}
	var placed []Placed
	for i, part := range parts {
		placed = append(placed, m.publishTogether(topic, part, first+uint16(i))...)
	}
	r.FirstSlot, r.N = first, len(c.Bodies)
	r.Discarded = len(c.Bodies) > 0 && len(placed) == 0
	return r, placed
}

// oneByOne returns a publish for each message of c.
func oneByOne(c *api.Publish) (parts []*api.Publish) {
	for i := range c.Bodies {
		part := &api.Publish{Publication: c.Publication, Bodies: c.Bodies[i : i+1]}
		if len(c.Attributes) > 0 {
			part.Attributes = c.Attributes[i : i+1]
		}
		parts = append(parts, part)
	}
	return parts
}

// publishTogether gives all messages to the subscriptions that match the first.
func (m *model) publishTogether(topic api.ShardID, c *api.Publish, first uint16) (placed []Placed) {
	for _, id := range m.ids() {
		s := m.shards[id]
		if s.sub == nil || s.sub.Topic != topic {
			continue
		}
		if !wants(s.sub, c) {
			if !s.sub.Inactive && m.level >= featureFilteredCounts {
				s.filtered += int64(len(c.Bodies))
			}
			continue
		}
		s.settle(m.time)
		placed = append(placed, s.place(0, first, len(c.Bodies))...)
		if s.sub.Forward {
			s.each(func(m *message) {
				if m.lane == 0 && m.state == fresh {
					m.count, m.first = 0, 0
					s.die(m)
				}
			})
		}
	}
	return placed
}

// move transfers messages from the head of an outbox to another shard, which refers to their original locations.
func (m *model) move(s *modelShard, c *api.Move, r Result) (Result, []Placed) {
	from := m.shards[c.From]
	if from == nil || from == s || from.sub == nil || !from.sub.Forward {
		r.Err = api.ErrParameters
		return r, nil
	}
	if head, _, _ := from.transferHead(1); head < c.Number {
		r.Err, r.Number = api.ErrParameters, head
		return r, nil
	}
	from.settle(m.time)
	var placed []Placed
	r.Number = c.Number
	for i, id := range c.IDs {
		var moved *message
		from.each(func(msg *message) {
			if msg.state == dead && msg.number == r.Number {
				moved = msg
			}
		})
		if m.level >= featureRelocation && r.Number < s.arrived[c.From] {
			moved = nil
		}
		if moved != nil && from.old(moved) {
			break
		}
		if moved != nil && s.a.MaxMsgHeapNum > 0 && int64(s.heap()) >= s.a.MaxMsgHeapNum {
			if r.N == 0 {
				r.Err = api.ErrHeapFull
			}
			break
		}
		r.Number++
		if moved != nil {
			p := s.place(0, id.Slot(), 1)[0]
			p.Index, p.Bytes = id.Index(), c.Sizes[i]
			placed = append(placed, p)
			r.N++
		}
	}
	if r.Number > c.Number {
		if m.level >= featureRelocation {
			s.arrived[c.From] = max(s.arrived[c.From], r.Number)
		}
		from.each(func(msg *message) {
			if msg.state == dead && msg.number < r.Number {
				msg.state = purged
			}
		})
	}
	from.messages = slices.DeleteFunc(from.messages, func(m *message) bool { return m.state == purged })
	return r, placed
}

// spread gives messages to each shard that has a share of them, one after the other.
func (m *model) spread(c *api.Spread, first uint16, r Result) (Result, []Placed) {
	var placed []Placed
	for _, share := range c.Shares {
		s := m.shards[share.Shard]
		if s == nil {
			r.Errors, r.Numbers = append(r.Errors, api.ErrQueueNotExist), append(r.Numbers, 0)
			continue
		}
		s.settle(m.time)
		next, taken, err := max(s.arrived[share.From], share.Base), []uint16(nil), (*api.Error)(nil)
		if share.Number > next {
			r.Errors, r.Numbers = append(r.Errors, api.ErrParameters), append(r.Numbers, next)
			continue
		}
		for i, place := range share.Indexes {
			if share.Number+uint64(i) < next {
				continue
			}
			if s.a.MaxMsgHeapNum > 0 && int64(s.heap()) >= s.a.MaxMsgHeapNum {
				if len(taken) == 0 {
					err = api.ErrHeapFull
				}
				break
			}
			taken = append(taken, place)
			if c.Delay > 0 {
				placed = append(placed, s.place(dueAt(m.time, c.Delay.Milliseconds()), first+place, 1)...)
				continue
			}
			p := s.place(0, first+place, 1)
			if n := len(placed) - 1; len(taken) > 1 && taken[len(taken)-2]+1 == place {
				placed[n].N++
			} else {
				placed = append(placed, p...)
			}
		}
		next += uint64(len(taken))
		if err == nil {
			s.arrived[share.From] = next
		}
		r.Errors, r.Numbers = append(r.Errors, err), append(r.Numbers, next)
	}
	return r, placed
}

func (m *model) ids() (ids []api.ShardID) {
	for id := range m.shards {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// wants implements the table in docs/reference/cmq/topics.md, Filters.
func wants(s *api.Subscriber, c *api.Publish) bool {
	p := &c.Publication
	switch {
	case s.Inactive,
		s.Policy == attributePolicy && (len(c.Attributes) == 0 || header(c.Attributes[0]) != "k=2"),
		s.Policy == bodyPolicy && string(c.Bodies[0]) != matchingBody:
		return false
	}
	if len(s.Headers) > 0 && (len(c.Attributes) == 0 || !slices.Contains(s.Headers, header(c.Attributes[0]))) {
		return false
	}
	if s.Filter == api.FilterKeys {
		return slices.ContainsFunc(s.Keys, func(key string) bool { return bound(wordsOf(key), wordsOf(p.RoutingKey)) })
	}
	return len(s.Tags) == 0 || slices.ContainsFunc(s.Tags, func(tag string) bool { return slices.Contains(p.Tags, tag) })
}

// header returns the only header that messages have in these tests, in the form of a header filter.
func header(of api.PackedAttributes) string {
	return strings.NewReplacer(`{"`, "", `":"`, "=", `"}`, "").Replace(string(of.Bytes()))
}

func wordsOf(key string) []string {
	if key == "" {
		return nil
	}
	return strings.Split(key, ".")
}

func bound(binding, key []string) bool {
	switch {
	case len(binding) == 0:
		return len(key) == 0
	case binding[0] == "#":
		return bound(binding[1:], key) || len(key) > 0 && bound(binding, key[1:])
	case len(key) == 0 || binding[0] != key[0] && (binding[0] != "*" || key[0] == ""):
		return false
	}
	return bound(binding[1:], key[1:])
}
