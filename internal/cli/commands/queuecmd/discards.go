package queuecmd

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/opencmq/cmq/client"
)

// discardsView is the JSON form of the messages that a queue or subscription has discarded.
type discardsView struct {
	Discarded []discardCount `json:"discarded,omitempty"`
	Lost      int64          `json:"lost,omitempty"`
	LastLoss  time.Time      `json:"lastLoss,omitzero"`
}

type discardCount struct {
	Reason   string `json:"reason"`
	Messages int64  `json:"messages"`
}

func viewOfDiscards(d *client.Discards) (v discardsView) {
	if d == nil {
		return v
	}
	for _, reason := range slices.Sorted(maps.Keys(d.ByReason)) {
		v.Discarded = append(v.Discarded, discardCount{reason, d.ByReason[reason]})
	}
	v.Lost, v.LastLoss = d.Lost, d.LastLoss.UTC()
	return v
}

// discardRows returns a table row for each reason. There are none if no message was discarded.
func (v *discardsView) discardRows() (rows [][]string) {
	for _, d := range v.Discarded {
		rows = append(rows, []string{"discarded: " + d.Reason, strconv.FormatInt(d.Messages, 10)})
	}
	if v.Lost > 0 {
		rows = append(rows, []string{"last loss", v.LastLoss.Format(time.RFC3339)})
	}
	return rows
}
