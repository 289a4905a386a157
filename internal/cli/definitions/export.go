package definitions

import (
	"fmt"
	"io"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// AsMap returns the content of a definition file as nested maps, for encoding as JSON.
func (all *Set) AsMap() (v map[string]any, err error) {
	err = definitionsNode(all).Decode(&v)
	return v, err
}

// WriteYAML writes a definition file.
func (all *Set) WriteYAML(w io.Writer) error {
	doc := definitionsNode(all)
	doc.HeadComment = "Definitions of cmq. Compare with: cmq diff -f FILE. Apply with: cmq apply -f FILE"
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	if err := e.Encode(doc); err != nil {
		return err
	}
	return e.Close()
}

func definitionsNode(all *Set) *yaml.Node {
	queues, topics := newMapping(), newMapping()
	for _, q := range sortedByName(all.queues) {
		addMapping(queues, q.name, settingsNode(q.list()))
	}
	for _, t := range sortedByName(all.topics) {
		topic, subscriptions := settingsNode(slices.DeleteFunc(t.list(), t.isIrrelevantSetting)), newMapping()
		for _, d := range sortedByName(t.subscriptions) {
			addMapping(subscriptions, d.name, settingsNode(slices.DeleteFunc(d.list(), func(s setting) bool { return isIrrelevantSetting(t, d, s.name) })))
		}
		addMapping(topic, "subscriptions", subscriptions)
		addMapping(topics, t.name, topic)
	}
	doc := newMapping()
	addMapping(doc, "queues", queues)
	addMapping(doc, "topics", topics)
	return doc
}

// isIrrelevantSetting reports whether a setting concerns only FIFO topics, and the topic is not one.
func (t *topicDefinition) isIrrelevantSetting(s setting) bool {
	return !settings.DerefOrZero(t.settings.FIFO) && slices.Contains([]string{"fifo", "dedup-by-content", "dedup-per-group"}, s.name)
}

// isIrrelevantSetting reports whether a subscription's setting has no effect, given the topic's filter type and the subscription's
// protocol.
func isIrrelevantSetting(t *topicDefinition, d *subscriptionDefinition, name string) bool {
	switch name {
	case "tag":
		return t.settings.Filter == client.ByKey
	case "key":
		return t.settings.Filter == client.ByTags
	case "filter-policy-scope":
		return settings.DerefOrZero(d.settings.FilterPolicy) == ""
	case "format":
		return d.settings.Protocol == client.ToQueue && !d.ofSNS()
	case "fifo", "max-in-flight-per-group":
		return d.settings.Protocol == client.ToQueue
	case "signed", "agent", "ca":
		return d.settings.Protocol != client.ToHTTP && d.settings.Protocol != client.ToFunction
	}
	return false
}

func newMapping() *yaml.Node { return &yaml.Node{Kind: yaml.MappingNode} }

func addMapping(to *yaml.Node, name string, value *yaml.Node) {
	to.Content = append(to.Content, valueNode(name), value)
}

func settingsNode(all settingList) *yaml.Node {
	n := newMapping()
	for _, s := range all {
		addMapping(n, s.name, valueNode(s.value))
	}
	return n
}

// valueNode encodes a value so that every YAML parser reads the same type: a string that looks like a number or like "yes" is
// quoted.
func valueNode(value any) *yaml.Node {
	n := new(yaml.Node)
	if err := n.Encode(value); err != nil {
		panic(fmt.Sprintf("BUG: %T is no YAML: %v", value, err))
	}
	if n.Kind == yaml.SequenceNode {
		n.Style = yaml.FlowStyle
	}
	return n
}
