package engine

import "github.com/opencmq/cmq/internal/api"

// The gates of code that every replica runs while it applies an entry. A log may begin below the floor, and its old
// entries must give the files that they gave when they were written.
const (
	// featureTracing is the level from which entries name their caller, and have events for the trace index.
	featureTracing = api.SetLevel(api.Level2)
	// featureIDIndex is the level from which the message index maps the ids of delayed messages to their positions. A
	// search must find the messages that were sent below it.
	featureIDIndex = api.SetLevel(api.Level4)
)
