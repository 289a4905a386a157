package help

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// page collects lines of at most width columns. It never splits a word, so only a word that is too long exceeds the width.
type page struct {
	strings.Builder
	width int
}

func (p *page) heading(title string) { p.WriteString("\n" + title + ":\n") }

// wrap writes text after prefix, and indents the following lines.
func (p *page) wrap(prefix string, indent int, text string) {
	p.fill(prefix, indent, strings.Fields(text), "")
}

// fill writes words after prefix. It ends each line but the last with continuation.
func (p *page) fill(prefix string, indent int, words []string, continuation string) {
	line := prefix
	for i, word := range words {
		needed := utf8.RuneCountInString(line + " " + word)
		if i < len(words)-1 {
			needed += len(continuation)
		}
		switch {
		case i == 0:
			line += word
		case needed <= p.width:
			line += " " + word
		default:
			p.WriteString(line + continuation + "\n")
			line = strings.Repeat(" ", indent) + word
		}
	}
	p.WriteString(line + "\n")
}

var (
	// shellWord matches what stays on one line of a command: a word with its quotes, a flag with its value, or a comment.
	shellWord = regexp.MustCompile(`#.*|(?:--[a-z0-9-]+ )?(?:'[^']*'|"[^"]*"|[^\s#-])(?:'[^']*'|"[^"]*"|\S)*|\S+`)
	// label matches the part of an indented line before its text: the first columns of a table, or the number of a step.
	label = regexp.MustCompile(`^ +(?:\S.*  +|\d+\. |- )?`)
	// lastCommand matches a sentence that ends with a command, and therefore without a period.
	lastCommand = regexp.MustCompile(`: cmq [^.,;]*$`)
	newSentence = regexp.MustCompile(`^[A-Z][a-z ]`)
)

// command writes a command line so that it can be pasted into a shell.
func (p *page) command(indent, line string) {
	p.fill(indent, len(indent)+2, shellWord.FindAllString(line, -1), ` \`)
}

// description wraps the paragraphs of text. An indented line is a command, a row of a table, or a step.
func (p *page) description(text string) {
	lines := strings.Split(strings.ReplaceAll(strings.TrimSpace(text), "\t", "  "), "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		if command := strings.TrimLeft(line, " "); command != line && strings.HasPrefix(command, "cmq ") {
			p.command("  ", command)
			continue
		}
		prefix := label.FindString(line)
		for i+1 < len(lines) && continues(lines[i], lines[i+1], prefix) {
			i++
			line += " " + lines[i]
		}
		p.wrap(prefix, utf8.RuneCountInString(prefix), line[len(prefix):])
	}
}

// continues reports whether next belongs to the same paragraph, row or step as line. prefix is the label of that row or step.
func continues(line, next, prefix string) bool {
	indent := len(next) - len(strings.TrimLeft(next, " "))
	switch {
	case line == "" || next == "" || indent != len(prefix):
		return false
	case prefix != "":
		return strings.TrimSpace(prefix) != ""
	}
	return !lastCommand.MatchString(line) || !newSentence.MatchString(next)
}
