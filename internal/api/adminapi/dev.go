package adminapi

import "time"

// DevStatus is the state of an in-memory test server.
type DevStatus struct {
	Now          time.Time `json:"now"`          // the server's time
	AheadSeconds float64   `json:"aheadSeconds"` // how far the server's clock is ahead of real time
	Faults       []Fault   `json:"faults"`       // the faults that are not over, with their remaining counts and seconds
}

// Advance is a request to move the clock of an in-memory test server ahead.
type Advance struct {
	Seconds float64 `json:"seconds"` // may have a fraction; with 0, the server only finishes the work that is due
}

// Empty is a request without fields. Its JSON form is {}.
type Empty struct{}

// FaultKind names a fault that an in-memory test server can inject.
type FaultKind string

// The kinds of faults.
const (
	FaultDeliverTwice FaultKind = "deliver-twice" // the delete of a message is acknowledged, but the message is delivered again
	FaultDropAck      FaultKind = "drop-ack"      // a send or publish is stored, but the client gets an internal error
	FaultThrottle     FaultKind = "throttle"      // a request about messages is refused with a throttling error
	FaultOutage       FaultKind = "outage"        // the connections of all clients are closed, and so are new connections
)

// Fault is a fault of an in-memory test server.
type Fault struct {
	Kind    FaultKind `json:"kind"`              // deliver-twice, drop-ack, throttle or outage
	Queue   string    `json:"queue,omitempty"`   // the affected queue or topic; if empty, all are affected; not for an outage
	Count   int       `json:"count,omitempty"`   // how many messages or requests are affected; the default is 1; not for an outage
	Seconds float64   `json:"seconds,omitempty"` // the duration of an outage, on the server's clock
}
