// Freeze does the mechanical steps of a release: make freeze COMMIT=fc95be74.
//
// The commit becomes the release that cmd/cmq/VERSION names. Freeze moves the unreleased formats and changes under that
// version, stores the release's data directories for the tests, and opens the next feature level and version.
// It changes only the working tree. CONTRIBUTING.md has the steps before and after it.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	binary := flag.String("binary", "", "a cmq that is already built from the commit; it writes the data directories")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: make freeze COMMIT=commit [BINARY=file]")
		os.Exit(2)
	}
	if err := freeze(flag.Arg(0), *binary); err != nil {
		fmt.Fprintln(os.Stderr, "freeze:", err)
		os.Exit(1)
	}
}

func freeze(commit, binary string) error {
	r, err := readRelease(".", commit)
	if err != nil {
		return err
	}
	if err := r.checkTree(); err != nil {
		return err
	}
	changed, err := r.editedFiles()
	if err != nil {
		return err
	}
	steps := []func() error{
		func() error { return r.write(changed) },
		r.addExamplesOfNextLevel,
		func() error { return r.writeGoldenData(binary) },
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return fmt.Errorf("%w\nThe release is incomplete. Discard the changes with git stash -u before you repeat the command", err)
		}
	}
	fmt.Printf("Release %s is frozen, and feature level %d is open. Review the changes, and commit them.\n", r.version(), r.level+1)
	return nil
}
