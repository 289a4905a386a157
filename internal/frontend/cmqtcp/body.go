package cmqtcp

import "github.com/opencmq/cmq/internal/frontend"

// A view is the decoded form of a request body. Its byte slices point into the frame. The has… fields tell whether a required field
// was present.

// views holds one reusable view for each of the most frequent request bodies, so that decoding them does not allocate.
type views struct {
	send    sendView
	receive receiveView
	delete  deleteView
}

// deletes resets and returns the view of a delete. It reuses the memory for handles, unless that is large.
func (v *views) deletes(batch bool) *deleteView {
	handles := v.delete.handles[:0]
	if cap(handles) > maxRetainedHandles {
		handles = nil
	}
	v.delete = deleteView{batch: batch, handles: handles}
	return &v.delete
}

// maxRetainedHandles is the largest capacity for handles that a connection keeps between requests.
const maxRetainedHandles = 64

// maxListEntries is the number of list entries that are decoded. It exceeds the limit of every list, so a truncated list is still
// refused as too long. Without it, one frame could allocate millions of entries.
const maxListEntries = 1 << 10

func appendBounded[T any](list []T, entry T) []T {
	if len(list) >= maxListEntries {
		return list
	}
	return append(list, entry)
}

// authView is a cmq_tcp_auth (199).
type authView struct {
	secretID, signature, clientID, method             []byte
	hasSecretID, hasSignature, hasClientID, hasMethod bool
}

func (v *authView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isData(1):
			v.secretID, v.hasSecretID = f.data, true
		case f.isData(2):
			v.signature, v.hasSignature = f.data, true
		case f.isData(3):
			v.clientID, v.hasClientID = f.data, true
		case f.isData(4):
			v.method, v.hasMethod = f.data, true
		}
	}
	return f.err
}

// missing returns the name of the first required field that is absent, or "".
func (v *authView) missing() string {
	switch {
	case !v.hasSecretID:
		return "secret_id"
	case !v.hasSignature:
		return "signature"
	case !v.hasClientID:
		return "client_id"
	case !v.hasMethod:
		return "signature_method"
	}
	return ""
}

// sendView is a cmq_tcp_batch_send_msg (201), or a cmq_tcp_send_msg (200), in which a repeated body replaces the earlier one.
type sendView struct {
	batch              bool
	queue              []byte
	hasQueue           bool
	bodies             [][]byte
	delay              uint32
	delays             []uint64 // of each message
	transaction        int32
	firstQueryInterval int32
	session            sessionView
	lists              frontend.FieldLists
}

func (v *sendView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isData(1):
			v.queue, v.hasQueue = f.data, true
		case f.isData(2), f.isData(fieldBodyWithAttributes), f.isData(fieldBodyInSession),
			v.batch && f.isData(fieldBodyWithDelay):
			if !v.batch {
				v.bodies = v.bodies[:0]
			}
			v.bodies = appendBounded(v.bodies, f.data)
		case v.batch && f.num == fieldDelays:
			v.delays = f.ints(v.delays, fieldDelays)
		case f.isInt(3):
			v.delay = uint32(f.int)
		case f.isInt(4):
			v.transaction = int32(f.int)
		case f.isInt(5):
			v.firstQueryInterval = int32(f.int)
		case f.isData(fieldSession):
			if err := v.session.merge(f.data); err != nil {
				return err
			}
		default:
			mergeField(&v.lists, &f)
		}
	}
	return f.err
}

// mergeField adds the current field of a send or publish to its list, if it is one of the lists.
func mergeField(lists *frontend.FieldLists, f *fields) {
	if i := int(f.num) - fieldHeaders; i >= 0 && i < len(lists) && f.isData(f.num) {
		lists[i] = appendBounded(lists[i], f.data)
	}
}

// sessionView is a Session (10000 of a send).
type sessionView struct {
	given                      bool
	id, epoch, number, acked   uint64
	time                       uint64
	hasID, hasEpoch, hasNumber bool
}

func (v *sessionView) merge(b []byte) error {
	v.given = true
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isInt(1):
			v.id, v.hasID = f.int, true
		case f.isInt(2):
			v.epoch, v.hasEpoch = f.int, true
		case f.isInt(3):
			v.number, v.hasNumber = f.int, true
		case f.isInt(4):
			v.acked = f.int
		case f.isInt(5):
			v.time = f.int
		}
	}
	return f.err
}

// openView is an OpenSession (10003).
type openView struct {
	queue    []byte
	hasQueue bool
	id       uint64
	hasID    bool
}

func (v *openView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isData(1):
			v.queue, v.hasQueue = f.data, true
		case f.isInt(2):
			v.id, v.hasID = f.int, true
		}
	}
	return f.err
}

// receiveView is a cmq_tcp_pull_msg_req (202) or a cmq_tcp_batch_pull_msg_req (204). The batch form inserts num_msg as field 2.
type receiveView struct {
	batch    bool
	queue    []byte
	hasQueue bool
	num      int32
	hasNum   bool
	wait     int32
	hasWait  bool
	lock     uint32 // visible_timeout
	hasLock  bool
}

