package messagecmd

import (
	"bytes"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/output"
)

// receiveTable writes the batches of cmq receive as a table. A later batch has a header only if it needs more columns
// than the earlier ones.
type receiveTable struct {
	ids   idFormat
	whole bool // the messages are deleted afterwards, so no cell is truncated, and an SNS envelope is not opened

	header []string // the last that was written
}

func (t *receiveTable) write(w io.Writer, messages []client.Message) error {
	candidates, errorChars := slices.Concat(keyColumns(output.MaxHeaderChars), envelopeColumns()), output.MaxErrorChars
	if t.whole {
		candidates, errorChars = keyColumns(math.MaxInt), math.MaxInt
	}
	fields := candidates.neededFor(messages, t.header)
	header := []string{"id", "handle", "receives", "sent"}
	died := slices.Contains(t.header, "dead-lettered") ||
		slices.ContainsFunc(messages, func(m client.Message) bool { return m.Origin != nil })
	if died {
		header = append(header, "dead-lettered")
	}
	header = slices.Concat(header, fields.titles(), []string{"body"})

	// The layout pads every cell to the widest of its column, and trims lines. So the bodies are added afterwards.
	const placeholder = "."
	rows := output.Map(messages, func(m client.Message) []string {
		row := []string{t.ids.of(&m), m.Handle, strconv.Itoa(m.DequeueCount), m.Enqueued.Format(time.RFC3339)}
		if died {
			row = append(row, deadLetterReasonText(m.Origin, errorChars))
		}
		return slices.Concat(row, fields.cells(&m), []string{placeholder})
	})
	var layout, block bytes.Buffer
	_ = output.Table(&layout, header, rows) // a buffer never fails
	titles, _ := layout.ReadString('\n')
	if !slices.Equal(header, t.header) {
		block.WriteString(titles)
	}
	t.header = header
	for _, m := range messages {
		line, _ := layout.ReadString('\n')
		block.WriteString(strings.TrimSuffix(line, placeholder+"\n") + t.bodyOf(&m) + "\n")
	}
	_, err := block.WriteTo(w)
	return err
}

func (t *receiveTable) bodyOf(m *client.Message) string {
	if t.whole {
		return output.OneLine(m.Body, math.MaxInt)
	}
	return bodyCell(m.Body)
}
