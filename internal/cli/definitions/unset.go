package definitions

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/settings"
	"github.com/opencmq/cmq/internal/cli/yamlfile"
)

// unsetKey lists settings that are compared, but never applied: a value in the cluster is a difference, and stays. An
// export lists those of removingValues that are empty, those whose values have no effect, and those of neverSet.
const unsetKey = "unset"

// removingValues has the empty value of each setting that an export must not apply, because that would delete the
// messages, credentials or permissions that were added since.
var removingValues = map[string]string{"rewind": "0s", "push-headers": "{}", "tags": "{}", "aws-attributes": "{}"}

// neverSet returns the keys of the settings that the list omits because they were never given, which no value can
// express. See api.Setting.IsSet.
func neverSet(table api.SettingTable, list []settings.Item) (keys []string) {
	for _, row := range table {
		key := settings.FileKey(&row)
		if row.IsSet != nil && !slices.ContainsFunc(list, func(s settings.Item) bool { return s.Key == key }) {
			keys = append(keys, key)
		}
	}
	return keys
}

// withUnset moves the settings for unsetKey from the list into one item, which begins with the given keys. keep names
// an exception to removingValues.
func withUnset(list []settings.Item, ineffective []api.Ineffective, keep string, keys ...string) []settings.Item {
	list = slices.DeleteFunc(list, func(s settings.Item) bool {
		removes := s.Empty && removingValues[s.Key] != "" && s.Key != keep
		hasNoEffect := slices.ContainsFunc(ineffective, func(v api.Ineffective) bool { return v.Flag == s.Key })
		if removes || hasNoEffect {
			keys = append(keys, s.Key)
		}
		return removes || hasNoEffect
	})
	if len(keys) == 0 {
		return list
	}
	return append(list, settings.Item{Key: unsetKey, Value: keys})
}

// readUnset reads the value of unsetKey.
func (r *definitionReader) readUnset(at string, value *yaml.Node, d *definition, table api.SettingTable) {
	if value.Kind != yaml.SequenceNode {
		r.AddProblem(at, "%s must be a list of settings, such as [tags]", unsetKey)
		return
	}
	for _, entry := range value.Content {
		key := yamlfile.ResolveAlias(entry).Value
		if !slices.ContainsFunc(table, func(row api.Setting) bool { return settings.FileKey(&row) == key }) {
			r.AddProblem(at, "%s has %q, which is no setting of %s", unsetKey, key, d.name)
		}
		d.unset = append(d.unset, key)
	}
}

// findKept notes the values that the cluster has for the unset settings of the file.
func (p *Plan) findKept(want, current *Set) {
	for _, q := range sortedByName(want.queues) {
		if old := current.queues[api.FoldName(q.name)]; old != nil && len(q.unset) > 0 {
			p.keep(&planStep{kind: "queue", def: &q.definition}, old.exported(false))
		}
	}
	for _, t := range sortedByName(want.topics) {
		topic := current.topics[api.FoldName(t.name)]
		if topic == nil {
			continue
		}
		p.keep(&planStep{kind: "topic", def: &t.definition}, topic.exported())
		for _, d := range sortedByName(t.subscriptions) {
			if old := topic.counterpart(d); old != nil && len(d.unset) > 0 {
				p.keep(&planStep{kind: "subscription", topic: t.name, def: &d.definition}, old.exported(topic))
			}
		}
	}
}

// keep adds the step to Plan.kept if the exported settings of its object have an unset one. A setting that the file
// also gives is applied instead.
func (p *Plan) keep(s *planStep, exported []settings.Item) {
	for _, item := range exported {
		if !item.Empty && slices.Contains(s.def.unset, item.Key) && s.def.lines[item.Key] == "" {
			s.changes = append(s.changes, difference{Setting: item.Key, Value: item.Value})
		}
	}
	if len(s.changes) > 0 {
		s.verb = "keep"
		p.kept = append(p.kept, s)
	}
}

// reportKept says which differences cmq apply leaves, and how to end them.
func (p *Plan) reportKept() {
	for _, s := range p.kept {
		for _, d := range s.changes {
			remedy := []string{"to accept it, export again"}
			if empty := removingValues[d.Setting]; empty != "" {
				remedy = append(remedy, fmt.Sprintf("to remove it, add the line %s: %s", d.Setting, empty))
			}
			fmt.Fprintf(p.config.Stderr, "cmq: %s%s keeps %s, which is %s in the file; %s\n",
				positionPrefix(s.def), s.subject(), d, unsetKey, strings.Join(remedy, "; "))
		}
	}
}
