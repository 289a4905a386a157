package importer

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/textfile"
)

// csvSource reads one message from each row of a CSV file that has a header line.
type csvSource struct {
	csvReader
	fields   []inputField
	defaults inputMessage

	in             *Input
	ignoredColumns []string // columns that are not part of the message
}

// readHeader reads the header line. Depending on the locale, spreadsheets separate columns by commas, semicolons or tabs. It chooses
// the first separator with which the header has a body column.
func (t *csvSource) readHeader() error {
	body := t.in.bodyColumn
	first, err := t.headerLine()
	if err != nil {
		return err
	}
	for _, comma := range ",;\t" {
		t.comma = string(comma)
		head := splitCSVLine(first, t.comma)
		if at := slices.IndexFunc(head, func(name string) bool { return isBodyColumn(name, body) }); at >= 0 {
			return t.mapColumns(head, head[at])
		}
	}
	if body == "" {
		body = "msgBody or body"
	}
	return fmt.Errorf("the first line must name the columns, and it has no column %s: %s\nchoose the column that has the message bodies with: "+
		"--body-column NAME", body,
		output.OneLine(strings.TrimSpace(first), 60))
}

// splitCSVLine splits a single line into trimmed cells. It returns nil if the line is not valid CSV.
func splitCSVLine(line, comma string) (all []string) {
	one := csvReader{r: bufio.NewReader(strings.NewReader(line)), max: len(line), comma: comma}
	row, _, err := one.next()
	if err != nil {
		return nil
	}
	for _, c := range row {
		all = append(all, strings.TrimSpace(c.text))
	}
	return all
}

// headerLine returns the first line that is neither empty nor a preamble.
func (t *csvSource) headerLine() (string, error) {
	for {
		line, err := t.line()
		switch {
		case errors.Is(err, io.EOF):
			return "", errors.New("the CSV input is empty")
		case err != nil:
			return "", err
		case textfile.Check(line) != nil:
			return "", textfile.ErrNotText
		case hasUnquotedCarriageReturn(strings.TrimSpace(line)):
			return "", errCarriageReturns
		case strings.Trim(line, " ,;\t\r\n\"") == "" || textfile.IsPreambleLine(line):
			continue
		}
		return line, nil
	}
}

var errCarriageReturns = errors.New(
	`lines end with carriage returns, as on old Macs; convert them first with: tr '\r' '\n'`)

// hasUnquotedCarriageReturn reports whether a line has a carriage return outside of quoted cells.
func hasUnquotedCarriageReturn(line string) bool {
	for i, part := range strings.Split(line, `"`) {
		if i%2 == 0 && strings.Contains(part, "\r") {
			return true
		}
	}
	return false
}

func isBodyColumn(name, body string) bool {
	if body != "" {
		return name == body
	}
	f, _ := fieldOf(name, false)
	return f == bodyField || f == base64BodyField
}

// mapColumns assigns a field to each column. It rejects unknown columns, because they may be misspelled. With --body-column,
// it ignores them instead, and also the ambiguous columns that columnsToRead leaves out.
func (t *csvSource) mapColumns(head []string, body string) error {
	sent, chosen := make(fieldNames), t.in.bodyColumn != ""
	for _, name := range t.in.ignoreColumns {
		if !slices.Contains(head, name) || name == body {
			return fmt.Errorf("--ignore-column %s must name a column other than that of the bodies; the columns are %s", name, strings.Join(head, ", "))
		}
	}
	var toRead map[inputField]int
	if chosen {
		toRead = t.in.columnsToRead(head)
	}
	for i, name := range head {
		f, err := fieldOf(name, t.in.topic)
		column, isRead := toRead[f]
		isForeign := slices.Contains(ambiguousFields, f) && (!isRead || column != i)
		switch {
		case chosen && name == body:
			f = bodyField
		case chosen && name == "", slices.Contains(t.in.ignoreColumns, name):
			f = ignoredField
		case name == "":
			f = unnamedField
		case chosen && (err != nil || f == bodyField || f == base64BodyField || isForeign):
			t.ignoredColumns = append(t.ignoredColumns, strconv.Quote(name))
			f = ignoredField
		case err != nil:
			return fmt.Errorf("column %w\nto send the file without this column, add: --ignore-column %s", err, output.ShellQuote(name))
		}
		if err := sent.add(name, f); err != nil {
			return err
		}
		t.fields = append(t.fields, f)
	}
	return nil
}

// unnamedField marks a column without a name. Its cells must be empty.
const unnamedField inputField = "unnamed"

func (t *csvSource) next() (inputMessage, error) {
	r := t.defaults
	for {
		row, begins, err := t.csvReader.next()
		r.line = begins
		switch {
		case err != nil:
			return r, err
		case !slices.ContainsFunc(row, func(c csvCell) bool { return !c.blank() }):
			continue // spreadsheets often write blank rows
		case len(row) != len(t.fields):
			return r, asBadMessage(fmt.Errorf("has %d columns, but the header line has %d", len(row), len(t.fields)))
		}
		err = t.fill(&r, row)
		return r, asBadMessage(err)
	}
}

func (t *csvSource) fill(r *inputMessage, row []csvCell) error {
	var values []fieldValue
	for i, c := range row {
		if !utf8.ValidString(c.text) { // a body may have NUL bytes, because the header has shown that this is text
			return textfile.ErrNotText
		}
		text := strings.TrimSpace(c.text)
		switch {
		case t.fields[i] == unnamedField && text != "":
			return fmt.Errorf("column %d has no name in the header line, but contains %q", i+1, output.OneLine(text, 20))
		case t.fields[i] == bodyField:
			text = c.text
		case t.in.bodyColumn != "":
			if refusal := t.in.checkForeignCell(fieldValue{t.fields[i], text}); refusal != nil {
				r.warning = fmt.Sprintf("%q and other such values are ignored: %s", output.OneLine(text, 20), refusal.Text)
				continue
			}
		}
		values = append(values, fieldValue{t.fields[i], text})
	}
	return r.fill(values)
}
