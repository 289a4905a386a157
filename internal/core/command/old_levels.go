package command

import "github.com/opencmq/cmq/internal/api"

// The gates up to api.FloorLevel. A replica that applies an entry of the first level must store its messages as it did
// then, and the entry that raises a set is written at the set's old level.
//
// The data of test/golden never falls below them, because only an encoder compares them, and no entry of the first
// level has a caller or a cause.
const (
	featureTracing          = api.SetLevel(api.Level2) // an operation may name its caller
	featureDeadLetterReason = api.SetLevel(api.Level2) // the properties of a dead letter have its cause
)
