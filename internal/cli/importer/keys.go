package importer

import (
	"errors"
	"slices"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// Keys holds the values of --group, --dedup-id and --priority.
type Keys struct{ group, dedupID, priority string }

// AddFlags adds --group and --priority.
func (k *Keys) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&k.group, "group", "", "group `ID` of the messages; a FIFO queue delivers each group in order, and other queues serve groups in turn")
	f.StringVar(&k.priority, "priority", "", "priority of the messages: urgent, high, normal or low")
}

// AddDedupFlag adds --dedup-id.
func (k *Keys) AddDedupFlag(f *pflag.FlagSet) {
	f.StringVar(&k.dedupID, "dedup-id", "", "deduplication `ID` of a single message; a queue with --dedup-window, or a FIFO topic, stores only the first "+
		"message with this id")
}

// Values validates the flags. bodies are the messages on the command line; if there are none, in has the messages.
func (k *Keys) Values(bodies []string, in *Input) (keys client.MessageKeys, err error) {
	if k.dedupID != "" && (len(bodies) > 1 || in.formatFlag() != "") {
		return keys, exit.Usagef("--dedup-id is for one message, because further messages with the same id would not be stored; " +
			"for many messages, use the field dedupId with --jsonl or --csv")
	}
	for _, given := range []struct {
		flag  string
		value fieldValue
	}{{"group", fieldValue{groupField, k.group}}, {"dedup-id", fieldValue{dedupField, k.dedupID}}, {"priority", fieldValue{priorityField, k.priority}}} {
		if err := setKey(&keys, given.value); err != nil {
			return keys, exit.Usagef("--%s is not valid: %v", given.flag, err)
		}
	}
	return keys, nil
}

// setKey validates and sets the group id, the deduplication id or the priority.
func setKey(keys *client.MessageKeys, v fieldValue) error {
	var refusal *api.Error
	switch v.field {
	case groupField:
		keys.GroupID, refusal = v.text, api.MessageKeys{GroupID: v.text}.Check()
	case dedupField:
		keys.DedupID, refusal = v.text, api.MessageKeys{DedupID: v.text}.Check()
	case priorityField:
		var priority api.Priority
		priority, refusal = api.ParsePriority(v.text)
		keys.Priority = client.PriorityNormal
		if priority != api.PriorityNormal {
			keys.Priority = client.Priority(v.text)
		}
	}
	if refusal != nil {
		return errors.New(refusal.Text)
	}
	return nil
}

// keysOf returns the keys of each message, or nil if no message has any.
func keysOf(some []inputMessage) []client.MessageKeys {
	if !slices.ContainsFunc(some, func(m inputMessage) bool { return m.keys != client.MessageKeys{} }) {
		return nil
	}
	all := make([]client.MessageKeys, len(some))
	for i := range some {
		all[i] = some[i].keys
	}
	return all
}
