package api

import "context"

// Pending is a request in progress, whose result is passed to a callback given at the start. The callback is called exactly once, on
// any goroutine, and possibly before the starting function returns. It must not block.
type Pending interface {
	// Cancel signals that the caller no longer wants the result. If the callback has not run yet, it runs soon, with
	// context.Canceled or with a result that was already on its way, which may include messages. The request may have taken effect,
	// but messages that it locks after Cancel are released. Cancel may be called at any time and more than once.
	Cancel()
}

// Answered is a Pending whose callback has run before the starting function returned.
type Answered struct{}

// Cancel does nothing.
func (Answered) Cancel() {}

// Await starts a request and waits for its result. If ctx ends first, Await cancels the request, and still returns a successful
// result if one arrives.
func Await[T any](ctx context.Context, start func(done func(T, error)) Pending) (none T, _ error) {
	if err := ctx.Err(); err != nil {
		return none, err
	}
	type answer struct {
		reply T
		err   error
	}
	answers := make(chan answer, 1)
	pending := start(func(reply T, err error) { answers <- answer{reply, err} })
	select {
	case a := <-answers:
		return a.reply, a.err
	case <-ctx.Done():
	}
	pending.Cancel()
	a := <-answers
	if a.err != nil {
		return none, ctx.Err()
	}
	return a.reply, nil
}

// Background runs do in a goroutine and passes its result to done. It is for operations that consist of several requests.
func Background[T any](do func(context.Context) (T, error), done func(T, error)) Pending {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		done(do(ctx))
	}()
	return background(cancel)
}

type background context.CancelFunc

// Cancel implements Pending.
func (cancel background) Cancel() { cancel() }
