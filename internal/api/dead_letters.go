package api

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// MaxSelectedIDs is the maximum length of Peek.IDs. A job stores the list in the replicated state.
const MaxSelectedIDs = 200

// HandlerErrorPrefix precedes a handler's last error in a dead letter that has run out of receives or time. It tells that
// error from the reason of a consumer that gives a message up, which may be the same text. A script that deletes dead
// letters by that reason must not select more.
const HandlerErrorPrefix = "handler failed: "

// DeadLetterFilter selects dead letters. A message must match all fields that are set. The zero value matches every dead letter.
type DeadLetterFilter struct {
	Source QueueID `json:"source,omitempty"` // the id of a queue or of a subscription
	Cause  Cause   `json:"cause,omitempty"`
	Error  *string `json:"error,omitempty"` // the consumer's error text, or its ErrorPattern
}

// Matches reports whether a message passes the filter. A nil filter matches all messages, also those that are not dead letters.
func (f *DeadLetterFilter) Matches(m *Message) bool {
	if f == nil {
		return true
	}
	s := m.Source
	if s == nil || f.Source != 0 && f.Source != s.Queue || f.Cause != "" && f.Cause != s.Cause {
		return false
	}
	if f.Error != nil && *f.Error == "" && s.Cause != CauseConsumer && strings.HasPrefix(s.Why, HandlerErrorPrefix) {
		// The empty error selects the messages that no consumer has given a reason for. A handler's last error is kept
		// only in memory, so it is chance whether such a message has one.
		return true
	}
	return f.Error == nil || *f.Error == s.Why || *f.Error == ErrorPattern(s.Why)
}

// OfDeadLetter reports whether a dead letter can have this cause.
func (c Cause) OfDeadLetter() bool { return c == CauseReceives || c == CauseAge || c == CauseConsumer }

// ParseSourceID reads the id of a queue or of a subscription. Both kinds of ids come from one sequence of numbers.
func ParseSourceID(text string) (QueueID, bool) {
	_, digits, _ := strings.Cut(text, "-")
	n, err := strconv.ParseUint(digits, 36, 57)
	return QueueID(n), err == nil && n != 0 && (text == QueueID(n).String() || text == SubscriptionID(n).String())
}

// maxPatternBytes is the length after which ErrorPattern omits further words.
const maxPatternBytes = 160

// ErrorPattern returns the form that similar error texts share: the first line, with an asterisk in place of each run of ASCII
// letters, digits and hyphens that contains a digit. So texts that differ only in numbers and ids have the same pattern.
func ErrorPattern(text string) string {
	text, _, _ = strings.Cut(strings.TrimSpace(text), "\n")
	inWord := func(r rune) bool {
		return r == '-' || r <= unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r))
	}
	var pattern strings.Builder
	next := 0 // the end of the last word
	for i, r := range text {
		switch {
		case i < next:
		case pattern.Len() >= maxPatternBytes:
			return strings.TrimSpace(pattern.String()) + "…"
		case inWord(r):
			word := text[i:]
			if end := strings.IndexFunc(word, func(r rune) bool { return !inWord(r) }); end >= 0 {
				word = word[:end]
			}
			next = i + len(word)
			if strings.ContainsAny(word, "0123456789") {
				word = "*"
			}
			pattern.WriteString(word)
		case unicode.IsGraphic(r):
			pattern.WriteRune(r)
		default:
			pattern.WriteByte(' ')
		}
	}
	return strings.TrimSpace(pattern.String())
}

// groupedError returns the error under which a dead letter is grouped. An endpoint's HTTP status is kept, because it is all that its
// error says.
func groupedError(text string) string {
	if code, found := strings.CutPrefix(text, "status "); found && len(code) == 3 && strings.Trim(code, "0123456789") == "" {
		return text
	}
	return ErrorPattern(text)
}

// DeadLetterKey is what the dead letters of one DeadLetterGroup have in common.
type DeadLetterKey struct {
	Source QueueID `json:"source"`
	Cause  Cause   `json:"cause,omitempty"`
	Error  string  `json:"error,omitempty"` // see groupedError
}

// DeadLetterGroup counts similar dead letters.
type DeadLetterGroup struct {
	DeadLetterKey
	Count int64 `json:"count"`
	// First and Last are when the oldest and the newest message were dead-lettered, in Unix milliseconds.
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// MaxDeadLetterGroups is the number of groups above which a DeadLetterSummary stops distinguishing error texts.
const MaxDeadLetterGroups = 200

// DeadLetterSummary groups dead letters by source, cause and error. The zero value is empty.
type DeadLetterSummary struct {
	Groups []DeadLetterGroup `json:"groups,omitempty"`
	// ErrorsOmitted is set if there were too many different errors. Each group then has all dead letters with its source and cause.
	ErrorsOmitted bool `json:"errorsOmitted,omitempty"`

	index map[DeadLetterKey]int // into Groups
}

// AddMessage counts a dead letter.
func (s *DeadLetterSummary) AddMessage(m *Message) {
	key, at := DeadLetterKey{Source: m.Source.Queue, Cause: m.Source.Cause}, m.Enqueued.UnixMilli()
	if !s.ErrorsOmitted {
		key.Error = groupedError(m.Source.Why)
	}
	s.add(DeadLetterGroup{key, 1, at, at})
}

// Add adds the summary of other messages.
func (s *DeadLetterSummary) Add(other *DeadLetterSummary) {
	if other.ErrorsOmitted {
		s.omitErrors()
	}
	for _, g := range other.Groups {
		s.add(g)
	}
}

func (s *DeadLetterSummary) add(g DeadLetterGroup) {
	if s.ErrorsOmitted {
		g.Error = ""
	}
	if s.index == nil {
		s.index = make(map[DeadLetterKey]int)
		for i := range s.Groups {
			s.index[s.Groups[i].DeadLetterKey] = i
		}
	}
	if i, known := s.index[g.DeadLetterKey]; known {
		sum := &s.Groups[i]
		sum.Count, sum.First, sum.Last = sum.Count+g.Count, min(sum.First, g.First), max(sum.Last, g.Last)
		return
	}
	s.index[g.DeadLetterKey] = len(s.Groups)
	s.Groups = append(s.Groups, g)
	if len(s.Groups) > MaxDeadLetterGroups {
		s.omitErrors()
	}
}

func (s *DeadLetterSummary) omitErrors() {
	if s.ErrorsOmitted {
		return
	}
	groups := s.Groups
	*s = DeadLetterSummary{ErrorsOmitted: true}
	for _, g := range groups {
		s.add(g)
	}
}

// WithoutErrors returns the sorted groups that differ in their source or cause.
func (s *DeadLetterSummary) WithoutErrors() []DeadLetterGroup {
	merged := DeadLetterSummary{ErrorsOmitted: true}
	merged.Add(s)
	merged.Sort()
	return merged.Groups
}

// Sort orders the groups by size, the largest first.
func (s *DeadLetterSummary) Sort() {
	slices.SortStableFunc(s.Groups, func(a, b DeadLetterGroup) int { return cmp.Compare(b.Count, a.Count) })
	s.index = nil
}

// Total returns the number of messages in all groups.
func (s *DeadLetterSummary) Total() (n int64) {
	for i := range s.Groups {
		n += s.Groups[i].Count
	}
	return n
}
