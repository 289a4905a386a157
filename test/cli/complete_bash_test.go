//go:build integration

package cli_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// TestBashWithoutPackage: the completion script works in a bash without the package bash-completion.
func TestBashWithoutPackage(t *testing.T) {
	var script strings.Builder
	a := &app.App{Stdin: strings.NewReader(""), Stdout: &script, Stderr: &strings.Builder{}}
	require.Equal(t, exit.OK, cli.Run(t.Context(), a, cli.StartNode, []string{"completion", "bash"}))
	file := filepath.Join(t.TempDir(), "script")
	require.NoError(t, os.WriteFile(file, []byte(script.String()), 0o600))
	for typed, want := range map[string]string{
		"cmq queue l":              "cmq|queue|l cur=l prev=queue",
		"cmq send --delay = 5":     "cmq|send|--delay=5 cur=--delay=5 prev=send",
		"cmq x --http http : //a ": "cmq|x|--http|http://a cur=http://a prev=--http",
	} {
		out, err := exec.Command("bash", "--norc", "--noprofile", "-c", `
			source "$1"; COMP_WORDS=($2); COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
			__cmq_get_completion_results() { (IFS="|"; echo "${words[*]} cur=$cur prev=$prev"); }
			__cmq_process_completion_results() { :; }
			__start_cmq`, "bash", file, typed).CombinedOutput()
		require.NoError(t, err, string(out))
		require.Equal(t, want+"\n", string(out))
	}
}
