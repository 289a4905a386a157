//go:build integration

package aws

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each of these functions returns a directory with a client's programs in bin. The clients have separate environments,
// so that a test installs only the client that it runs.

func installPython(t *testing.T) string { return installPip(t, "python") }
func installAWSCLI(t *testing.T) string { return installConda(t, "awscli=2.36") }
func installNode(t *testing.T) string   { return installConda(t, "nodejs=26") }

func installOpenTofu(t *testing.T) string {
	return installConda(t, "opentofu=1.11", "terraform-provider-aws=6.46")
}

// fromDebian is for a client that is a package of the system.
func fromDebian(*testing.T) string { return "/usr" }

// cacheDir returns the directory in which clients are installed. It skips the test if none is set.
func cacheDir(t *testing.T) string {
	dir := os.Getenv("CMQ_SQS_CLIENTS")
	if dir == "" {
		t.Skip("this test installs clients; make soak runs it, with a directory for them in CMQ_SQS_CLIENTS")
	}
	require.True(t, filepath.IsAbs(dir), "CMQ_SQS_CLIENTS is %q; it must be an absolute path", dir)
	return dir
}

// cached returns a directory of the cache that install has filled. It calls install unless an installation from the same specification has
// completed before. Two tests must not install the same specification in parallel.
func cached(t *testing.T, kind, specification string, install func(dir string)) string {
	digest := sha256.Sum256([]byte(specification))
	dir := filepath.Join(cacheDir(t), fmt.Sprintf("%s-%x", kind, digest[:6]))
	marker := filepath.Join(dir, ".complete")
	if _, err := os.Stat(marker); err == nil {
		return dir
	}
	require.NoError(t, os.RemoveAll(dir)) // an interrupted installation
	install(dir)
	require.NoError(t, os.WriteFile(marker, nil, 0o644))
	return dir
}

// installConda returns the directory of an environment with packages from conda-forge.
func installConda(t *testing.T, packages ...string) string {
	list := strings.Join(packages, " ")
	return cached(t, "conda", list, func(dir string) {
		t.Log("installing", list)
		args := []string{"create", "--yes", "--quiet", "--no-pyc", "--prefix", dir, "--override-channels", "--channel", "conda-forge"}
		output, err := exec.CommandContext(t.Context(), "micromamba", append(args, packages...)...).CombinedOutput()
		require.NoError(t, err, "micromamba could not install %s:\n%s", list, output)
	})
}

// installNPM returns a node_modules directory with the packages of a project in testdata. nodeEnv is the environment that has Node.js.
func installNPM(t *testing.T, nodeEnv, project string) string {
	source := filepath.Join(testdata, project)
	lock, err := os.ReadFile(filepath.Join(source, "package-lock.json"))
	require.NoError(t, err)
	dir := cached(t, "npm", string(lock), func(dir string) {
		t.Log("installing the npm packages")
		require.NoError(t, os.CopyFS(dir, os.DirFS(source)))
		bin := filepath.Join(nodeEnv, "bin")
		npm := exec.CommandContext(t.Context(), filepath.Join(bin, "npm"), "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline")
		npm.Dir = dir
		npm.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
		output, err := npm.CombinedOutput()
		require.NoError(t, err, "npm ci:\n%s", output)
	})
	return filepath.Join(dir, "node_modules")
}

// installMaven returns a directory with the libraries of testdata/java. Each property, -Dname=value, overrides one of pom.xml.
func installMaven(t *testing.T, properties ...string) string {
	pom, err := os.ReadFile(filepath.Join(testdata, "java", "pom.xml"))
	require.NoError(t, err)
	return cached(t, "maven", string(pom)+strings.Join(properties, " "), func(dir string) {
		t.Log("installing the Java libraries")
		args := []string{"--batch-mode", "--quiet", "-DoutputDirectory=" + dir,
			"org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"}
		maven := exec.CommandContext(t.Context(), "mvn", append(args, properties...)...)
		maven.Dir = t.TempDir()
		maven.Env = append(os.Environ(), "MAVEN_OPTS="+os.Getenv("MAVEN_OPTS")+" "+quickJVM)
		require.NoError(t, os.WriteFile(filepath.Join(maven.Dir, "pom.xml"), pom, 0o600))
		output, err := maven.CombinedOutput()
		require.NoError(t, err, "mvn:\n%s", output)
	})
}

// installPip returns a virtual environment with the requirements of a project in testdata.
func installPip(t *testing.T, project string) string {
	cacheDir(t) // only the soak tests set it, and only they run where testdata is found
	file := filepath.Join(testdata, project, "requirements.txt")
	requirements, err := os.ReadFile(file)
	require.NoError(t, err)
	python, err := exec.CommandContext(t.Context(), "python3", "--version").Output()
	require.NoError(t, err)
	return cached(t, "pip", string(python)+string(requirements), func(dir string) {
		t.Log("installing the Python packages")
		for _, args := range [][]string{
			{"python3", "-m", "venv", dir},
			{filepath.Join(dir, "bin", "pip"), "install", "--no-compile", "--requirement", file},
		} {
			output, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
			require.NoError(t, err, "%s:\n%s", args, output)
		}
	})
}
