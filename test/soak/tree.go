package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// sourceFiles lists the files that git tracks, and the new files that it does not ignore.
func sourceFiles() ([]string, error) {
	git := exec.Command("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	git.Stderr = os.Stderr
	listing, err := git.Output()
	if err != nil {
		return nil, fmt.Errorf("cannot list the source files: %w; the release check needs git and a clone", err)
	}
	return strings.FieldsFunc(string(listing), func(r rune) bool { return r == 0 }), nil
}

// tree returns a checksum of the names, contents and executable bits of the source files. Committing does not change it.
func (c releaseCheck) tree() (string, error) {
	names, err := c.files()
	if err != nil {
		return "", err
	}
	if len(names) == 0 {
		return "", errors.New("git lists no source files here; the release check needs a clone")
	}
	slices.Sort(names)
	sum := sha256.New()
	for _, name := range names {
		info, err := os.Stat(name)
		if errors.Is(err, os.ErrNotExist) { // git lists a deleted file until the deletion is staged
			continue
		}
		if err != nil {
			return "", err
		}
		content, err := os.ReadFile(name)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(sum, "%q %o %x\n", name, info.Mode()&0o100, sha256.Sum256(content))
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil)), nil
}