func (v *receiveView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		num := f.num
		if !v.batch && num >= 2 {
			num++ // use the field numbers of the batch form
		}
		switch {
		case f.isData(1):
			v.queue, v.hasQueue = f.data, true
		case num == 2 && f.isInt(2):
			v.num, v.hasNum = int32(f.int), true
		case num == 3 && f.isInt(f.num):
			v.wait, v.hasWait = int32(f.int), true
		case num == 4 && f.isInt(f.num):
			v.lock, v.hasLock = uint32(f.int), true
		}
	}
	return f.err
}

// deleteView is a cmq_tcp_batch_delete_msg (207), or a cmq_tcp_delete_msg (206), in which a repeated handle replaces the earlier
// one.
type deleteView struct {
	batch    bool
	queue    []byte
	hasQueue bool
	handles  []uint64
}

func (v *deleteView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isData(1):
			v.queue, v.hasQueue = f.data, true
		case v.batch:
			v.handles = f.ints(v.handles, 2)
		case f.isInt(2):
			v.handles = append(v.handles[:0], f.int)
		}
	}
	return f.err
}

// visibilityView is a ChangeVisibility (10001).
type visibilityView struct {
	queue    []byte
	hasQueue bool
	handles  []uint64
	lock     uint32 // visible_timeout
	hasLock  bool
	undo     bool // uncounted
	retry    bool
}

func (v *visibilityView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isData(1):
			v.queue, v.hasQueue = f.data, true
		case f.isInt(3):
			v.lock, v.hasLock = uint32(f.int), true
		case f.isInt(4):
			v.undo = f.int != 0
		case f.isInt(5):
			v.retry = f.int != 0
		default:
			v.handles = f.ints(v.handles, 2)
		}
	}
	return f.err
}

// deadLetterView is a DeadLetter (10005).
type deadLetterView struct {
	queue    []byte
	hasQueue bool
	handles  []uint64
	reason   []byte // error

	// A request with one error for each message has its handles under a second number, so that a server that would
	// ignore these errors finds no handles.
	reasons [][]byte
}

func (v *deadLetterView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isData(1):
			v.queue, v.hasQueue = f.data, true
		case f.isData(3):
			v.reason = f.data
		case f.num == 4:
			v.handles = f.ints(v.handles, 4)
		case f.isData(5):
			v.reasons = appendBounded(v.reasons, f.data)
		default:
			v.handles = f.ints(v.handles, 2)
		}
	}
	return f.err
}

// stopView is a StopWaiting (10002).
type stopView struct {
	seqno    int64
	hasSeqno bool
}

func (v *stopView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		if f.isInt(1) {
			v.seqno, v.hasSeqno = int64(f.int), true
		}
	}
	return f.err
}

// publishView is a cmq_tcp_batch_publish_msg (209), or a cmq_tcp_publish_msg (208), in which a repeated body replaces the earlier
// one.
type publishView struct {
	batch    bool
	topic    []byte
	hasTopic bool
	bodies   [][]byte
	tags     [][]byte
	key      []byte // routing_key
	hasKey   bool
	session  sessionView
	lists    frontend.FieldLists

	allowUnmatched bool
}

func (v *publishView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isData(1):
			v.topic, v.hasTopic = f.data, true
		case f.isData(2), f.isData(fieldBodyWithAttributes), f.isData(fieldBodyInSession):
			if !v.batch {
				v.bodies = v.bodies[:0]
			}
			v.bodies = appendBounded(v.bodies, f.data)
		case f.isData(3):
			v.tags = appendBounded(v.tags, f.data)
		case f.isData(4):
			v.key, v.hasKey = f.data, true
		case f.isInt(fieldAllowUnmatched):
			v.allowUnmatched = f.int != 0
		case f.isData(fieldSession):
			if err := v.session.merge(f.data); err != nil {
				return err
			}
		default:
			mergeField(&v.lists, &f)
		}
	}
	return f.err
}

// confirmView is a cmq_transaction_confirm (221).
type confirmView struct {
	queue    []byte
	hasQueue bool
	items    []confirmItem
}

// confirmItem is a cmq_transaction_confirm_item.
type confirmItem struct {
	id    uint64
	state int32
}

// Decisions about a message of a transaction.
const (
	stateCommit   = 1
	stateRollback = 2
	stateUnknown  = 3 // only in responses
)

func (v *confirmView) merge(b []byte) error {
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isData(1):
			v.queue, v.hasQueue = f.data, true
		case f.isData(2):
			item, err := parseItem(f.data)
			if err != nil {
				return err
			}
			v.items = appendBounded(v.items, item)
		}
	}
	return f.err
}

// parseItem decodes a cmq_transaction_confirm_item. Both fields are required.
func parseItem(b []byte) (item confirmItem, err error) {
	var hasID, hasState bool
	f := fields{rest: b}
	for f.next() {
		switch {
		case f.isInt(1):
			item.id, hasID = f.int, true
		case f.isInt(2):
			item.state, hasState = int32(f.int), true
		}
	}
	if f.err == nil && (!hasID || !hasState) {
		return item, errWire
	}
	return item, f.err
}
