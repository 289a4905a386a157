package messagecmd

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/client"
)

// keysView is the JSON form of a message's keys. cmq send --jsonl reads the same names.
type keysView struct {
	GroupID  string          `json:"groupId,omitempty"`
	DedupID  string          `json:"dedupId,omitempty"`
	Priority client.Priority `json:"priority,omitempty"`
}

func viewOfKeys(m *client.Message) keysView { return keysView{m.GroupID, m.DedupID, m.Priority} }

// keyColumn is the column for one of the keys in a table of messages.
type keyColumn struct {
	title   string
	value   func(m *client.Message) string
	missing string // the cell of a message without this key
}

// keyColumns are the columns of a table for the keys.
type keyColumns []keyColumn

// keyColumnsFor returns a column for each key that at least one of the messages has.
func keyColumnsFor(messages []client.Message) keyColumns {
	all := keyColumns{
		{"group", func(m *client.Message) string { return m.GroupID }, "-"},
		{"dedup id", func(m *client.Message) string { return m.DedupID }, "-"},
		{"priority", func(m *client.Message) string { return string(m.Priority) }, "normal"},
	}
	return slices.DeleteFunc(all, func(c keyColumn) bool {
		return !slices.ContainsFunc(messages, func(m client.Message) bool { return c.value(&m) != "" })
	})
}

func (columns keyColumns) titles() (titles []string) {
	for _, c := range columns {
		titles = append(titles, c.title)
	}
	return titles
}

func (columns keyColumns) cells(m *client.Message) (cells []string) {
	for _, c := range columns {
		cells = append(cells, cmp.Or(c.value(m), c.missing))
	}
	return cells
}
