// Package wire encodes and decodes the TCP protocol of CMQ: it writes a client's frames (Request, Append) and reads a server's
// frames (Reader, Answer). It opens no connections and tracks no calls; package link does that.
//
// A frame, in both directions:
//
//	offset  size  value
//	0       2     zero
//	2       4     length of the whole frame, these 6 bytes included, little-endian
//	6       …     one protobuf (proto2) message, CMQProto
//
// CMQProto has the fields seqno (1) and cmd (2), in responses also result (3) and error (4), and one body whose field number depends
// on the command. Request and Answer are the union of all bodies. Numbers in the comments of their members are protobuf field
// numbers.
package wire

// Cmd is the command of a frame. The response has the same command as its request.
type Cmd int32

// The commands of the protocol.
const (
	Auth         Cmd = 1020
	Send         Cmd = 1021
	BatchSend    Cmd = 1022
	Receive      Cmd = 1023
	BatchReceive Cmd = 1024
	Delete       Cmd = 1025
	BatchDelete  Cmd = 1026
	Publish      Cmd = 1027
	BatchPublish Cmd = 1028
	Heartbeat    Cmd = 1040
	Confirm      Cmd = 1041 // commit or roll back prepared messages
	Query        Cmd = 1042 // from the server: asks for the decision about a prepared message

	ChangeVisibility Cmd = 10001 // an extension: changes when locks expire
	StopWaiting      Cmd = 10002 // an extension: makes the server answer a waiting receive now; has no response itself
	OpenSession      Cmd = 10003 // an extension: begins a producer session
	DeadLetter       Cmd = 10005 // an extension: messages go to the dead-letter queue now
)

// Results that are about the connection, not about the request.
const (
	NotAuthorized     = 306 // the request was not executed, because this connection has not authenticated
	AlreadyAuthorized = 307 // response to a second Auth; equivalent to 0
)

const (
	headerLen = 6

	// MaxFrame is the longest frame that a Reader accepts. It allows for 256 messages of 64 KiB, or 16 of 1 MiB, with their
	// metadata.
	MaxFrame = 32 << 20

	// MaxRequest is the longest frame that a server reads: 16 bodies of 1 MiB, and 64 KiB for the rest.
	MaxRequest = 16<<20 + 64<<10
)

// The protobuf wire types that the decoder knows.
const (
	kindVarint  = 0
	kindFixed64 = 1
	kindBytes   = 2
	kindFixed32 = 5
)
