//go:build integration

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// copyForGit is like copyOfTree, and also returns a function that runs git in the copy.
func copyForGit(t *testing.T) (r *release, git func(args ...string)) {
	t.Setenv("GIT_CONFIG_GLOBAL", t.TempDir()+"/none")
	r = copyOfTree(t)
	author := []string{"-c", "user.name=test", "-c", "user.email=test@example.com"}
	return r, func(args ...string) {
		_, err := r.output("git", append(author, args...)...)
		require.NoError(t, err)
	}
}

func TestOnlyWhatTheCommitHasIsReleased(t *testing.T) {
	r, git := copyForGit(t)
	check := func(commit string) error {
		r.commit = commit
		return r.checkTree()
	}
	git("init")
	git("add", ".")
	git("commit", "-m", "first")
	require.ErrorContains(t, check("--help"), "--help is not a commit")

	put(t, r.root, "test/surface/cli.txt", "cmq later\n")
	require.ErrorContains(t, check("HEAD"), "the working tree has changes")
	git("commit", "-am", "second")
	require.ErrorContains(t, check("HEAD~"), "These files differ:\ntest/surface/cli.txt")

	require.NoError(t, check("HEAD"))
	require.Regexp(t, `^[0-9a-f]{8}$`, r.commit)
}

func TestSourcesOfAFrozenReleaseComeFromItsCommit(t *testing.T) {
	const script = "tools/release-sources.sh"
	r, git := copyForGit(t)
	text, err := os.ReadFile("../../" + script)
	require.NoError(t, err)
	put(t, r.root, script, string(text))
	for _, name := range []string{"go.mod", "go.sum", "internal/a_test.go"} {
		put(t, r.root, name, "")
	}
	git("init")
	git("add", ".")
	git("commit", "-m", "the release")
	released := r.text(t, versionFile)
	r.commit = "HEAD"
	require.NoError(t, r.checkTree())
	texts, err := r.editedFiles()
	require.NoError(t, err)
	require.NoError(t, r.write(texts))
	git("commit", "-am", "the next release")

	_, err = r.output("bash", script, "sources")
	require.NoError(t, err)
	require.Equal(t, released, r.text(t, "sources/"+versionFile))
	require.NoFileExists(t, filepath.Join(r.root, "sources/internal/a_test.go"))
	_, err = r.output("bash", script, "sources", "0.99.0")
	require.ErrorContains(t, err, "under the heading 0.99.0")

	git("clone", "--depth", "1", "file://"+r.root, "shallow")
	_, err = r.output("bash", "shallow/"+script, "sources", r.version())
	require.ErrorContains(t, err, "git fetch --unshallow")
}
