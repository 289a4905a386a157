package controller

import "time"

// Timing of the calls that a node's background loops make to the controller.
const (
	// CallTimeout limits one call.
	CallTimeout = 10 * time.Second
	// The pause after a failed call doubles from MinBackoff to MaxBackoff.
	MinBackoff = 100 * time.Millisecond
	MaxBackoff = 10 * time.Second
	// PollInterval is how often a node without a current replica of set 0 polls for changes.
	PollInterval = 500 * time.Millisecond
)
