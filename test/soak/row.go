package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// group is a section of the table.
type group struct {
	title     string
	soakTests []soakTest
}

// soakTest is a row of the table.
type soakTest struct {
	name  string
	shows string
	needs needs
	// takes is the duration that was seen on two cores with the default sizes. It is empty if nobody has recorded one.
	takes string
	// limit is the time limit of each command, or 0 for none. The variable TIME_LIMIT overrides it.
	limit time.Duration
	// defaults are environment variables, as NAME=value. The caller's environment overrides them. A value may refer to an earlier one as $NAME.
	defaults []string
	steps    []step
}

// step is a part of a soak test. It returns nil only if it ran and passed.
type step interface {
	run(ctx context.Context, r *runner) error
}

// releaseRows returns the rows of the release check.
func releaseRows() (all []soakTest) {
	for _, g := range releaseTable {
		all = append(all, g.soakTests...)
	}
	return all
}

// soakTests returns the rows of all lists.
func soakTests() []soakTest { return slices.Concat(releaseRows(), tools, benchmarks) }

// duration says how long the soak test takes.
func (p soakTest) duration() string {
	if p.takes != "" {
		return p.takes
	}
	return fmt.Sprintf("at most %.0f min", p.limit.Minutes())
}

// variables returns the defaults that a caller is meant to override: all except those whose value refers to another variable.
func (p soakTest) variables() (list []string) {
	for _, d := range p.defaults {
		if !strings.Contains(d, "$") {
			list = append(list, d)
		}
	}
	return list
}

// printGroups prints rows for a terminal.
func printGroups(out io.Writer, groups ...group) {
	for _, g := range groups {
		fmt.Fprintf(out, "%s\n\n", g.title)
		for _, p := range g.soakTests {
			fmt.Fprintf(out, "  %-19s %s\n", p.name, p.shows)
			details := "takes " + p.duration()
			if list := p.needs.list(); len(list) > 0 {
				details += "; needs " + strings.Join(list, ", ")
			}
			fmt.Fprintf(out, "  %-19s %s\n", "", details)
			for list := range slices.Chunk(p.variables(), 4) {
				fmt.Fprintf(out, "  %-19s %s\n", "", strings.Join(list, " "))
			}
		}
		fmt.Fprintln(out)
	}
	fmt.Fprintln(out, "Run one with: make soak NAME=<name> [VARIABLE=value ...]")
}
