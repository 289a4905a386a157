package golden

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// maxLiteralBytes is the size up to which bytes.txt has an example in full. For a longer example it has a checksum.
const maxLiteralBytes = 256

// unreleased is the heading of the section of bytes.txt whose formats no release has written yet. The other headings name releases.
const unreleased = "Unreleased"

// Bytes compares an example of a format with the one that bytes.txt has for this version of the format. The tests of the package that writes
// the format call it.
func Bytes(t testing.TB, format string, version any, got []byte) {
	t.Helper()
	now := fmt.Sprintf("%x", got)
	if len(got) > maxLiteralBytes {
		now = fmt.Sprintf("%d bytes, SHA-256 %x", len(got), sha256.Sum256(got))
	}
	known := examplesOf(t, format)
	i := slices.IndexFunc(known, func(e example) bool { return e.version == fmt.Sprint(version) })
	switch {
	case i < 0:
		reportNew(t, format, version, now)
	case known[i].text != now:
		known[i].reportChange(t, now)
	}
}

// example is a line of bytes.txt.
type example struct{ section, format, version, text string }

// examplesOf returns the examples of all versions of a format.
func examplesOf(t testing.TB, format string) (all []example) {
	known, err := os.ReadFile(filepath.Join(root(t), "test/golden/bytes.txt"))
	require.NoError(t, err)
	section := ""
	for line := range strings.Lines(string(known)) {
		line = strings.TrimSuffix(line, "\n")
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			section = heading
		}
		if rest, found := strings.CutPrefix(line, format+", version "); found {
			version, text, _ := strings.Cut(rest, ": ")
			all = append(all, example{section, format, version, text})
		}
	}
	return all
}

func (e *example) reportChange(t testing.TB, now string) {
	t.Helper()
	advice := "Release " + e.section + " has this format, so it must not change. Give it a new version, and keep reading and writing the old one."
	if e.section == unreleased {
		advice = "No release has this format yet. If the change is intended, replace its line in test/golden/bytes.txt."
	}
	name := e.format + ", version " + e.version
	t.Errorf("A format has changed:\n was %s: %s\n now %s: %s\n%s", name, e.text, name, now, advice)
}

func reportNew(t testing.TB, format string, version any, now string) {
	t.Helper()
	t.Errorf("This is a new format, or a new version of one. Add this line to test/golden/bytes.txt, under \"## %s\":\n%s, version %v: %s",
		unreleased, format, version, now)
}

// root is the directory with go.mod.
func root(t testing.TB) string {
	dir, err := os.Getwd()
	require.NoError(t, err)
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		require.NotEqual(t, dir, filepath.Dir(dir), "no go.mod above the test")
		dir = filepath.Dir(dir)
	}
}
