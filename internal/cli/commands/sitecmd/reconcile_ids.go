package sitecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/textfile"
)

// idTable describes the layout of a file of message ids.
type idTable struct {
	comma     string
	id, queue int // column indexes; queue is -1 if there is no such column
}

// maxRowBytes limits a row with quoted line ends, because its closing quote may be missing.
const maxRowBytes = 8 << 20

// maxTitleLines is the maximum number of non-empty lines above the header line or the first id.
const maxTitleLines = 10

// readIDs reads message ids, either one per line or from a table with a header line, as databases and spreadsheets export them.
func readIDs(from io.Reader, column string) ([]matchRow, error) {
	data, err := io.ReadAll(textfile.DecodeToUTF8(from, ""))
	if err != nil {
		return nil, err
	}
	// NUL bytes come from UTF-16 without a byte-order mark
	all := strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n", "\x00", "", "\x1a", "").Replace(string(data))
	t, above, err := findTable(all, column)
	if err != nil && textfile.Check(string(data)) != nil {
		const advice = "the file is not UTF-8 text; save a workbook as CSV, and unpack a compressed file"
		return nil, fmt.Errorf("%w\n%s", err, advice)
	}
	if err != nil {
		return nil, err
	}
	return t.read(all, above)
}

// findTable detects the layout, and returns the number of lines above the first id.
func findTable(text, column string) (t idTable, above int, err error) {
	first, titles := "", 0
	for line := range strings.Lines(text) {
		above++
		if strings.Trim(line, " ,;|\t\n\"") == "" || textfile.IsPreambleLine(line) {
			continue
		}
		if t, ok := parseIDHeader(line, column); ok {
			return t, above, nil
		}
		if _, err := parseID(strings.Trim(line, " ,;\t\n\"")); column == "" && !errors.Is(err, errNoID) {
			return idTable{comma: "\n", queue: -1}, above - 1, nil
		}
		titles++
		if titles == 1 {
			first = line
		} else if titles > maxTitleLines {
			break
		}
	}
	if first == "" {
		return t, 0, errors.New("the file has no message ids")
	}
	column = cmp.Or(column, "msg_id")
	return t, 0, fmt.Errorf("found no column named %s; the first line is: %s\nname the column that has the ids with: --id-column NAME", column,
		output.OneLine(strings.TrimSpace(first), 60))
}

// queueColumns are the normalized names of the column that says where a message was sent.
var queueColumns = []string{"queue", "queuename", "queueurl", "queuearn", "topicarn"}

func parseIDHeader(line, column string) (t idTable, ok bool) {
	wanted := []string{"msgid", "messageid"}
	if column != "" {
		wanted = []string{normalizeColumnName(column)}
	}
	for _, comma := range []string{",", ";", "\t", "|"} {
		names := output.Map(splitCellsLeniently(line, comma), normalizeColumnName)
		t.id = slices.IndexFunc(names, func(name string) bool { return slices.Contains(wanted, name) })
		if t.id >= 0 && (len(names) > 1 || !strings.ContainsAny(line, ",;\t|")) {
			t.comma, t.queue = comma, slices.IndexFunc(names, func(name string) bool { return slices.Contains(queueColumns, name) })
			return t, true
		}
	}
	return t, false
}

// normalizeColumnName reduces a column name to lower-case letters and digits.
func normalizeColumnName(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// splitCellsLeniently splits a row, which may contain quoted line ends, and trims quotes and white space from its cells. It returns
// nil if a quote is not closed.
func splitCellsLeniently(row, comma string) (all []string) {
	var cell strings.Builder
	quoted := false
	for _, r := range row {
		switch {
		case r == '"' && (quoted || opensQuote(cell.String())):
			quoted = !quoted
			cell.WriteRune(r)
		case string(r) == comma && !quoted:
			all = append(all, cell.String())
			cell.Reset()
		default:
			cell.WriteRune(r)
		}
	}
	all = append(all, cell.String())
	if quoted {
		return nil
	}
	return output.Map(all, func(c string) string {
		return strings.TrimFunc(c, func(r rune) bool { return r == '"' || unicode.IsSpace(r) })
	})
}

// opensQuote reports whether a quote that follows the text before in a cell opens a quoted section. This includes the second quote
// of an escaped pair.
func opensQuote(before string) bool {
	before = strings.TrimSpace(before)
	return before == "" || before[0] == '"'
}

// tableDecoration matches the lines that database clients print around rows.
var tableDecoration = regexp.MustCompile(`^([-+=|\s]+|\(\d+ rows?\)|\x60{3})\s*$`)

// read parses the rows that follow the first above lines.
func (t idTable) read(text string, above int) (rows []matchRow, err error) {
	number, row, begins := 0, "", 0
	for line := range strings.Lines(text) {
		number++
		if number <= above || row == "" && (tableDecoration.MatchString(line) || strings.Trim(line, " ,;\t\n\"") == "") {
			continue
		}
		if row == "" {
			begins = number
		}
		row += line
		cells := splitCellsLeniently(row, t.comma)
		if cells == nil && len(row) < maxRowBytes {
			continue
		}
		m, err := t.row(cells)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", begins, err)
		}
		m.Line = begins
		rows, row = append(rows, m), ""
	}
	switch {
	case row != "":
		return nil, fmt.Errorf("line %d: a quote is not closed", begins)
	case len(rows) == 0:
		return nil, errors.New("the file has no message ids")
	case looksTruncated(rows):
		return nil, errors.New("all ids have only zeros after their 15th digit, so a spreadsheet has rounded them; export the column again, as text")
	}
	return rows, nil
}

// looksTruncated reports whether a spreadsheet has rounded the ids: all digits after the 15th are zero, and there are too many of
// them for chance.
func looksTruncated(rows []matchRow) bool {
	zeros := 0
	for i := range rows {
		rest := rows[i].ID.String()[spreadsheetDigits:]
		zeros += len(rest)
		if strings.Trim(rest, "0") != "" || rows[i].UUID != "" {
			return false
		}
	}
	return zeros >= 8
}

// spreadsheetDigits is the number of significant digits that a spreadsheet keeps. Every message id has more.
const spreadsheetDigits = 15

func (t idTable) row(cells []string) (m matchRow, err error) {
	if t.id >= len(cells) || cells[t.id] == "" {
		return m, errors.New("the row has no message id; remove rows without an id from the file")
	}
	if t.queue >= 0 && t.queue < len(cells) {
		m.Queue = cells[t.queue]
	}
	if a, ok := api.ParseAddress(m.Queue); ok {
		m.Queue = a.Queue + a.Topic
	}
	text := strings.TrimRight(cells[t.id], ",;")
	m.ID, err = parseID(text)
	if strings.Contains(text, "-") {
		m.UUID = strings.Trim(text, textMarks)
	}
	return m, err
}

var (
	errNoID   = errors.New("is not a message id")
	roundedID = regexp.MustCompile(`^(\d[.,]\d+[eE]\+?\d+|\d{16,}[.,]0+)$`)
)

// textMarks are the characters with which a spreadsheet marks a cell as text.
const textMarks = "'=\" \u00a0"

// parseID parses a message id, which is a number or a UUID.
func parseID(text string) (api.MsgID, error) {
	digits := strings.Trim(text, textMarks)
	id, ok := api.ParseMsgID(digits)
	switch {
	case roundedID.MatchString(digits):
		return 0, fmt.Errorf("%s is an id that was rounded to a floating-point number; export the column again, as text", digits)
	case !ok || id.Set() == api.ControllerSet:
		return 0, fmt.Errorf("%q %w", output.OneLine(text, 40), errNoID)
	}
	return id, nil
}
