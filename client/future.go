package client

import "context"

// Future is the pending result of a message that SendAsync has accepted.
type Future struct {
	b *batch
	i int
}

// Done returns a channel that is closed when the result is available.
func (f Future) Done() <-chan struct{} { return f.b.done }

// Wait returns the message's id, or an error: one of those of Queue.Send, or a *DeliveryError. OutcomeOf says whether
// the message is stored. If ctx ends first, the message may still be stored, and Wait may be called again.
func (f Future) Wait(ctx context.Context) (string, error) {
	if !isClosed(f.b.done) || f.b.messages[f.i].err != nil {
		f.addReader()
	}
	if isClosed(f.b.done) {
		return f.result()
	}
	select {
	case <-f.b.done:
		return f.result()
	case <-ctx.Done():
		if !f.maybeRemoveReader() { // a result takes precedence over the end of ctx
			return f.result()
		}
		return "", &DeliveryError{Outcome: Unknown, Err: ctx.Err(), advice: abandonedAdvice}
	}
}

// Duplicate reports whether the result is available, and the message was not stored because it was a duplicate; see
// SendResult.
func (f Future) Duplicate() bool { return isClosed(f.b.done) && f.b.messages[f.i].duplicate }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (f Future) result() (string, error) {
	m := &f.b.messages[f.i]
	return m.id, m.err
}
