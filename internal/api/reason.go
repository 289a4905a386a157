package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/base/codec"
)

// Error is one entry of the API's error catalogue (docs/reference/cmq/errors.md). The texts are those of the published
// CMQ service, including its typing errors, because client programs compare them.
//
// An entry whose text has arguments is created by a function, for example ErrParameterType("limit"). Entries are
// shared, so copy one before changing it.
type Error struct {
	Code       int           // the JSON field "code"
	Module     int           // the number in parentheses at the start of "message"; over TCP this is the result
	Reason     string        // tells entries with the same numbers apart; empty if it came without ReasonFields
	Phrase                   // the text, without the number, and its arguments
	RetryAfter time.Duration // how long the client should wait before it retries; 0: not known
	Effect     Effect
}

func entry(code, module int, reason, format string, args ...any) *Error {
	effect := EffectOfNumbers(code, module)
	return &Error{Code: code, Module: module, Reason: reason, Phrase: Phrasef(format, args...), Effect: effect}
}

// Error is the JSON field "message": "(module)text".
func (e *Error) Error() string { return fmt.Sprintf("(%d)%s", e.Module, e.Text) }

// Is reports whether target has the same numbers, whatever its reason is.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code && t.Module == e.Module
}

// Equal reports whether e, which may be nil, has the numbers and the reason of form.
func (e *Error) Equal(form *Error) bool {
	if e == nil || !e.Is(form) {
		return false
	}
	if e.Reason == "" { // only the text tells
		details, same := strings.CutPrefix(e.Text, strings.TrimSuffix(form.Text, ": "))
		return same && (details == "" || strings.HasPrefix(details, ": "))
	}
	return e.Reason == form.Reason
}

// ShowsReason reports whether clients get the reason of e, which may be nil. The reply to an empty poll is the most
// frequent of all, and its number says everything.
func (e *Error) ShowsReason() bool { return e != nil && e.Reason != "" && !e.Is(ErrNoMessage) }

// Because returns e with details after its text. The reason stays the same.
func (e *Error) Because(format string, args ...any) *Error {
	return e.Variant(e.Reason, e.Then(Phrasef(format, args...)))
}

// Variant returns an error that has the numbers of e, so that clients treat it alike, but its own reason and text.
func (e *Error) Variant(reason string, text Phrase) *Error {
	variant := *e
	variant.Reason, variant.Phrase = reason, text
	return &variant
}

// ReasonFields encodes or decodes what follows the numbers and the text of an error:
//
//	reason | see Phrase.PartsFields | retry time in ns | effect
func (e *Error) ReasonFields(f *codec.Form) {
	f.Text(&e.Reason)
	e.PartsFields(f)
	codec.Int(f, &e.RetryAfter)
	codec.Uint(f, &e.Effect)
}
