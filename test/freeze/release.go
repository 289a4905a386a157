package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	versionFile  = "cmd/cmq/VERSION"
	examplesFile = "test/golden/bytes.txt"
)

// lists matches the files that record interfaces and formats. The released commit must have them as the working tree does.
func lists() []string {
	return []string{examplesFile, "test/surface/*.txt", "client/api.txt", "cmqtest/api.txt"}
}

// release is the version in development in a working tree. Release 0.N.0 has feature level N.
type release struct {
	root   string
	level  int
	commit string // as given, until checkTree replaces it with the hash
}

func versionOf(level int) string { return fmt.Sprintf("0.%d.0", level) }

func (r *release) version() string { return versionOf(r.level) }

func readRelease(root, commit string) (*release, error) {
	text, err := os.ReadFile(filepath.Join(root, versionFile))
	if err != nil {
		return nil, fmt.Errorf("%w; run the command in the root of the repository", err)
	}
	r := &release{root: root, commit: commit}
	if _, err := fmt.Sscanf(string(text), "0.%d.0", &r.level); err != nil {
		return nil, fmt.Errorf("%s has %q, but a release needs a version such as 0.6.0-dev", versionFile, text)
	}
	return r, nil
}

// checkTree refuses to freeze what the commit does not have, and to mix the release with uncommitted work.
func (r *release) checkTree() error {
	hash, err := r.output("git", "rev-parse", "--short=8", "--verify", "--end-of-options", r.commit+"^{commit}")
	if err != nil {
		return fmt.Errorf("%s is not a commit of this repository: %w", r.commit, err)
	}
	r.commit = hash
	uncommitted, err := r.output("git", "status", "--porcelain")
	if err != nil {
		return err
	}
	if uncommitted != "" {
		return fmt.Errorf("the working tree has changes; commit them first:\n%s", uncommitted)
	}
	differing, err := r.output("git", append([]string{"diff", "--name-only", r.commit, "--", versionFile}, lists()...)...)
	if err != nil {
		return err
	}
	if differing != "" {
		return fmt.Errorf("commit %s has another version or other interfaces than the working tree; "+
			"release a later commit, or start a branch at this one. These files differ:\n%s", r.commit, differing)
	}
	return nil
}

// output runs a program in the root of the tree. It returns the output even if the program fails.
func (r *release) output(program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir = r.root
	out, err := cmd.CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		return text, fmt.Errorf("%s %s: %w\n%s", program, strings.Join(args, " "), err, text)
	}
	return text, nil
}

func (r *release) goTest(args ...string) (string, error) {
	fmt.Println("go test", strings.Join(args, " "))
	return r.output("go", append([]string{"test"}, args...)...)
}

// addExamplesOfNextLevel records the formats that contain the level. Their tests fail and print the missing examples.
func (r *release) addExamplesOfNextLevel() error {
	files, err := r.output("git", "grep", "-l", "--all-match", "-e", "golden.Bytes(", "-e", "NewestLevel", "--", "*/bytes_test.go")
	if err != nil {
		return err
	}
	args := []string{"-run", "Bytes"}
	for file := range strings.FieldsSeq(files) {
		args = append(args, "./"+filepath.Dir(file))
	}
	printed, _ := r.goTest(args...) // the second run reports every failure that remains
	known, err := os.ReadFile(filepath.Join(r.root, examplesFile))
	if err != nil {
		return err
	}
	text := string(known) + "\n" + unreleased + "\n" + missingExamples(printed)
	if err := r.write(map[string]string{examplesFile: text}); err != nil {
		return err
	}
	_, err = r.goTest(args...)
	return err
}

var missingExample = regexp.MustCompile(`Add this line to test/golden/bytes.txt.*\n\s*(.*)`)

// missingExamples returns the lines that golden.Bytes asks for in the output of tests.
func missingExamples(printed string) string {
	var lines strings.Builder
	for _, found := range missingExample.FindAllStringSubmatch(printed, -1) {
		lines.WriteString(found[1] + "\n")
	}
	return lines.String()
}

func (r *release) writeGoldenData(binary string) error {
	args := []string{"-tags", "integration", "./test/golden", "-run", "TestStoredDataOpens", "-count", "1",
		"-release", r.version(), "-commit", r.commit}
	if binary != "" {
		path, err := filepath.Abs(binary)
		if err != nil {
			return err
		}
		args = append(args, "-binary", path)
	}
	_, err := r.goTest(args...)
	return err
}
