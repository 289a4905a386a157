package definitions

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// Set holds the queues and topics of a definition file or of a cluster, keyed by api.FoldName of their names. A map is nil
// if the file has no section for that kind.
type Set struct {
	queues map[string]*queueDefinition
	topics map[string]*topicDefinition
}

// definition holds the fields that queues, topics and subscriptions share.
type definition struct {
	name     string
	position string         // file and line; empty if the definition comes from the cluster
	flags    *pflag.FlagSet // the flags and arguments of the equivalent command, used to explain a refusal by the service
}

type queueDefinition struct {
	definition
	settings client.Settings // complete if it comes from the cluster; an empty DeadLetter.Queue means no policy
}

type topicDefinition struct {
	definition
	settings      client.TopicSettings
	subscriptions map[string]*subscriptionDefinition
}

type subscriptionDefinition struct {
	definition
	settings client.Subscription // complete if it comes from the cluster, except for the secret
	signed   *bool
}

// ofSNS reports whether the subscription has a format that only the subscriptions of SNS clients have.
func (d *subscriptionDefinition) ofSNS() bool {
	return api.Format(d.settings.NotifyContentFormat).OfSNS()
}

// sortedByName returns the definitions in the order of their names, so that output is deterministic.
func sortedByName[T any](all map[string]T) []T {
	var list []T
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[name])
	}
	return list
}

// setting is one setting as it appears in a definition file: the name of its flag, and a string, number, bool or list of strings.
type setting struct {
	name  string
	value any
}

// text formats the value for display.
func (s setting) text() string {
	switch v := s.value.(type) {
	case []string:
		return "[" + strings.Join(v, ", ") + "]"
	case string:
		if v == "" {
			return "none"
		}
		return output.OneLine(v, 60)
	}
	return fmt.Sprint(s.value)
}

// settingList lists the settings that a definition specifies.
type settingList []setting

// add appends a setting. value must be a pointer; a nil pointer is skipped.
func (s *settingList) add(name string, value any) {
	v := reflect.ValueOf(value)
	if v.IsNil() {
		return
	}
	switch v := v.Elem().Interface().(type) {
	case time.Duration:
		*s = append(*s, setting{name, output.Duration(v)})
	default:
		*s = append(*s, setting{name, v})
	}
}

// addSize appends a size in bytes, with the suffix K or M if the size is a multiple of that unit.
func (s *settingList) addSize(name string, bytes *int) {
	switch {
	case bytes == nil:
	case *bytes > 0 && *bytes%(1<<20) == 0:
		*s = append(*s, setting{name, strconv.Itoa(*bytes>>20) + "M"})
	case *bytes > 0 && *bytes%(1<<10) == 0:
		*s = append(*s, setting{name, strconv.Itoa(*bytes>>10) + "K"})
	default:
		*s = append(*s, setting{name, *bytes})
	}
}

// addNumbers appends numeric settings of a queue.
func (s *settingList) addNumbers(numbers []settings.Number) {
	for _, n := range numbers {
		if n.IsSize {
			s.addSize(n.Flag, n.Value.(*int))
		} else {
			s.add(n.Flag, n.Value)
		}
	}
}

func (q *queueDefinition) list() (s settingList) {
	at := &q.settings
	general, transactional := settings.QueueNumbers(at)
	s.addNumbers(general)
	settings.QueueSwitches(at, s.add)
	s.add("shards", at.Shards)
	if d := at.DeadLetter; d != nil {
		s.add("dead-letter", &d.Queue)
		switch {
		case d.Queue == "":
		case d.ByAge:
			s.add("max-ttl", &d.MaxTimeToLive)
		default:
			s.add("max-receives", &d.MaxReceiveCount)
		}
	}
	s.add("transactional", at.Transactional)
	s.addNumbers(transactional)
	s.addSite(at.Site)
	return s
}

func (t *topicDefinition) list() (s settingList) {
	if by := t.settings.Filter; by != 0 {
		s = append(s, setting{"filter", settings.ChoiceName(by, settings.TopicFilters)})
	}
	if size := t.settings.MaxMsgSize; size != 0 {
		s.addSize("max-size", &size)
	}
	if kept := t.settings.MsgRetention; kept != 0 {
		s.add("retention", &kept)
	}
	s.add("fifo", t.settings.FIFO)
	s.add("dedup-by-content", t.settings.DedupByContent)
	s.add("dedup-per-group", t.settings.DedupPerGroup)
	s.addSite(t.settings.Site)
	return s
}

