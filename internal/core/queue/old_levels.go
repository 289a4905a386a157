package queue

import "github.com/opencmq/cmq/internal/api"

// The gates up to api.FloorLevel. Entries that were written below them must be applied by the rules of that time.
const (
	// In an unordered queue, returned and new messages are received alternately.
	featureFairRedelivery = api.SetLevel(api.Level2)
	// A deleted message leaves the rewind window even while an older message waits for its first receive.
	featureRewindWindowBeyondCursor = api.SetLevel(api.Level4)
)
