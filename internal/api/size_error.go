package api

// SizeError is ErrMsgSize with the size of the message and the limit. API 2.0 and the TCP protocol send only ErrMsgSize, because programs
// compare its published text.
type SizeError struct {
	Size, Limit int    // in bytes
	Destination Phrase // "queue NAME" or "topic NAME"; empty: the limit is the maximum for all queues and topics
}

// Error begins with the text of ErrMsgSize.
func (e *SizeError) Error() string { return ErrMsgSize.Variant("", e.Wording()).Error() }

// Wording implements Worded.
func (e *SizeError) Wording() Phrase {
	if e.Destination.Text == "" {
		return Phrasef("%v: the message has %d bytes; no queue or topic accepts more than %d", ErrMsgSize.Phrase, e.Size, e.Limit)
	}
	return Phrasef("%v: the message has %d bytes; %s accepts %d", ErrMsgSize.Phrase, e.Size, e.Destination, e.Limit)
}

// Unwrap returns ErrMsgSize.
func (e *SizeError) Unwrap() error { return ErrMsgSize }
