package help

import (
	_ "embed"
	"strings"

	"github.com/spf13/cobra"
)

// examples has command lines. Each is an example of the command that it runs.
//
//go:embed examples.txt
var examples string

// borrowedExamples is the number of subcommands whose first example a group of commands shows.
const borrowedExamples = 3

// Examples returns the command lines of examples.txt that run cmd, and then those in its field Example.
func Examples(cmd *cobra.Command) (lines []string) {
	for line := range strings.Lines(examples) {
		if !strings.HasPrefix(line, cmd.CommandPath()) {
			continue
		}
		if found, _, _ := cmd.Root().Find(strings.Fields(line)[1:]); found == cmd {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	for line := range strings.Lines(cmd.Example) {
		lines = append(lines, strings.TrimSpace(line))
	}
	if lines != nil {
		return lines
	}
	for _, section := range Commands(cmd) {
		for _, sub := range section.Items {
			if own := Examples(sub); own != nil && len(lines) < borrowedExamples {
				lines = append(lines, own[0])
			}
		}
	}
	return lines
}
