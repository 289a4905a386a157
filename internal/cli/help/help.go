// Package help lays out the help of every command: a summary, examples, the usage line, subcommands by task, the description, and flags
// by purpose. It wraps all text, so the line breaks in a command's description need not fit any width. Package cli calls it.
package help

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	DefaultWidth = 80 // for a file or a pipe

	minWidth = 50  // below it, there is no room for two columns
	maxWidth = 110 // longer lines are hard to read
)

// Text returns the help of a command for a screen with this many columns.
func Text(cmd *cobra.Command, columns int) string {
	p := &page{width: min(max(columns, minWidth), maxWidth)}
	p.wrap("", 0, strings.ToUpper(cmd.Short[:1])+cmd.Short[1:]+".")
	p.heading("Examples")
	for _, example := range Examples(cmd) {
		p.command("  ", example)
	}
	p.heading("Usage")
	if !onlyGroups(cmd) {
		p.wrap("  ", 6, cmd.UseLine())
	}
	if cmd.HasAvailableSubCommands() {
		p.wrap("  ", 6, cmd.CommandPath()+" COMMAND [flags]")
	}
	writeSections(p, Commands(cmd), func(sub *cobra.Command) (string, string) { return "  " + sub.Name(), sub.Short })
	if cmd.Long != "" {
		p.WriteByte('\n')
		p.description(cmd.Long)
	}
	writeSections(p, Flags(cmd), describeFlag)
	if cmd.HasAvailableSubCommands() {
		p.WriteByte('\n')
		p.wrap("", 0, "For the help of a command, run: "+cmd.CommandPath()+" COMMAND --help")
	}
	return p.String()
}

// onlyGroups reports whether a command has subcommands, and neither arguments nor flags for a job of its own.
func onlyGroups(cmd *cobra.Command) bool {
	hasFlags := false
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) { hasFlags = hasFlags || !matches(generalFlags, f.Name) })
	return cmd.HasAvailableSubCommands() && !hasFlags && !strings.Contains(cmd.Use, " ")
}

// describeFlag returns the two columns that pflag prints for a flag. Only pflag knows which defaults are worth showing.
func describeFlag(f *pflag.Flag) (name, text string) {
	var set pflag.FlagSet
	set.AddFlag(f)
	name, text, _ = strings.Cut(strings.TrimSpace(set.FlagUsages()), "  ")
	return "  " + strings.TrimSuffix(name, "[=true|false]"), text
}

// Section is a list of commands or flags under one heading.
type Section[T any] struct {
	Title string
	Items []T
}

// group defines a Section. names are in the order of the help, and separated by spaces. A name that ends with * is a prefix.
type group struct{ title, names string }

func matches(names, name string) bool {
	return slices.ContainsFunc(strings.Fields(names), func(pattern string) bool {
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		return name == pattern || (isPrefix && strings.HasPrefix(name, prefix))
	})
}

// arrange puts each item into the first group that names it, and returns the sections that are not empty and the remaining items.
func arrange[T any](items []T, name func(T) string, groups ...group) (sections []Section[T], rest []T) {
	for _, g := range groups {
		section := Section[T]{Title: g.title}
		for pattern := range strings.FieldsSeq(g.names) {
			var others []T
			for _, item := range items {
				if matches(pattern, name(item)) {
					section.Items = append(section.Items, item)
				} else {
					others = append(others, item)
				}
			}
			items = others
		}
		if section.Items != nil {
			sections = append(sections, section)
		}
	}
	return sections, items
}

// writeSections writes sections in two columns. A name that would make the first column too wide gets its own line.
func writeSections[T any](p *page, sections []Section[T], describe func(T) (name, text string)) {
	const gap = 2
	column := 8
	for _, section := range sections {
		for _, item := range section.Items {
			if name, _ := describe(item); len(name)+gap <= p.width/3 {
				column = max(column, len(name)+gap)
			}
		}
	}
	for _, section := range sections {
		p.heading(section.Title)
		for _, item := range section.Items {
			name, text := describe(item)
			if len(name)+gap > column {
				p.WriteString(name + "\n")
				name = ""
			}
			p.wrap(name+strings.Repeat(" ", column-len(name)), column, text)
		}
	}
}
