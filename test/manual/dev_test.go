//go:build integration

package manual

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestFirstMessage starts cmq dev in the ways that users do, and pastes the lines that it prints into a shell that has another working
// directory and does not have this cmq on its PATH.
func TestFirstMessage(t *testing.T) {
	// Programs are written before any test runs in parallel: a child process that inherits the open file would keep it from being executed.
	checkout, older := filepath.Join(t.TempDir(), "Anna's $work dir"), t.TempDir()
	program := filepath.Join(checkout, ".build", "cmq")
	require.NoError(t, os.MkdirAll(filepath.Dir(program), 0o700))
	binary, err := os.ReadFile(build(t))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(program, binary, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(older, "cmq"), []byte("#!/bin/sh\necho 'this is the older cmq'\nexit 1\n"), 0o700))
	t.Parallel()

	for _, c := range []struct {
		name, dir, command, data, path string
		byFullPath                     bool
	}{
		{name: "go run", dir: "../..", command: "go run ./cmd/cmq dev", data: "cmq-data"},
		{name: "in the program's directory", dir: filepath.Dir(program), command: "./cmq dev", data: "Anna's $data dir"},
		{name: "older cmq on the PATH, with TLS", dir: checkout, command: ".build/cmq dev --tls", data: "cmq data", path: older},
		{name: "data directory that no PATH can name", dir: checkout, command: ".build/cmq dev", data: "a:b", path: older, byFullPath: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			data := filepath.Join(t.TempDir(), c.data)
			lines, stop := startDev(t, c.dir, c.command, data)
			require.Len(t, lines, 4)
			require.Regexp(t, `^created +hello +queue-\d+\n\d+\nID .*\n\d+ .* Hello, world\n$`, paste(t, c.path, lines...))
			if c.byFullPath {
				return
			}

			// A command that an error message suggests works too.
			_, suggested, found := strings.Cut(paste(t, c.path, lines[0], "cmq send other x || true"), "with: ")
			require.True(t, found)
			suggested, _, _ = strings.Cut(suggested, "\n")
			require.Regexp(t, `^created +other `, paste(t, c.path, lines[0], suggested))

			// The terminal keeps its PATH when cmq dev starts again, and go run then has the program in another place.
			stop()
			startDev(t, c.dir, c.command, data)
			require.Regexp(t, `^cmq +\d`, paste(t, c.path, lines[0], "cmq version"))
		})
	}
}

// startDev runs the command until stop is called or the test ends, and returns the lines that it prints for pasting.
func startDev(t *testing.T, dir, command, data string) (lines []string, stop func()) {
	args := append(strings.Fields(command), "--data-dir", data)
	for _, listener := range []string{"http", "tcp", "peer", "admin"} {
		args = append(args, "--"+listener+"-addr", "127.0.0.1:0")
	}
	dev := exec.Command(args[0], args[1:]...)
	dev.Dir, dev.Stderr, dev.Env = dir, t.Output(), append(os.Environ(), "CGO_ENABLED=0")
	dev.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // like a terminal, the test sends Ctrl-C to go run and to its child
	stdout, err := dev.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, dev.Start())
	stop = func() {
		if dev.ProcessState == nil {
			require.NoError(t, syscall.Kill(-dev.Process.Pid, syscall.SIGINT))
			if err := dev.Wait(); args[0] != "go" { // go run exits with 1 after an interrupt
				require.NoError(t, err)
			}
		}
	}
	t.Cleanup(stop)
	printed, pasting := bufio.NewScanner(stdout), false
	for printed.Scan() {
		switch line := printed.Text(); {
		case strings.HasPrefix(line, "Ctrl-C stops it"):
			return lines, stop
		case pasting && line != "":
			lines = append(lines, line)
		case line == "Paste into another terminal:":
			pasting = true
		}
	}
	require.NoError(t, printed.Err())
	require.FailNow(t, "cmq dev ended before it was ready")
	return nil, nil
}

// paste gives the lines to a new shell, requires that each succeeds, and returns their output. The shell's PATH is path, or an empty directory.
func paste(t *testing.T, path string, lines ...string) string {
	home := t.TempDir()
	if path == "" {
		path = home
	}
	sh := exec.CommandContext(t.Context(), "/bin/sh", "-e")
	sh.Dir, sh.Env, sh.Stdin = home, []string{"HOME=" + home, "PATH=" + path}, strings.NewReader(strings.Join(lines, "\n")+"\n")
	out, err := sh.CombinedOutput()
	require.NoError(t, err, "%s\n%s", strings.Join(lines, "\n"), out)
	return string(out)
}
