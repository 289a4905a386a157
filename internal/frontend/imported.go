package frontend

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Importing returns the target for a send of one message that has this id in another service. The message's trace keeps
// a digest of the id, also after a consumer has deleted the message.
func (t *Target) Importing(sourceID string) Target {
	sum := sha256.Sum256([]byte(sourceID))
	caller, importing := *t.caller, *t
	caller.importDigest = new(base64.RawStdEncoding.EncodeToString(sum[:16]))
	importing.caller = &caller
	return importing
}

// IsSameImport reports whether a message was stored with the source id of t, which must come from Importing. It returns
// false if the trace cannot be read, so an import can duplicate a message but cannot drop one.
func (b *Backend) IsSameImport(ctx context.Context, t Target, id api.MsgID) bool {
	trace, err := b.unguardedFor(&t).Trace(ctx, t.owner, id)
	return err == nil && slices.ContainsFunc(trace.Steps, func(s api.Step) bool { return s.Import == *t.caller.importDigest })
}
