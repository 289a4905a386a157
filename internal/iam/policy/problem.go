package policy

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
)

// Problem is one error in a document.
type Problem struct {
	Code     string     // as the published service names it
	Position api.Phrase // "line 5, column 12"
	Part     string     // such as "statement 2"; "" if the error is not within a statement
	Text     api.Phrase
}

// Codes of problems.
const (
	badDocument  = "PolicyDocumentError"
	tooLong      = "PolicyDocumentLengthOverLimit"
	badVersion   = "VersionError"
	badStatement = "StatementError"
	badEffect    = "EffectError"
	badService   = "ActionServiceNotExist"
	badAction    = "ActionNotExist"
	badResource  = "ResourceError"
	badSegments  = "ResourceQcsError"
	badAccount   = "ResourceUinError"
	badCondition = "ConditionContentError"
	badOperator  = "ConditionTypeError"
)

func (p *Problem) phrase() api.Phrase {
	if p.Part != "" {
		return api.Phrasef("%s (%s): %s", p.Position, p.Part, p.Text)
	}
	return p.Position.Then(p.Text)
}

// maxProblems is the number of problems that are listed. The author sees the rest after fixing these.
const maxProblems = 10

// Refusal is the error for an invalid document.
type Refusal struct {
	Problems []Problem
	More     int // the number of further problems that are not listed
}

func (r *Refusal) Error() string { return r.Wording().Text }

// Wording implements api.Worded.
func (r *Refusal) Wording() api.Phrase {
	lines := make([]api.Phrase, 0, len(r.Problems)+1)
	for i := range r.Problems {
		lines = append(lines, r.Problems[i].phrase())
	}
	if r.More > 0 {
		lines = append(lines, api.Phrasef("and %d more", r.More))
	}
	return api.JoinPhrases(lines, "\n")
}

func (r *Refusal) add(p Problem) {
	if len(r.Problems) == maxProblems {
		r.More++
		return
	}
	r.Problems = append(r.Problems, p)
}

// positionOf formats a byte offset as line and column. Both count from 1, and columns count characters.
func positionOf(text []byte, at int) api.Phrase {
	before := text[:min(at, len(text))]
	line := bytes.LastIndexByte(before, '\n') + 1
	return api.Phrasef("line %d, column %d", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(before[line:])+1)
}

// quote quotes a text from the document for a message, and truncates it if it is long.
func quote(text string) string {
	const maxLength = 100
	text = api.Shorten(text, maxLength)
	return fmt.Sprintf("%q", text)
}
