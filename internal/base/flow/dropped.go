package flow

// MinDroppedReply is the size from which a transport drops a queued reply whose caller has gone. A smaller reply costs
// little more than the failure that would replace it.
const MinDroppedReply = 4 << 10

// DropObserver is the api.Pending of a served call whose reply holds something, such as locks on messages.
type DropObserver interface {
	// ReplyDropped reports that the transport has accepted the reply, but will not send it. It must not block.
	ReplyDropped(reply []byte)
}

// ReportDropped passes a dropped reply to its call, if the call is a DropObserver.
func ReportDropped(call any, reply []byte) {
	if observer, ok := call.(DropObserver); ok {
		observer.ReplyDropped(reply)
	}
}