func (d *subscriptionDefinition) list() (s settingList) {
	at, push := &d.settings, &d.settings.Push
	if at.Protocol != "" {
		s = append(s, setting{at.Protocol, api.MaskURL(at.Endpoint)})
	}
	if at.FilterTags != nil {
		s = append(s, setting{"tag", at.FilterTags})
	}
	if at.BindingKeys != nil {
		s = append(s, setting{"key", at.BindingKeys})
	}
	if at.FilterHeaders != nil {
		s = append(s, setting{"filter-header", at.FilterHeaders})
	}
	s.add("filter-policy", at.FilterPolicy)
	if at.FilterPolicyScope != "" {
		s = append(s, setting{"filter-policy-scope", settings.ChoiceName(at.FilterPolicyScope, settings.FilterPolicyScopes)})
	}
	if at.NotifyStrategy != "" {
		s = append(s, setting{"strategy", settings.ChoiceName(at.NotifyStrategy, settings.Strategies)})
	}
	if at.NotifyContentFormat != "" {
		s = append(s, setting{"format", settings.ChoiceName(at.NotifyContentFormat, settings.Formats)})
	}
	s.add("signed", d.signed)
	if push.Secret != nil && d.signed == nil {
		s = append(s, setting{"push-secret", "(not shown)"})
	}
	s.add("rate", push.Rate)
	s.add("concurrency", push.Concurrency)
	s.add("ordered", push.Ordered)
	s.add("fifo", push.FIFO)
	s.add("max-in-flight-per-group", push.MaxInFlightPerGroup)
	s.add("paused", push.Paused)
	s.add("dead-letter", push.DeadLetter)
	s.add("agent", push.Agent)
	s.add("ca", push.CA)
	return s
}

// canonicalQueueName returns a queue's name with the capitalization of the first definitions in places that contain the queue. Queue
// names are case-insensitive.
func canonicalQueueName(name string, places ...*Set) string {
	for _, d := range places {
		if q := d.queues[api.FoldName(name)]; q != nil {
			return q.name
		}
	}
	return name
}

// clearUnchanged zeroes each field of the struct want that has the same value in current. A zero field means "do not change".
func clearUnchanged(want, current reflect.Value) {
	for i := range want.NumField() {
		switch w := want.Field(i); {
		case w.Kind() == reflect.Struct:
			clearUnchanged(w, current.Field(i))
		case reflect.DeepEqual(w.Interface(), current.Field(i).Interface()):
			w.SetZero()
		}
	}
}

// difference is a setting whose value in the file differs from its value in the cluster.
type difference struct {
	Setting string `json:"setting"`
	Value   any    `json:"value"`
	Was     any    `json:"was,omitempty"`
}

// differences pairs each setting in change with its value in current, and omits the settings that are equal.
func differences(change, current settingList) (all []difference) {
	for _, s := range change {
		d := difference{Setting: s.name, Value: s.value}
		if i := slices.IndexFunc(current, func(old setting) bool { return old.name == s.name }); i >= 0 {
			d.Was = current[i].value
		}
		if !reflect.DeepEqual(d.Value, d.Was) { // a dead-letter policy is changed as a whole, so some of its settings may be equal
			all = append(all, d)
		}
	}
	return all
}

func (d difference) String() string {
	text := d.Setting + " " + setting{d.Setting, d.Value}.text()
	if d.Was != nil {
		text += " (was " + setting{d.Setting, d.Was}.text() + ")"
	}
	return text
}

// addSite appends a site mode as the settings of a definition file.
func (s *settingList) addSite(mode client.SiteMode) {
	p := settings.SitePolicies[mode]
	if p.Policy != "" {
		*s = append(*s, setting{"site-policy", p.Policy})
	}
	if p.Down != "" {
		*s = append(*s, setting{"site-down", p.Down})
	}
}

// siteChange returns the mode that cmq apply must set, or 0 for no change. A cluster that reports no mode is asynchronous.
func siteChange(want, current client.SiteMode) client.SiteMode {
	if want == client.SiteAsync && current == 0 {
		return 0
	}
	return want
}
