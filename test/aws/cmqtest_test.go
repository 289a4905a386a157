//go:build integration

package aws

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	testingGuide = "docs/guides/testing.md"
	cmqModule    = "github.com/opencmq/cmq"
	// fetchedVersion is the same in every run, because the version is part of the key of the build cache.
	fetchedVersion = "v0.0.1"
)

// TestCmqtestInAnotherModule runs the Go examples of the testing guide in a new module. The module gets cmq with go get from a git repository,
// so the test fails if cmqtest needs a replace directive, or a file that a module download lacks.
func TestCmqtestInAnotherModule(t *testing.T) {
	t.Chdir("../..")
	app := workspace{t: t, dir: t.TempDir(), env: fetchEnv(t, publish(t))}
	app.run("go", "mod", "init", "example.com/shop")
	app.run("go", "get", cmqModule+"/cmqtest")
	require.Equal(t, cmqModule+" "+fetchedVersion, app.run("go", "list", "-m", cmqModule))
	app.write("reminder_test.go", codeBlocks(t, testingGuide, "Go", 1)[0])
	app.requirePass("TestReminderArrivesAfter30Days")

	const sdk = "github.com/aws/aws-sdk-go-v2"
	versions := workspace{t: t, dir: "test/aws"}.run("go", "list", "-m", "-f", "{{.Path}}@{{.Version}}", sdk, sdk+"/credentials", sdk+"/service/sqs")
	app.run("go", append([]string{"get"}, strings.Fields(versions)...)...)
	app.write("aws_test.go", codeBlocks(t, testingGuide, "Go with the AWS SDK", 1)[0])
	app.requirePass("TestRepeatedSendStoresADuplicate")

	// The application itself imports only the SDK, so it must link none of the modules that its tests need.
	app.write("shop.go", "package shop\n\nimport _ \""+cmqModule+"/client\"\n")
	linked := strings.Fields(app.run("go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", "."))
	slices.Sort(linked)
	require.Equal(t, []string{"example.com/shop", cmqModule}, slices.Compact(linked))
}

// workspace runs programs in a directory, with additional environment variables.
type workspace struct {
	t   *testing.T
	dir string
	env []string
}

// run runs a program that must succeed, and returns its standard output without surrounding white space.
func (w workspace) run(program string, args ...string) string {
	w.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(w.t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = w.dir, &stderr
	cmd.Env = append(cmd.Environ(), w.env...)
	stdout, err := cmd.Output()
	require.NoError(w.t, err, "%s\n%s%s", cmd, stdout, &stderr)
	return strings.TrimSpace(string(stdout))
}

func (w workspace) write(name, text string) {
	require.NoError(w.t, os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600))
}

// requirePass runs the Go tests in the directory, which must include the named test.
func (w workspace) requirePass(test string) {
	w.t.Helper()
	output := w.run("go", "test", "-vet=off", "-count=1", "-v")
	w.t.Log(output)
	require.Contains(w.t, output, "--- PASS: "+test)
}

// withoutGitConfig makes git ignore the developer's configuration.
var withoutGitConfig = []string{"GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_CONFIG_NOSYSTEM=1"}

// publish returns the path of a new git repository that has the files of the working directory, with the tag fetchedVersion.
func publish(t *testing.T) string {
	repository := t.TempDir()
	checkout := workspace{t: t, dir: ".", env: withoutGitConfig}
	checkout.run("git", "init", "--bare", repository)
	git := []string{"--git-dir", repository, "--work-tree", ".", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "gc.auto=0"}
	for _, args := range [][]string{{"add", "--all"}, {"commit", "--quiet", "--message", "test"}, {"tag", fetchedVersion}} {
		checkout.run("git", slices.Concat(git, args)...)
	}
	return repository
}

// fetchEnv returns the variables with which the go command works without a network. It gets cmq from the repository, and all other modules from
// the developer's module cache, which serves as a proxy. It stores the modules in a temporary cache.
func fetchEnv(t *testing.T, repository string) []string {
	checkout := workspace{t: t, dir: "."}
	checkout.run("go", "mod", "download")
	checkout.run("go", "-C", "test/aws", "mod", "download")
	proxy := filepath.Join(checkout.run("go", "env", "GOMODCACHE"), "cache", "download")
	return slices.Concat(withoutGitConfig, []string{
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + repository + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + cmqModule,
		"GIT_ALLOW_PROTOCOL=file",
		"GOPROXY=file://" + proxy, "GONOPROXY=" + cmqModule, "GOSUMDB=off", "GOMODCACHE=" + t.TempDir(), "GOWORK=off", "CGO_ENABLED=0",
		// -trimpath keeps the temporary paths out of the keys of the build cache. -modcacherw lets the test delete the module cache.
		// The inherited flags let the build reuse the packages that make ci has compiled.
		"GOFLAGS=-trimpath -modcacherw " + os.Getenv("GOFLAGS"),
	})
}
