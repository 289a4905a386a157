//go:build integration

package golden

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// releasedExamples has the SHA-256 of each release's section of bytes.txt. make freeze adds a line. No line ever changes.
var releasedExamples = map[string]string{
	"0.1.0": "0b9db440b37bde604662344007a17007e815de10668ca70ee28e9aec886be871",
	"0.2.0": "3afe24e3127639daa5df9ccc5d6c673367e830de9cd4daa21a6ce654481d2cb3",
	"0.3.0": "1c9479f1c87fb4fb5dc7222f75aee62109d02039a08f472361b236d616ca8dfe",
	"0.4.0": "e8bf3c7271b8204150f57d1524ebadb1aa7b0b804c2707b8fdbdf25f01e1be0a",
	"0.5.0": "e8a069a33308887ded3b22f13d49d56d3bccff2bfc2da225e2a2be0eeb03bda0",
	"0.6.0": "a39d02dd958b2209b2b068e27e6c5922dbd60b43030a154102079fef8e639dfb",
	"0.7.0": "72a9a281c166217bb9550e3bca28970495e6399ca0a1ab56d874fb81e65a2f99",
	"0.8.0": "c97c6017def74731f4ef6edc354f6c101d97110a5422757eb0d02fded2a0985d",
	"0.9.0": "a4a11ae7dcc53fb21368803bd6d9898ffd7a96d8699d67e358b657ce70a30f0f",
}

// TestEveryReleaseIsHere requires each release in the changelog to have data directories, and examples of formats that nobody has edited since.
func TestEveryReleaseIsHere(t *testing.T) {
	log, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	text, err := os.ReadFile("bytes.txt")
	require.NoError(t, err)
	examples := map[string]string{}
	for _, section := range strings.Split(string(text), "\n## ")[1:] {
		heading, lines, _ := strings.Cut(section, "\n")
		examples[heading] = strings.TrimSpace(lines)
	}
	all := regexp.MustCompile(`(?m)^## (\S+)`).FindAllSubmatch(log, -1)
	require.NotEmpty(t, all)
	for i, found := range all {
		release := string(found[1])
		if release == unreleased {
			continue
		}
		have, err := filepath.Glob(filepath.Join("testdata", release, "*.tar.gz"))
		require.NoError(t, err)
		require.NotEmpty(t, have, "release %s has no directories; doc.go says how it gets them", release)
		if i == 0 {
			require.NotContains(t, examples, unreleased, "release %s has these formats: name it in bytes.txt", release)
		}
		sum := fmt.Sprintf("%x", sha256.Sum256([]byte(examples[release])))
		require.Contains(t, releasedExamples, release, "add the new release to releasedExamples, with the checksum %s", sum)
		require.Equal(t, releasedExamples[release], sum,
			"section %s of bytes.txt was edited, but the formats of a release never change. Restore it, and give the changed format a new version", release)
	}
}
