package messagecmd

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/output"
)

// recordOf returns the form in which commands print a whole message.
func recordOf(m *client.Message) api.MessageRecord {
	fields := api.MessageFields{
		Headers: api.JSONText(m.Headers), GroupID: m.GroupID, DedupID: m.DedupID, Priority: string(m.Priority), Attributes: api.JSONText(m.Attributes),
		Sender: m.Sender, TopicSequence: m.TopicSequence, UUID: m.UUID,
	}
	if m.System != (client.SystemAttributes{}) {
		fields.System = api.JSONText(api.Payload(m.System))
	}
	return api.NewMessageRecord(m.ID, m.Body, fields)
}

// fieldColumn is the column for a key or for attributes in a table of messages.
type fieldColumn struct {
	title   string
	value   func(r *api.MessageRecord) string
	missing string // the cell of a message without this field
}

// fieldColumns are the columns of a table for the keys and the attributes.
type fieldColumns []fieldColumn

// fieldColumnsFor returns a column for each field that at least one of the messages has.
func fieldColumnsFor(messages []client.Message) fieldColumns {
	return slices.Concat(keyColumns(output.MaxHeaderChars), envelopeColumns()).neededFor(messages, nil)
}

// keyColumns returns the columns for a message's own fields. Headers and attributes are truncated after maxChars.
func keyColumns(maxChars int) fieldColumns {
	short := func(text api.JSONText) string { return output.OneLine(string(text), maxChars) }
	return fieldColumns{
		{"group", func(r *api.MessageRecord) string { return r.GroupID }, "-"},
		{"dedup id", func(r *api.MessageRecord) string { return r.DedupID }, "-"},
		{"priority", func(r *api.MessageRecord) string { return r.Priority }, "normal"},
		{"headers", func(r *api.MessageRecord) string { return short(r.Headers) }, "-"},
		{"attributes", func(r *api.MessageRecord) string { return short(r.Attributes) }, "-"},
		{"system attributes", func(r *api.MessageRecord) string { return short(r.System) }, "-"},
	}
}

func envelopeColumns() fieldColumns {
	return fieldColumns{{"subject", envelopeSubject, "-"}, {"sns attributes", envelopeAttributes, "-"}}
}

// neededFor removes the columns that none of the messages has, except those whose titles are in keep.
func (columns fieldColumns) neededFor(messages []client.Message, keep []string) fieldColumns {
	records := output.Map(messages, func(m client.Message) api.MessageRecord { return recordOf(&m) })
	return slices.DeleteFunc(columns, func(c fieldColumn) bool {
		used := slices.ContainsFunc(records, func(r api.MessageRecord) bool { return c.value(&r) != "" })
		return !used && !slices.Contains(keep, c.title)
	})
}

func (columns fieldColumns) titles() []string {
	return output.Map(columns, func(c fieldColumn) string { return c.title })
}

func (columns fieldColumns) cells(m *client.Message) []string {
	r := recordOf(m)
	return output.Map(columns, func(c fieldColumn) string { return cmp.Or(c.value(&r), c.missing) })
}
