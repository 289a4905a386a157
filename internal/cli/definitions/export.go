package definitions

import (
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
		addMapping(queues, q.name, settingsNode(q.exported(model), withPauses))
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

// exported returns the settings for a file, with aws-rules if CMQ's API cannot create the queue without that.
func (q *queueDefinition) exported(model *deadLetterModel) []settings.Item {
	complete := *q
	complete.settings.AWSRules = new(settings.HasAWSName(q.name) || settings.DerefOrZero(q.settings.VisibilityTimeout) == 0 || model.breaksPublishedRules(q.name))
	keyed := settings.DerefOrZero(q.settings.FIFO) || settings.DerefOrZero(q.settings.DedupWindow) > 0 ||
		settings.DerefOrZero(q.settings.MaxInFlightPerGroup) > 0
	if !keyed { // the shards of a standard queue are placement, and a cluster without a link would refuse them
		complete.settings.Shards = nil
	}
	return complete.list()
}

// exported is like queueDefinition.exported. It omits the settings of FIFO topics for a standard topic. It also
// omits a rewind window that is off, because applying that would delete the messages of a window that was added later.
func (t *topicDefinition) exported() []settings.Item {
	if t.shared {
		return []settings.Item{{Key: "shared", Value: true}}
	}
	complete := *t
	complete.settings.AWSRules = new(settings.HasAWSName(t.name))
	return slices.DeleteFunc(complete.list(), func(s settings.Item) bool {
		return (s.Row.Section == api.GroupSection && !*t.settings.FIFO) || (s.Key == "rewind" && s.Empty)
	})
}

// exported returns the settings for a file. It omits those that are not in use and would have no effect, given the topic's filter type and
// the subscription's protocol.
func (d *subscriptionDefinition) exported(t *topicDefinition) []settings.Item {
	toQueue, toURL := d.settings.Protocol == client.ToQueue, api.Protocol(d.settings.Protocol).SupportsAgents()
	return slices.DeleteFunc(d.list(), func(s settings.Item) bool {
		switch s.Key {
		case "tag":
			return s.Empty && t.settings.Filter == client.ByKey
		case "key":
			return s.Empty && t.settings.Filter == client.ByTags
		case "filter-policy-scope":
			return settings.DerefOrZero(d.settings.FilterPolicy) == "" && d.settings.FilterPolicyScope != client.ScopeBody
		case "format":
			return toQueue && !d.ofSNS()
		case "fifo", "max-in-flight-per-group", "confirmation":
			return toQueue
		case "awaited-dead-letter":
			return s.Empty
		case "push-headers": // applying an empty list would delete secrets that were added later
			return s.Empty
		case "queue-delay":
			return s.Empty && (!toQueue || d.ofSNS())
		case "standard-webhooks":
			return s.Empty && (!toURL || d.ofSNS())
		case "pacing":
			return s.Empty && toQueue
		case "agent", "ca":
			return s.Empty && !toURL
		}
		return s.Key == "signed" && !toURL
	})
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
		if !s.Empty || s.Row.Section != api.MetadataSection {
			addMapping(n, s.Key, valueNode(s.Value))
		}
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
