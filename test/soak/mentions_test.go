package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	targetLine = regexp.MustCompile(`(?m)^([a-z0-9-]+):`)
	// makeWord matches the word "make" and the word after it.
	makeWord = regexp.MustCompile(`\bmake ([a-z][a-z0-9-]*)`)
	// asCommand matches the text before "make" where it is certainly the program: in backticks, after a variable, or in a script or block of code.
	asCommand    = regexp.MustCompile("(`|\\b[A-Z_]+=\\S+ |^ {4,}|^\\s*(\\$|exec) |&& |\\brun:? |\\bRun:? )$")
	soakTestName = regexp.MustCompile("(?:soak |`)NAME=([a-z][a-z0-9-]*)")
)

// staleMentions lists the make targets and soak tests that a text names and that do not exist. Where "make" may be the English verb, it lists only
// the name of a soak test, which is run with "make soak" instead.
func staleMentions(text string, targets []string) (stale []string) {
	for line := range strings.Lines(text) {
		if !strings.Contains(line, "make ") && !strings.Contains(line, "NAME=") {
			continue
		}
		for _, at := range makeWord.FindAllStringSubmatchIndex(line, -1) {
			name := line[at[2]:at[3]]
			_, err := find(name)
			if !slices.Contains(targets, name) && (err == nil || asCommand.MatchString(line[:at[0]])) {
				stale = append(stale, line[at[0]:at[1]])
			}
		}
		for _, match := range soakTestName.FindAllStringSubmatch(line, -1) {
			if _, err := find(match[1]); err != nil {
				stale = append(stale, "NAME="+match[1])
			}
		}
	}
	return stale
}

// Every make target and every soak test that a page, a comment or a script names exists.
func TestMentionedCommandsExist(t *testing.T) {
	makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
	require.NoError(t, err)
	var targets []string
	for _, match := range targetLine.FindAllSubmatch(makefile, -1) {
		targets = append(targets, string(match[1]))
	}
	var stale []string
	require.NoError(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		name := d.Name()
		if d.IsDir() {
			hidden := strings.HasPrefix(name, ".") && name != ".ci"
			if hidden || name == "testdata" || name == "node_modules" || strings.HasPrefix(name, "cmq-data") {
				return filepath.SkipDir
			}
			return nil
		}
		// The changelog names removed targets, and this file has examples of stale mentions.
		if name == "CHANGELOG.md" || name == "mentions_test.go" || !d.Type().IsRegular() {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil || bytes.IndexByte(text, 0) >= 0 { // a binary file
			return err
		}
		for _, mention := range staleMentions(string(text), targets) {
			stale = append(stale, fmt.Sprintf("%s: %s", strings.TrimPrefix(path, root+"/"), mention))
		}
		return nil
	}))
	assert.Empty(t, strings.Join(stale, "\n"), "these commands do not exist; a soak test is run with: make soak NAME=<name>")
}

func TestStaleMentionsAreFound(t *testing.T) {
	for text, want := range map[string][]string{
		"`make test`, then `make soak NAME=powercuts`": nil,
		"// Deletes make room. We make sure of that.":  nil,
		"\t\tmake func() request":                      nil,
		"CMQ_AGENT_NAME=plant cmq agent":               nil,
		"`make soak NAME=<name>`":                      nil,
		"`make quick` or `make vet`":                   {"make quick", "make vet"},
		"// run make gone first.":                      {"make gone"},
		"    make gone   # in a block of code":         {"make gone"},
		"REPS=3 make gone":                             {"make gone"},
		"exec make gone":                               {"make gone"},
		"// make powercuts does 200.":                  {"make powercuts"},
		"make soak NAME=flops, or `NAME=flaps`":        {"NAME=flops", "NAME=flaps"},
	} {
		assert.Equal(t, want, staleMentions(text, []string{"test", "soak"}), text)
	}
}
