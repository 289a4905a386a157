//go:build integration

package manual

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/cluster"
)

// shell runs the commands of a page as somebody types them: lines of blocks of the language console that begin with "$ ". What stands
// below a command is what it prints.
type shell struct {
	t       *testing.T
	binary  string // of cmq
	dir     string
	env     []string
	exports string            // commands before that change the environment
	places  *strings.Replacer // what addresses and files of the pages are here
	back    *strings.Replacer
	meant   map[string]string // what ids of the pages are in this run
	names   map[string]string // the other way round
}

func build(t *testing.T) string {
	binary, err := cluster.Build(t.TempDir())
	require.NoError(t, err)
	return binary
}

// newShell has cmq in its path. Places are pairs: what stands in the pages, and what it is here.
func newShell(t *testing.T, binary string, places ...string) *shell {
	s := &shell{t: t, binary: binary, dir: t.TempDir(), meant: map[string]string{}, names: map[string]string{}}
	s.env = []string{"HOME=" + s.dir, "PATH=" + filepath.Dir(binary) + string(os.PathListSeparator) + os.Getenv("PATH"), "no_proxy=*"}
	var back []string
	for i := 0; i < len(places); i += 2 {
		back = append(back, places[i+1], places[i])
	}
	s.places, s.back = strings.NewReplacer(places...), strings.NewReplacer(back...)
	return s
}

// page runs the commands of a page, and does something else with its other blocks.
func (s *shell) page(name string, other func(*block)) {
	data, err := os.ReadFile(name)
	require.NoError(s.t, err)
	text, written := string(data), 0
	var now strings.Builder
	for _, b := range blocks(text) {
		if b.language != "console" {
			other(&b)
			continue
		}
		now.WriteString(text[written:b.at] + s.block(filepath.Base(name), b.text))
		written = b.end
	}
	if *update {
		require.NoError(s.t, os.WriteFile(name, []byte(now.String()+text[written:]), 0o644))
	}
}

// block runs the commands of a block and gives the block as it should be.
func (s *shell) block(page, text string) string {
	var now strings.Builder
	for _, step := range regexp.MustCompile(`(?m)^\$ `).Split(text, -1)[1:] {
		command, want, _ := strings.Cut(step, "\n")
		got := s.run(command)
		if *update && alike(got) != alike(want) {
			want = translate(got, s.names)
		}
		require.Equal(s.t, alike(want), alike(got), "%s: $ %s\nIf this is right, write it down with: go test -tags integration ./test/manual -update", page, command)
		s.learn(want, got)
		now.WriteString("$ " + command + "\n" + want)
	}
	return now.String()
}

func (s *shell) run(command string) string {
	line := translate(s.places.Replace(command), s.meant)
	if strings.HasPrefix(line, "export ") {
		s.exports += line + "\n"
		return ""
	}
	cmd := exec.CommandContext(s.t.Context(), "bash", "-c", s.exports+line)
	cmd.Dir, cmd.Env = s.dir, s.env
	out, err := cmd.CombinedOutput()
	if _, refused := err.(*exec.ExitError); !refused { // what it says is compared
		require.NoError(s.t, err, "%s", command)
	}
	got := s.back.Replace(string(out))
	if got != "" && !strings.HasSuffix(got, "\n") {
		got += "\n"
	}
	return regexp.MustCompile(` +\n`).ReplaceAllString(got, "\n")
}

var (
	drawn  = regexp.MustCompile(`\b(?:\d{10,}|AKID[0-9a-f]{16})\b`)
	chance = regexp.MustCompile(`\b(?:\d{10,}|AKID[0-9a-f]{16}|[0-9a-f]{32,}|\d{4}-\d\d-\d\dT[\d:.]+Z|time +\d\S*s)\b`)
	blanks = regexp.MustCompile(` {2,}`)
)

// alike is an output without what differs in every run: ids, times, and the widths of columns that have them.
func alike(output string) string {
	return blanks.ReplaceAllString(chance.ReplaceAllString(output, "…"), "  ")
}

// translate puts other ids into a text, where they are known.
func translate(text string, ids map[string]string) string {
	return drawn.ReplaceAllStringFunc(text, func(id string) string { return cmp.Or(ids[id], id) })
}

// learn notes what the ids of the page are in this run, for the commands behind.
func (s *shell) learn(page, here string) {
	was, is := drawn.FindAllString(page, -1), drawn.FindAllString(here, -1)
	require.Len(s.t, is, len(was))
	for i := range was {
		s.meant[was[i]], s.names[is[i]] = is[i], was[i]
	}
}
