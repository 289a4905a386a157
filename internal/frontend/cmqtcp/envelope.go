package cmqtcp

import "google.golang.org/protobuf/encoding/protowire"

// Commands.
const (
	cmdAuth         = 1020
	cmdSend         = 1021
	cmdBatchSend    = 1022
	cmdReceive      = 1023
	cmdBatchReceive = 1024
	cmdDelete       = 1025
	cmdBatchDelete  = 1026
	cmdPublish      = 1027
	cmdBatchPublish = 1028
	cmdHeartbeat    = 1040
	cmdConfirm      = 1041
	cmdQuery        = 1042 // only from the server to a client

	cmdChangeVisibility = 10001 // extension
	cmdStopWaiting      = 10002 // extension
	cmdOpenSession      = 10003 // extension
	cmdDeadLetter       = 10005 // extension
)

// Fields of CMQProto. Numbers from 10000 on are reserved for extensions.
const (
	fieldSeqno   = 1
	fieldCmd     = 2
	fieldResult  = 3
	fieldError   = 4
	fieldOneWay  = 9
	firstBody    = 20 // this and all higher numbers are command bodies
	fieldPulled  = 26
	fieldDeleted = 28
	fieldMsgIDs  = 29

	fieldAuth         = 199
	fieldSend         = 200
	fieldBatchSend    = 201
	fieldReceive      = 202
	fieldBatchReceive = 204
	fieldDelete       = 206
	fieldBatchDelete  = 207
	fieldPublish      = 208
	fieldBatchPublish = 209
	fieldConfirm      = 221
	fieldConfirmed    = 222
	fieldQuery        = 223

	fieldChangeVisibility = 10001
	fieldStopWaiting      = 10002
	fieldOpenSession      = 10003
	fieldSessionEpoch     = 10004
	fieldDeadLetter       = 10005
	fieldKeysAccepted     = 10006
	fieldDuplicateCount   = 10007
	fieldDuplicateIndexes = 10008
	fieldReason           = 10009 // this and the next two are also in the result for one handle or message
	fieldReasonArgs       = 10010
	fieldRetryAfter       = 10011
	fieldWide             = 10012

	fieldSession = 10000 // within the body of a send or publish

	fieldAllowUnmatched = 10110 // within the body of a publish
	// Within the body of a send or publish: the first of frontend.FieldLists, which have consecutive numbers, and the second number of msgBody.
	// A client that sends typed or system attributes uses that number, so that a server that would ignore them finds no body.
	fieldHeaders            = 10001
	fieldBodyWithAttributes = 10100
	fieldBodyInSession      = 10120 // the same for a request of a timed session
	// Within the body of a batch send: one delay for each message, and for the same reason a third number of msgBody.
	fieldBodyWithDelay = 10101
	fieldDelays        = 10102
)

// envelope is the view of a received CMQProto. Its body points into the frame.
type envelope struct {
	frame  []byte
	seqno  int64
	cmd    int32
	oneWay int32
	wide   bool

	exceedsShare bool // the frame was counted only in part against the quota of bytes, so it must be refused

	body   []byte           // the last body
	num    protowire.Number // the field number of body
	bodies int              // the number of body fields in the frame
}

// parse decodes the envelope and locates the bodies without decoding them. An envelope without seqno or cmd is an error.
func (e *envelope) parse(frame []byte) error {
	*e = envelope{frame: frame}
	var hasSeqno, hasCmd bool
	f := fields{rest: frame}
	for f.next() {
		switch {
		case f.isInt(fieldSeqno):
			e.seqno, hasSeqno = int64(f.int), true
		case f.isInt(fieldCmd):
			e.cmd, hasCmd = int32(f.int), true
		case f.isInt(fieldOneWay):
			e.oneWay = int32(f.int)
		case f.isInt(fieldWide):
			e.wide = f.int != 0
		case f.num >= firstBody && f.typ == protowire.BytesType:
			e.body, e.num = f.data, f.num
			e.bodies++
		}
	}
	if f.err != nil {
		return f.err
	}
	if !hasSeqno || !hasCmd {
		return errWire
	}
	return nil
}

// view is the destination into which a body is decoded.
type view interface {
	// merge decodes b into the view. As in protobuf, repeated occurrences of a message are merged.
	merge(b []byte) error
}

// read decodes the body with this field number into v. found is false if the frame has no such body.
func (e *envelope) read(num protowire.Number, v view) (found bool, err error) {
	if e.bodies <= 1 {
		if e.bodies == 0 || e.num != num {
			return false, nil
		}
		return true, v.merge(e.body)
	}
	f := fields{rest: e.frame}
	for f.next() {
		if f.isData(num) {
			found = true
			if err := v.merge(f.data); err != nil {
				return true, err
			}
		}
	}
	return found, f.err
}
