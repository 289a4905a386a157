package lint

import (
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var leadingNumber = regexp.MustCompile(`^\d[\d,.]*`)

// cell returns a cell of the page's first table that has the row and the column. The first cell of the row matches the
// regular expression row, and the heading of the column begins with column.
func cell(t *testing.T, page, row, column string) string {
	text, err := fs.ReadFile(repository, page)
	require.NoError(t, err)
	isRow := regexp.MustCompile(row).MatchString
	isColumn := func(heading string) bool { return strings.HasPrefix(heading, column) }
	var header []string
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		at := slices.IndexFunc(header, isColumn)
		switch {
		case !strings.HasPrefix(line, "|"):
			header = nil
		case header == nil:
			header = cells
		case at > 0 && isRow(cells[0]):
			return cells[at]
		}
	}
	require.Failf(t, "no such cell", "%s has no table with the row %q and the column %q", page, row, column)
	return ""
}

// figure returns the number with which a cell begins.
func figure(t *testing.T, cell string) float64 {
	n, err := strconv.ParseFloat(strings.ReplaceAll(leadingNumber.FindString(cell), ",", ""), 64)
	require.NoError(t, err, cell)
	return n
}

func roundToTwoDigits(n float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(n, 'e', 1, 64), 64) // FormatFloat wrote it
	return rounded
}

// The READMEs repeat figures of the manual, rounded to two digits. A row is found by its link to the source.
func TestHeadlineFiguresAreThoseOfTheManual(t *testing.T) {
	const peak, single = "docs/speed.md#peak-rates", "docs/speed.md#rates-of-each-client"
	for _, c := range []struct{ link, column, sourceRow, sourceColumn string }{
		{peak, "cmq", "^both at once$", "cmq"},
		{peak, "Kafka", "^both at once$", "Kafka"},
		{peak, "RabbitMQ", "^both at once$", "RabbitMQ"},
		{single, "cmq", "^SQS, 64 connections: both$", "cmq"},
		{single, "RabbitMQ", "^SQS, 64 connections: both$", "RabbitMQ"},
		{"docs/guarantees.md#measured-availability", "cmq", "`Producer` with `Once`", "slowest send"},
	} {
		source, _, _ := strings.Cut(c.link, "#")
		want := roundToTwoDigits(figure(t, cell(t, source, c.sourceRow, c.sourceColumn)))
		for _, readme := range []string{"README.md", "README.zh-CN.md"} {
			got := figure(t, cell(t, readme, c.link, c.column))
			assert.Equal(t, want, got, "%s: %s in %s", readme, c.column, c.link)
		}
	}
}

func TestHeadlineBacklogIsThatOfTheManual(t *testing.T) {
	const source = "docs/operate/sizing.md"
	text, err := fs.ReadFile(repository, source)
	require.NoError(t, err)
	run := regexp.MustCompile(`(\d+) million plain messages of 100 bytes .* at most (\d+ MB)`).FindSubmatch(text)
	require.NotNil(t, run, "%s does not have the largest backlog", source)
	millions, memory := figure(t, string(run[1])), string(run[2])

	for readme, millionsInUnit := range map[string]float64{"README.md": 1, "README.zh-CN.md": 100} {
		backlog := cell(t, readme, source, "cmq")
		assert.Equal(t, millions, figure(t, backlog)*millionsInUnit, readme)
		assert.Contains(t, backlog, " "+memory, readme)
	}
}
