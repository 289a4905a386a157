package api

import "errors"

// A reply can be abandoned at each hop: the caller may cancel before the engine has the reply, a forwarding node before the reply
// has crossed the network, and a client before the reply is written. The code that notices this only has to pass the reply's
// Deliveries to ReleaseDeliveries.

// Deliveries returns the handles of the messages that were locked for the reply. r may be nil. No other effect of an abandoned reply
// has to be undone: stored messages stay, and transaction queries are repeated.
func (r *Reply) Deliveries() []Handle {
	if r == nil || len(r.Messages) == 0 || r.Messages[0].Handle == 0 { // Peek and TransferList lock no messages
		return nil
	}
	return HandlesOf(r.Messages)
}

// ReleaseDeliveries undoes deliveries that reached no client. Other consumers can receive the messages at once, and the receives are
// not counted. put sends a call to the messages' shard.
//
// A catalogue error is ignored, because it means that these deliveries have already ended. Any other error is passed to failed; the
// messages then become visible when their locks expire.
func ReleaseDeliveries(deliveries []Handle, put func(call Call, done func(*Reply, error)), failed func(error)) {
	if len(deliveries) == 0 {
		return
	}
	put(&Release{Handles: deliveries}, func(_ *Reply, err error) {
		if err != nil && !errors.As(err, new(*Error)) {
			failed(err)
		}
	})
}
