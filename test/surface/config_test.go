//go:build integration

package surface

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/node/config"
)

// quantity matches a default that is a number with a unit. Such a default may be tuned in a later release.
var quantity = regexp.MustCompile(`^([0-9]+[a-z]*)+$`)

// TestSurfaceOfConfig lists the names of settings in the file, in the environment and as flags, and the defaults that are addresses
// or names.
func TestSurfaceOfConfig(t *testing.T) {
	t.Parallel()
	var lines []string
	for _, of := range []struct {
		command string
		keys    []config.Key
	}{{"server", config.Keys()}, {"agent", config.AgentKeys()}} {
		for _, k := range of.keys {
			lines = append(lines, of.command+": "+k.Name, of.command+": "+k.Env, of.command+": --"+k.Flag)
			if k.Default != "" && !quantity.MatchString(k.Default) {
				lines = append(lines, of.command+": "+k.Name+" is "+k.Default+" if it is not given")
			}
		}
	}
	for _, name := range stringLiterals(t, `CMQ_[A-Z_]+=?`, "../../internal/cli") { // the variables that commands read, or set for the programs they run
		lines = append(lines, "commands: "+strings.TrimSuffix(name, "="))
	}
	if slices.Contains(lines, "server: CMQ_PUSH_ALLOW") { // cmq dev reads the server's variables, and its help names this one
		lines = append(lines, "commands: CMQ_PUSH_ALLOW")
	}
	keep(t, "config.txt", lines)
}

// stringLiterals returns the string literals that match the pattern in the code below the directories, without tests.
func stringLiterals(t *testing.T, pattern string, dirs ...string) (found []string) {
	quoted := regexp.MustCompile(`"(` + pattern + `)"`)
	for _, dir := range dirs {
		require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			code, err := os.ReadFile(path)
			for _, match := range quoted.FindAllSubmatch(code, -1) {
				found = append(found, string(match[1]))
			}
			return err
		}))
	}
	return found
}
