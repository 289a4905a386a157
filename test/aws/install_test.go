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

// The conda-forge packages of each client. The clients have separate environments, so that a test installs only the client that it runs.
var (
	pythonPackages   = []string{"python=3.12", "boto3=1.43", "celery=5.6", "pycurl", "pytest"}
	awsCLIPackages   = []string{"awscli=2.36"}
	nodePackages     = []string{"nodejs=24"} // sqs-consumer needs a newer Node.js than Debian has
	motoPackages     = []string{"moto=5.1", "flask", "flask-cors"}
	openTofuPackages = []string{"opentofu=1.11", "terraform-provider-aws=6.46"}

	kubernetesPackages = []string{"kubernetes-server=1.34", "etcd"}
)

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
func installConda(t *testing.T, packages []string) string {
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
			"org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"}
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
	file := filepath.Join(testdata, project, "requirements.txt")
	requirements, err := os.ReadFile(file)
	require.NoError(t, err)
	return cached(t, "pip", string(requirements), func(dir string) {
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
