package definitions

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// Set holds the queues and topics of a definition file or of a cluster, keyed by api.FoldName of their names. A map is nil
// if the file has no section for that kind.
type Set struct {
	queues map[string]*queueDefinition
	topics map[string]*topicDefinition
	trust  []*trustDefinition // nil if the file has no such section

	ofOperators bool // a result of FetchOperators
}

// definition holds the fields that queues, topics and subscriptions share.
type definition struct {
	name     string
	position string         // file and line; empty if the definition comes from the cluster
	flags    *pflag.FlagSet // the flags and arguments of the equivalent command, used to explain a refusal by the service

	// outOfRange describes the values that a server of this release refuses. A later release may accept them, so they are
	// reported only if the dry run does not succeed.
	outOfRange []string

	lines map[string]string // the position of each key that the file gives
	unset []string          // see unsetKey

	ignoredPause *bool // the file's value of paused, if it has no effect; see pausedAtExport
}

type queueDefinition struct {
	definition
	settings client.Settings // complete if it comes from the cluster; an empty DeadLetter.Queue means no policy
}

type topicDefinition struct {
	definition
	settings      client.TopicSettings
	subscriptions map[string]*subscriptionDefinition
	shared        bool // another account owns the topic; see shared.go
}

type subscriptionDefinition struct {
	definition
	settings client.Subscription // complete if it comes from the cluster, except for the secret
	signed   *bool
	start    *settings.Start // nil unless the file has "from"
}

// ofSNS reports whether the subscription has a format of SNS.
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

func (q *queueDefinition) list() []settings.Item {
	return settings.List(settings.QueueTable(), q.settings)
}

func (t *topicDefinition) list() []settings.Item {
	return settings.List(settings.TopicTable(), t.settings)
}

func (d *subscriptionDefinition) list() (list []settings.Item) {
	if d.settings.Protocol != "" {
		list = append(list, settings.Item{Key: d.settings.Protocol, Value: api.MaskURL(d.settings.Endpoint)})
	}
	table := settings.SubscriptionTable()
	list = append(list, settings.List(table.In(api.FilterSection, api.GeneralSection), d.settings)...)
	if d.signed != nil {
		list = append(list, settings.Item{Key: "signed", Value: *d.signed})
	} else if d.settings.Push.Secret != nil {
		list = append(list, settings.Item{Key: "push-secret", Value: notShown})
	}
	shown := d.settings
	shown.Push.Headers = withoutHiddenValues(shown.Push.Headers)
	return append(list, settings.List(table.In(api.DeliverySection, api.MetadataSection), shown)...)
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
		entries, _ := want.Field(i).Interface().(*client.Entries)
		switch w := want.Field(i); {
		case entries != nil:
			w.Set(reflect.ValueOf(changeOfEntries(entries, current.Field(i).Interface().(*client.Entries))))
		case w.Kind() == reflect.Struct && w.Type() != reflect.TypeFor[time.Time]():
			clearUnchanged(w, current.Field(i))
		case reflect.DeepEqual(w.Interface(), current.Field(i).Interface()):
			w.SetZero()
		}
	}
}

// changeOfEntries returns the change that replaces the current entries by those of a file, or nil if they are equal.
func changeOfEntries(want, current *client.Entries) *client.Entries {
	if maps.EqualFunc(want.Values, current.Values, func(a, b string) bool { return a == b || strings.HasPrefix(a, "{") && samePolicy(a, b) }) {
		return nil
	}
	change := &client.Entries{Values: want.Values}
	for _, name := range slices.Sorted(maps.Keys(current.Values)) {
		if _, kept := want.Values[name]; !kept {
			change.Remove = append(change.Remove, name)
		}
	}
	return change
}

// difference is a setting whose value in the file differs from its value in the cluster.
type difference struct {
	Setting string `json:"setting"`
	Value   any    `json:"value"`
	Was     any    `json:"was,omitempty"`
}

// differences pairs each setting in change with its value in current, and omits the settings that are equal.
func differences(change, current []settings.Item) (all []difference) {
	for _, s := range change {
		d := difference{Setting: s.Key, Value: s.Value}
		if i := slices.IndexFunc(current, func(old settings.Item) bool { return old.Key == s.Key }); i >= 0 {
			d.Was = current[i].Value
		}
		if !reflect.DeepEqual(d.Value, d.Was) { // a dead-letter policy is changed as a whole, so some of its settings may be equal
			all = append(all, d)
		}
	}
	return all
}

func (d difference) String() string {
	text := d.Setting + " " + settings.Item{Value: d.Value}.Text()
	if d.Was != nil {
		text += " (was " + settings.Item{Value: d.Was}.Text() + ")"
	}
	return text
}

// siteChange returns the mode that cmq apply must set, or 0 for no change. A cluster that reports no mode is asynchronous.
func siteChange(want, current client.SiteMode) client.SiteMode {
	if want == client.SiteAsync && current == 0 {
		return 0
	}
	return want
}
