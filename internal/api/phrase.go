package api

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/base/codec"
)

// Phrase is an English text together with the format and the arguments that it was made of. The console translates it
// by its format, as gettext does, and programs read its arguments. A Phrase is never modified.
type Phrase struct {
	Text   string
	Format string   // empty: Text is a value, such as a name, or came without PartsFields
	Args   []Phrase // one for each verb of Format
}

// DurationFormat is the Format of an argument whose Text is a time.Duration.
const DurationFormat = "duration"

// Phrasef is fmt.Sprintf for a Phrase. An argument that is a Phrase or an error keeps its own format and arguments.
func Phrasef(format string, args ...any) Phrase {
	if len(args) == 0 {
		return Fixed(format)
	}
	return newPhrase(fmt.Sprintf(format, args...), format, args)
}

// Errorf is fmt.Errorf for an error that keeps its Phrase.
func Errorf(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	return &wordedError{err, newPhrase(err.Error(), format, args)}
}

type wordedError struct {
	error
	Phrase
}

func (e *wordedError) Unwrap() error { return e.error }

// Worded is an error that has a Phrase.
type Worded interface {
	error
	Wording() Phrase
}

// Fixed returns a Phrase without arguments.
func Fixed(text string) Phrase { return Phrase{Text: text, Format: text} }

func (p Phrase) String() string { return p.Text }

// Wording returns p. It makes an error that embeds a Phrase a Worded.
func (p Phrase) Wording() Phrase { return p }

// Then returns p, followed by a colon and the details.
func (p Phrase) Then(details Phrase) Phrase {
	return Phrase{p.Text + ": " + details.Text, "%s: %s", []Phrase{p, details}}
}

// JoinPhrases is strings.Join for phrases.
func JoinPhrases(list []Phrase, separator string) Phrase {
	texts, verbs := make([]string, len(list)), make([]string, len(list))
	for i, p := range list {
		texts[i], verbs[i] = p.Text, "%s"
	}
	return Phrase{strings.Join(texts, separator), strings.Join(verbs, separator), list}
}

// AppendValues appends the names and numbers in p, in the order of its text.
func (p Phrase) AppendValues(values []string) []string {
	for _, arg := range p.Args {
		if arg.Format == "" || arg.Format == DurationFormat {
			values = append(values, arg.Text)
		}
		values = arg.AppendValues(values)
	}
	return values
}

// PhraseOf returns the message of an error, without the number that an *Error puts before it.
func PhraseOf(err error) Phrase {
	if worded, ok := err.(Worded); ok {
		return worded.Wording()
	}
	if cause := errors.Unwrap(err); cause != nil {
		if context, ok := strings.CutSuffix(err.Error(), ": "+cause.Error()); ok { // the usual way of wrapping
			return Fixed(context).Then(PhraseOf(cause))
		}
	}
	return Fixed(err.Error())
}

func newPhrase(text, format string, args []any) Phrase {
	list, next := make([]Phrase, 0, len(args)), 0
	for _, verb, rest := CutVerb(format); verb != ""; _, verb, rest = CutVerb(rest) {
		if flags, index, explicit := strings.Cut(verb, "["); explicit { // as in %[1]s
			next, verb = int(index[0]-'1'), flags+verb[len(verb)-1:]
		}
		if next < len(args) {
			list = append(list, phraseArg(verb, args[next]))
		}
		next++
	}
	if len(list) == 1 && (format == "%s" || format == "%v") { // the argument is the whole message
		return Phrase{text, cmp.Or(list[0].Format, text), list[0].Args}
	}
	return Phrase{text, format, list}
}

func phraseArg(verb string, arg any) Phrase {
	switch arg := arg.(type) {
	case Phrase:
		return arg
	case error:
		return PhraseOf(arg)
	case time.Duration:
		return Phrase{Text: fmt.Sprintf(verb, arg), Format: DurationFormat}
	case int64:
		if verb == "%d" {
			return Phrase{Text: strconv.FormatInt(arg, 10)}
		}
	case string:
		if verb == "%s" {
			return Phrase{Text: arg}
		}
	}
	return Phrase{Text: fmt.Sprintf(verb, arg)}
}

// CutVerb cuts a format around its first verb, such as %d or %.1f. If there is none, it returns format, "", "".
func CutVerb(format string) (before, verb, after string) {
	for i := 0; i < len(format); i++ {
		if format[i] != '%' {
			continue
		}
		end := len(format) - len(strings.TrimLeft(format[i+1:], "+-#.[]0123456789"))
		if end < len(format) && format[end] >= 'A' && format[end] <= 'z' {
			return format[:i], format[i : end+1], format[end+1:]
		}
		i = end
	}
	return format, "", ""
}

// maxPhraseDepth bounds the recursion of the decoder. A phrase that is nested more deeply is sent as its text.
const maxPhraseDepth = 8

// PartsFields encodes or decodes all but the Text, which the caller encodes:
//
//	fixed bool | unless fixed: format | n × (text, parts)
func (p *Phrase) PartsFields(f *codec.Form) { p.partsFields(f, maxPhraseDepth) }

func (p *Phrase) partsFields(f *codec.Form, depth int) {
	if depth == 0 {
		return
	}
	fixed := p.Format == p.Text
	f.Bool(&fixed)
	if fixed {
		if !f.Writes {
			p.Format = p.Text
		}
		return
	}
	f.Text(&p.Format)
	for i := range codec.List(f, &p.Args, 1) {
		f.Text(&p.Args[i].Text)
		p.Args[i].partsFields(f, depth-1)
	}
}
