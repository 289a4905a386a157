package messagecmd

import (
	"bytes"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/output"
)

// tableBlockRows is the number of rows that a peekTable aligns together. It bounds the memory of a long listing.
const tableBlockRows = 1000

// peekTable writes the messages of a listing as a table, block by block. A later block has a header only if it needs
// more columns than the earlier ones.
type peekTable struct {
	w   io.Writer
	ids func() idFormat

	pending  []client.PeekedMessage
	header   []string               // the last that was written
	examples []client.PeekedMessage // written messages that together need all columns of header
}

// add appends messages to the table, and writes the block if it is full.
func (t *peekTable) add(messages ...client.PeekedMessage) error {
	t.pending = append(t.pending, messages...)
	if len(t.pending) < tableBlockRows {
		return nil
	}
	t.keepExamples()
	return t.flush()
}

// keepExamples keeps each pending message that adds a column, so that later blocks do not lose that column.
func (t *peekTable) keepExamples() {
	all, _ := peekedRows(slices.Concat(t.examples, t.pending), t.ids())
	kept, _ := peekedRows(t.examples, t.ids())
	for i := 0; len(kept) < len(all); i++ {
		with := slices.Concat(t.examples, t.pending[i:i+1])
		if header, _ := peekedRows(with, t.ids()); len(header) > len(kept) {
			t.examples, kept = with, header
		}
	}
}

// flush writes the pending messages, and the header if none has been written.
func (t *peekTable) flush() error {
	header, rows := peekedRows(slices.Concat(t.examples, t.pending), t.ids())
	var block bytes.Buffer
	_ = output.Table(&block, header, rows[len(t.examples):]) // a buffer never fails
	if slices.Equal(header, t.header) {
		_, _ = block.ReadBytes('\n')
	}
	t.header = header
	t.pending = nil
	_, err := block.WriteTo(t.w)
	return err
}

// writePeekedTable writes a few messages as a table.
func writePeekedTable(w io.Writer, list []client.PeekedMessage, ids idFormat) error {
	header, rows := peekedRows(list, ids)
	return output.Table(w, header, rows)
}

// peekedRows returns the cells of a table of messages. The columns for the dead-letter source, the keys and the
// attributes appear only if a message has them.
func peekedRows(list []client.PeekedMessage, ids idFormat) (header []string, rows [][]string) {
	died := slices.ContainsFunc(list, func(m client.PeekedMessage) bool { return m.Origin != nil })
	header = []string{"id", "state", "receives", "sent", "hidden until", "bytes", "body"}
	if died {
		header = slices.Insert(header, 5, "dead-lettered from")
	}
	fields := fieldColumnsFor(output.Map(list, func(m client.PeekedMessage) client.Message { return m.Message }))
	header = slices.Insert(header, len(header)-1, fields.titles()...)
	for i := range list {
		m := &list[i]
		state := output.MessageState(m.State)
		if m.WaitsForRetry {
			state = "waits for retry"
		}
		state += withLabel(": ", m.FailureReason)
		if m.DeadLetterReason != "" {
			state += ": " + m.DeadLetterReason
			if m.DeadLetterError != "" {
				state += ": " + output.OneLine(m.DeadLetterError, output.MaxErrorChars)
			}
		}
		receives := strconv.Itoa(m.DequeueCount)
		if m.State == client.StateDeleted || m.State == client.StateFailed { // their counts are not kept
			receives = "-"
		}
		row := []string{ids.of(&m.Message), state, receives, m.Enqueued.Format(time.RFC3339), nextVisibleText(m), strconv.Itoa(m.Size), bodyCell(m.Body)}
		if died {
			row = slices.Insert(row, 5, describeOrigin(m))
		}
		row = slices.Insert(row, len(row)-1, fields.cells(&m.Message)...)
		rows = append(rows, row)
	}
	return header, rows
}

// nextVisibleText formats the time at which a locked or delayed message becomes visible, or returns "-".
func nextVisibleText(m *client.PeekedMessage) string {
	if m.NextVisible.IsZero() {
		return "-"
	}
	return m.NextVisible.Format(time.RFC3339)
}
