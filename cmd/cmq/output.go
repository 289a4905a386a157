package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/jedib0t/go-pretty/v6/table"
	"golang.org/x/term"
)

// writesCSV is the annotation of commands that take -o csv.
const writesCSV = "csv"

// show prints v as JSON, or else as table with this header and these rows.
func (a *app) show(v any, header []string, rows [][]string) error {
	if a.output == "json" {
		enc := json.NewEncoder(a.stdout)
		enc.SetEscapeHTML(false)
		enc.SetIndent("", "  ")
		return enc.Encode(v)
	}
	return a.table(header, rows)
}

func (a *app) table(header []string, rows [][]string) error {
	t := table.NewWriter()
	style := table.StyleDefault
	style.Options = table.OptionsNoBordersAndSeparators
	style.Box.PaddingLeft, style.Box.PaddingRight = "", "  "
	t.SetStyle(style)
	if header != nil {
		t.AppendHeader(row(header))
	}
	for _, r := range rows {
		t.AppendRow(row(r))
	}
	lines := strings.Split(t.Render(), "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	_, err := fmt.Fprintln(a.stdout, strings.Join(lines, "\n"))
	return err
}

func row(cells []string) table.Row {
	r := make(table.Row, len(cells))
	for i, c := range cells {
		r[i] = c
	}
	return r
}

// oneLine makes text fit into a table: control characters escaped, at most n characters.
func oneLine(s string, n int) string {
	var out []byte
	for ; s != "" && n > 0; n-- {
		size := 1
		if s[0] == '\n' {
			out = append(out, `\n`...)
		} else {
			out, size = appendVisible(out, s)
		}
		s = s[size:]
	}
	if s != "" {
		out = append(out, "…"...)
	}
	return string(out)
}

// appendVisible appends the first character of s, which has size bytes, in a form that a terminal shows and does not obey: escaped
// are control characters, marks that change the direction of what follows, and bytes that are no character.
func appendVisible(to []byte, s string) (out []byte, size int) {
	r, size := utf8.DecodeRuneInString(s)
	switch {
	case r == utf8.RuneError && size == 1, r < ' ', r == 0x7f:
		return fmt.Appendf(to, `\x%02x`, s[0]), 1
	case unicode.IsControl(r), unicode.Is(unicode.Bidi_Control, r):
		return fmt.Appendf(to, `\u%04x`, r), size
	}
	return append(to, s[:size]...), size
}

// terminal is where people read. Bodies and names come from others, who may have put in what moves the cursor or turns text
// around. Files and pipes get every byte as it is.
type terminal struct{ *os.File }

// Write shows p.
func (t terminal) Write(p []byte) (int, error) {
	out := make([]byte, 0, len(p))
	for rest := string(p); rest != ""; {
		size := 1
		if rest[0] == '\n' || rest[0] == '\t' {
			out = append(out, rest[0])
		} else {
			out, size = appendVisible(out, rest)
		}
		rest = rest[size:]
	}
	if _, err := t.File.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// output is f as commands write to it.
func output(f *os.File) io.Writer {
	if term.IsTerminal(int(f.Fd())) {
		return terminal{f}
	}
	return f
}

// isTerminal reports whether w shows on a terminal.
func isTerminal(w io.Writer) bool {
	_, ok := w.(terminal)
	return ok
}
