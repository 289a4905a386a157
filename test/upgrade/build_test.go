//go:build integration || soak

package upgrade

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/cluster"
)

// lastLevel is the level of the last release.
const lastLevel = api.Level(api.NewestLevel - 1)

// scratch is a directory that lasts for the run.
var scratch string

var (
	buildThis = sync.OnceValues(func() (string, error) { return cluster.Build(scratch) })
	buildLast = sync.OnceValues(func() (string, error) { return buildRelease(lastLevel.Release()) })
)

func TestMain(m *testing.M) {
	// The tests often wait, but many more clusters under load would starve each other. The flag -parallel overrides this.
	err := flag.Set("test.parallel", "4")
	if err == nil {
		scratch, err = os.MkdirTemp("", "cmq-upgrade-")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(scratch)
	m.Run()
}

// binaries returns the paths of the last release's program and of the present program. Each is built once in a run.
func binaries(t *testing.T) (released, this string) {
	t.Helper()
	released, err := buildLast()
	require.NoError(t, err)
	this, err = buildThis()
	require.NoError(t, err)
	return released, this
}

// buildRelease compiles the program of a release from its commit. It uses the release's own Go, because the standard library
// decides some results of a replica. Inlining is turned off to shorten the compilation.
func buildRelease(version string) (binary string, err error) {
	dir, err := unpack(version)
	if err != nil {
		return "", err
	}
	goMod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	if err != nil {
		return "", err
	}
	toolchain := regexp.MustCompile(`(?m)^go (\S+)$`).FindSubmatch(goMod)[1]
	binary = filepath.Join(dir, "cmq-"+version)
	const noInlining = "-gcflags=all=-l -dwarf=false"
	compile := exec.Command("go", "build", "-buildvcs=false", noInlining, "-ldflags=-s -w", "-o", binary, "./cmd/cmq")
	compile.Dir = dir
	compile.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off", "GOTOOLCHAIN=go"+string(toolchain))
	out, err := compile.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("building release %s: %w\n%s", version, err, out)
	}
	return binary, nil
}

// unpack gives a directory with the sources of a release. The path is the same in every run, because Go's build cache depends on it. The
// directory appears by a rename, so a run never sees half of it.
func unpack(version string) (dir string, err error) {
	dir, err = filepath.Abs("../../.build/releases/" + version)
	if err != nil || exists(dir) {
		return dir, err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	partial, err := os.MkdirTemp(filepath.Dir(dir), "partial-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(partial)
	out, err := exec.Command("../../tools/release-sources.sh", partial, version).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("unpacking release %s: %w\n%s", version, err, out)
	}
	err = os.Rename(partial, dir)
	if exists(dir) { // from this run, or from another one that was faster
		return dir, nil
	}
	return "", err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
