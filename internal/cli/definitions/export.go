package definitions

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// AsMap returns the content of a definition file as nested maps, for encoding as JSON. Programs read the pauses from it.
func (all *Set) AsMap() (v map[string]any, err error) {
	err = definitionsNode(all, true).Decode(&v)
	return v, err
}

// WriteYAML writes a definition file.
func (all *Set) WriteYAML(w io.Writer) error {
	doc := definitionsNode(all, false)
	doc.HeadComment = "Definitions of cmq. Compare with: cmq diff -f FILE. Apply with: cmq apply -f FILE"
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	if err := e.Encode(doc); err != nil {
		return err
	}
	return e.Close()
}

func definitionsNode(all *Set, withPauses bool) *yaml.Node {
	queues, topics, model := newMapping(), newMapping(), newDeadLetterModel(all)
	for _, q := range sortedByName(all.queues) {
		addMapping(queues, q.name, settingsNode(q.exported(model.breaksPublishedRules(q.name)), withPauses))
	}
	for _, t := range sortedByName(all.topics) {
		topic, subscriptions := settingsNode(t.exported(), withPauses), newMapping()
		for _, d := range sortedByName(t.subscriptions) {
			addMapping(subscriptions, d.name, settingsNode(d.exported(t), withPauses))
		}
		addMapping(topic, "subscriptions", subscriptions)
		addMapping(topics, t.name, topic)
	}
	doc := newMapping()
	if all.ofOperators {
		addMapping(doc, "trust", trustNode(all.trust))
		return doc
	}
	addMapping(doc, "queues", queues)
	addMapping(doc, "topics", topics)
	if len(all.trust) > 0 {
		addMapping(doc, "trust", trustNode(all.trust))
	}
	return doc
}

// exported returns the settings for a file. breaksRules says that CMQ's API refuses the queue's dead-letter policy.
func (q *queueDefinition) exported(breaksRules bool) []settings.Item {
	complete, stored := *q, settings.StoredQueue(&q.settings)
	complete.settings.AWSRules = awsRulesIf(settings.HasAWSName(q.name) || stored.VisibilityTimeout == 0 || breaksRules)
	complete.settings.Site = cmp.Or(q.settings.Site, client.SiteAsync)
	if !stored.Keyed() { // the shards of a standard queue are placement, and a cluster without a link would refuse them
		complete.settings.Shards = nil
	}
	list := slices.DeleteFunc(complete.list(), func(s settings.Item) bool {
		return s.Key == "awaited-dead-letter" && s.Empty // the value of dead-letter covers it
	})
	return withUnset(list, stored.Ineffective(), "rewind")
}

// awsRulesIf returns the setting aws-rules, which is not stored, and so is written only where it is needed.
func awsRulesIf(isNeeded bool) *bool {
	if isNeeded {
		return new(true)
	}
	return nil
}

// exported is like queueDefinition.exported. It omits the settings of FIFO topics for a standard topic.
func (t *topicDefinition) exported() []settings.Item {
	if t.shared {
		return []settings.Item{{Key: "shared", Value: true}}
	}
	complete := *t
	complete.settings.AWSRules = awsRulesIf(settings.HasAWSName(t.name))
	complete.settings.Site = cmp.Or(t.settings.Site, client.SiteAsync)
	list := slices.DeleteFunc(complete.list(), func(s settings.Item) bool {
		isOfFIFO := s.Row.Section == api.GroupSection && !s.Row.Fixed && s.Key != "dedup-window"
		return isOfFIFO && !settings.DerefOrZero(t.settings.FIFO)
	})
	return withUnset(list, nil, "", neverSet(settings.TopicTable(), list)...)
}

// exported returns the settings for a file. It omits those that no change can give an effect, because the topic's
// filter type, the protocol or a format of SNS excludes them.
func (d *subscriptionDefinition) exported(t *topicDefinition) []settings.Item {
	toQueue, toURL := d.settings.Protocol == client.ToQueue, api.Protocol(d.settings.Protocol).SupportsAgents()
	list := slices.DeleteFunc(d.list(), func(s settings.Item) bool {
		switch s.Key {
		case "tag":
			return t.filter() == api.FilterKeys
		case "key":
			return t.filter() == api.FilterTags
		case "format":
			return !toURL && !d.ofSNS()
		case "strategy", "rate", "concurrency", "ordered", "pacing", "fifo", "max-in-flight-per-group", "confirmation":
			return toQueue
		case "awaited-dead-letter", "authenticate-on-unsubscribe": // dead-letter covers one, and the other is fixed
			return s.Empty
		case "queue-delay":
			return !toQueue || d.ofSNS()
		case "push-headers", "standard-webhooks", "agent":
			return !toURL || d.ofSNS()
		case "signed", "ca":
			return !toURL
		}
		return s.Row != nil && s.Row.Section == api.MetadataSection && !d.ofSNS()
	})
	return withUnset(list, d.ineffective(t), "")
}

func newMapping() *yaml.Node { return &yaml.Node{Kind: yaml.MappingNode} }

func addMapping(to *yaml.Node, name string, value *yaml.Node) {
	to.Content = append(to.Content, valueNode(name), value)
}

func settingsNode(all []settings.Item, withPauses bool) *yaml.Node {
	n := newMapping()
	for _, s := range all {
		if s.Key == "paused" {
			if withPauses {
				addMapping(n, s.Key, valueNode(s.Value))
				addMapping(n, pausedAtExport, valueNode(s.Value))
			}
			continue
		}
		addMapping(n, s.Key, valueNode(s.Value))
	}
	return n
}

// valueNode encodes a value so that every YAML parser reads the same type and text: a string that looks like a number or like "yes" is
// quoted.
func valueNode(value any) *yaml.Node {
	n := new(yaml.Node)
	switch v := value.(type) {
	case map[string]string:
		n.Kind = yaml.MappingNode
		for _, name := range slices.Sorted(maps.Keys(v)) {
			addMapping(n, name, valueNode(v[name]))
		}
		return n
	case string:
		if v != strings.TrimLeftFunc(v, unicode.IsSpace) || v == "<<" { // the library does not read back its own form of these
			return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: v}
		}
	}
	if err := n.Encode(value); err != nil {
		panic(fmt.Sprintf("BUG: %T is no YAML: %v", value, err))
	}
	if n.Kind == yaml.SequenceNode {
		n.Style = yaml.FlowStyle
	}
	return n
}
