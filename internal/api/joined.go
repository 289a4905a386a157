package api

// Joined returns a pointer to the call's Joined flag, or nil if calls of its kind cannot be joined. A front end sets the flag when
// it has combined several single-message requests into one call. The call then behaves like those requests in sequence, and is
// counted as that many requests:
//
//	Send      stores the first messages if the queue has no room for all; IDs lists the stored ones
//	Receive   each message answers one request; the call does not wait
//	Delete    each handle is one request
//
// A log of the first level has the call as one request, and such a Send stores all messages or none.
func Joined(call Call) *bool {
	switch c := call.(type) {
	case *Send:
		return &c.Joined
	case *Receive:
		return &c.Joined
	case *Delete:
		return &c.Joined
	}
	return nil
}

// IsJoined reports whether the call's Joined flag is set.
func IsJoined(call Call) bool {
	joined := Joined(call)
	return joined != nil && *joined
}

// RequestsIn returns the number of client requests that a call represents.
func RequestsIn(call Call) int {
	switch c := call.(type) {
	case *Send:
		if c.Joined {
			return len(c.Bodies)
		}
	case *Receive:
		if c.Joined {
			return c.Max
		}
	case *Delete:
		if c.Joined {
			return len(c.Handles)
		}
	}
	return 1
}
