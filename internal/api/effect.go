package api

import "context"

// Effect says whether a failed request has changed anything. Its values are part of the protocol between nodes.
type Effect uint8

// The effects of a failed request.
const (
	EffectUnknown Effect = iota // it may have been carried out, in whole or in part
	EffectNone                  // it has changed nothing
	EffectPartial               // a part of it was carried out
)

// String returns "none", "partial" or "unknown".
func (e Effect) String() string {
	switch e {
	case EffectNone:
		return "none"
	case EffectPartial:
		return "partial"
	}
	return "unknown"
}

// EffectReporter is an error that states its effect. That overrides the errors which it wraps.
type EffectReporter interface {
	error
	RequestEffect() Effect
}

// RequestEffect implements EffectReporter.
func (e *Error) RequestEffect() Effect { return e.Effect }

// EffectOf returns the effect of a request that has failed with err. It is unknown unless the error states it.
func EffectOf(err error) Effect {
	effect, _ := StatedEffect(err)
	return effect
}

// StatedEffect finds the effect in the tree of err. If several errors state different effects, it is unknown.
func StatedEffect(err error) (effect Effect, stated bool) {
	switch err := err.(type) {
	case EffectReporter:
		return err.RequestEffect(), true
	case interface{ Unwrap() error }:
		return StatedEffect(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, part := range err.Unwrap() {
			switch next, ok := StatedEffect(part); {
			case ok && stated && next != effect:
				return EffectUnknown, true
			case ok:
				effect, stated = next, true
			}
		}
		return effect, stated
	}
	return EffectUnknown, endsContext(err)
}

func endsContext(err error) bool { return err == context.Canceled || err == context.DeadlineExceeded }

// EffectOfNumbers returns the effect of an entry of the catalogue. It also classifies the errors of nodes that send no
// effect. Such a node refuses a single call only if the call has changed nothing.
func EffectOfNumbers(code, module int) Effect {
	switch code {
	case 6000: // the server has failed
		if module < 11300 || module > 11360 { // except from ErrMoved to ErrSiteDown, which send the request elsewhere
			return EffectUnknown
		}
	case 6010: // some entries of a batch have failed
		return EffectPartial
	case 6040:
		switch module {
		case 10750: // ErrConfirm also reports a failure of the server
			return EffectUnknown
		case 10760: // ErrConfirmPart
			return EffectPartial
		}
	}
	return EffectNone
}
