package fetch

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/store"
)

// MaxRefs is the maximum number of messages in one request.
const MaxRefs = 16 << 10

// NewMessagesTask returns a task that fetches messages. Each peer supplies those of the missing messages that it has. done is called
// once at the end. Its parameter definitive is true if no other replica has the messages that are still missing. Otherwise
// nothing is known about those messages.
func NewMessagesTask(refs []store.Ref, done func(now clock.Reading, found []store.Message, missing []store.Ref, definitive bool)) *Task {
	w := &Task{Kind: Messages, Refs: slices.Clone(refs), MaxRounds: 2}
	var found []store.Message
	bytes := 0
	w.OnData = func(now clock.Reading, _ api.NodeID, a *Response) Outcome {
		found = append(found, a.Messages...)
		bytes += a.bytes()
		seen := w.removeReceived(a)
		switch {
		case len(w.Refs) == 0:
			done(now, found, nil, true)
			return Complete
		case w.MaxBytes > 0 && bytes >= w.MaxBytes:
			done(now, found, w.Refs, false)
			return Complete
		case seen == 0: // the peer cannot answer now
			w.inconclusive = true
			return NextPeer
		case w.skip < len(w.Refs):
			return SamePeer
		}
		return NextPeer
	}
	w.OnGiveUp = func(now clock.Reading, definitive bool) { done(now, found, w.Refs, definitive) }
	return w
}

// removeReceived removes the messages in a response from Refs, and advances skip past those that the peer does not have. It returns
// the number of messages that the peer checked.
func (w *Task) removeReceived(a *Response) int {
	asked := w.Refs[w.skip:]
	seen := min(int(a.Checked), len(asked))
	have := make(map[store.Ref]bool, len(a.Messages))
	for i := range a.Messages {
		have[a.Messages[i].Ref] = true
	}
	missing := slices.DeleteFunc(slices.Clone(asked[:seen]), func(ref store.Ref) bool { return have[ref] })
	w.Refs = slices.Concat(w.Refs[:w.skip], missing, asked[seen:])
	w.skip += len(missing)
	return seen
}
