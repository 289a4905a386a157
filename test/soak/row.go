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
	// minutes is the planned time on two cores with the default sizes. Every row of the release check and of the search
	// has one. It is no time limit.
	minutes int
	// waits marks a row that spends much of its time waiting. The release check runs the following rows beside it.
	waits bool
	// takes describes the duration of a row without planned minutes. It is empty if nobody has recorded one.
	takes string
	// limit is the time limit of each command, or 0 for none. With planned minutes, it is hangLimit by default.
	// The variable TIME_LIMIT overrides it.
	limit time.Duration
	// defaults are environment variables, as NAME=value. The caller's environment overrides them. A value may refer to an earlier one as $NAME.
	// $RANDOM is a new number in each run.
	defaults []string
	// once marks a search that does the same in each run, so that make search does not repeat it.
	once  bool
	steps []step
}

// hangLimit ends a command that hangs. It is far above the planned minutes, because a slow machine must fail no test.
func hangLimit(minutes int) time.Duration { return time.Duration(30+3*minutes) * time.Minute }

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

// plannedMinutes returns the planned time until the last of the rows has ended.
func plannedMinutes(rows []soakTest) (end int) {
	start := 0
	for _, p := range rows {
		end = max(end, start+p.minutes)
		if !p.waits {
			start += p.minutes
		}
	}
	return end
}

// checkNames returns an error unless each name is that of a row.
func checkNames(rows []soakTest, names []string) error {
	var known []string
	for _, p := range rows {
		known = append(known, p.name)
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("there is no row %q; the rows are %s", name, strings.Join(known, ", "))
		}
	}
	return nil
}

// soakTests returns the rows of all lists.
func soakTests() []soakTest { return slices.Concat(releaseRows(), searches, tools, benchmarks) }

// duration says how long the soak test takes.
func (p soakTest) duration() string {
	if p.minutes > 0 {
		return fmt.Sprintf("about %d min", p.minutes)
	}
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
