//go:build integration

package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const apiPages = "../../docs/reference/cmq"

// These are the pages that document actions, in the order in which their examples run.
var actionPages = []string{"queues.md", "messages.md", "topics.md", "subscriptions.md", "transactions.md", "sessions.md", "agents.md", "jobs.md"}

func read(t *testing.T, page string) string {
	text, err := os.ReadFile(filepath.Join(apiPages, page))
	require.NoError(t, err)
	return string(text)
}

// block is a fenced code block.
type block struct {
	language string
	text     string
	at, end  int // offsets of text in the page
}

var fenced = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")

func blocks(page string) (all []block) {
	for _, m := range fenced.FindAllStringSubmatchIndex(page, -1) {
		all = append(all, block{page[m[2]:m[3]], page[m[4]:m[5]], m[4], m[5]})
	}
	return all
}

// params returns the parameters of an example request, which has one on each line.
func (b *block) params() (list []param) {
	for line := range strings.Lines(b.text) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		list = append(list, param{name, value})
	}
	return list
}
