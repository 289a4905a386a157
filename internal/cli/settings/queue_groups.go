package settings

import (
	"strconv"
	"strings"

	"github.com/opencmq/cmq/client"
)

// switchRow connects a switch for groups or deduplication with the SDK and the command line.
type switchRow struct {
	flag      string
	setting   **bool // points to the field in client.Settings
	attribute *bool  // points to the field in client.Attributes
	usage     string
}

func switchTable(s *client.Settings, a *client.Attributes) []switchRow {
	return []switchRow{
		{"fifo", &s.FIFO, &a.FIFO, "deliver the messages of each group in order, one at a time; cannot be changed later"},
		{"dedup-by-content", &s.DedupByContent, &a.DedupByContent, "use the SHA-256 of the body for messages without a deduplication id; needs --dedup-window"},
		{"dedup-per-group", &s.DedupPerGroup, &a.DedupPerGroup, "treat equal deduplication ids in different groups as different messages; needs --dedup-window"},
	}
}

// QueueGroupsView has the switches for groups and deduplication, and a fixed number of shards, in the JSON output of cmq queue attributes.
type QueueGroupsView struct {
	FIFO           bool `json:"fifo,omitempty"`
	DedupByContent bool `json:"dedupByContent,omitempty"`
	DedupPerGroup  bool `json:"dedupPerGroup,omitempty"`
	Shards         int  `json:"shards,omitempty"`
}

// ShowQueueGroups returns the settings of QueueGroupsView for JSON output, and table rows for those that the queue uses.
func ShowQueueGroups(a *client.Attributes) (view QueueGroupsView, rows [][]string) {
	for _, w := range switchTable(new(client.Settings), a) {
		if *w.attribute {
			rows = append(rows, []string{strings.ReplaceAll(w.flag, "-", " "), "yes"})
		}
	}
	if a.Shards > 0 {
		rows = append(rows, []string{"shards", strconv.Itoa(a.Shards)})
	}
	return QueueGroupsView{a.FIFO, a.DedupByContent, a.DedupPerGroup, a.Shards}, rows
}

// QueueSwitches calls add for each switch for groups and deduplication, with its flag's name and a *bool that is nil if it is not given.
func QueueSwitches(s *client.Settings, add func(flag string, value any)) {
	for _, w := range switchTable(s, new(client.Attributes)) {
		add(w.flag, *w.setting)
	}
}
