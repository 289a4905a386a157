package surface

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

const (
	updateCommand = "go test -tags integration ./test/surface ./internal/cli -p 1 -run Surface -update"
	preamble      = "What programs may rely on: see docs/compatibility.md. " +
		"The package comment of test/surface says how to change this list.\n\n"
)

// Check compares the lines that are true now with the file, and reports every difference. With update, it rewrites
// the file instead.
func Check(file string, now []string, update bool) error {
	if update {
		sorted := slices.Compact(slices.Sorted(slices.Values(now)))
		return os.WriteFile(file, []byte(preamble+strings.Join(sorted, "\n")+"\n"), 0o644)
	}
	listed, err := Lines(file)
	if err != nil {
		return err
	}
	var problems []error
	if missing := without(now, listed); len(missing) > 0 {
		problems = append(problems, fmt.Errorf("%s lacks these lines:\n\n\t%s\n\nAdd them with: %s",
			file, strings.Join(missing, "\n\t"), updateCommand))
	}
	if stale := without(listed, now); len(stale) > 0 {
		problems = append(problems, fmt.Errorf("these lines of %s are no longer true:\n\n\t%s\n\n"+
			"Break a program that follows the last release's manual only where users gain, and give the upgrade step "+
			"in CHANGELOG.md. Then remove the lines with: %s", file, strings.Join(stale, "\n\t"), updateCommand))
	}
	return errors.Join(problems...)
}

// Lines returns the lines of a list.
func Lines(file string) ([]string, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return parseList(string(data)), nil
}

// parseList returns the lines that follow the first paragraph, without empty ones.
func parseList(text string) []string {
	_, lines, _ := strings.Cut(text, "\n\n")
	return strings.FieldsFunc(lines, func(r rune) bool { return r == '\n' })
}

// without returns the lines that are not among others, sorted and without duplicates.
func without(lines, others []string) []string {
	excluded := map[string]bool{}
	for _, line := range others {
		excluded[line] = true
	}
	rest := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return excluded[line] })
	slices.Sort(rest)
	return slices.Compact(rest)
}
