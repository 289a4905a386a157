package api

import (
	"fmt"
	"strconv"
	"strings"
)

// The queues of a topic share one stored message and its MsgID, but SQS clients expect each copy to have its own id. So the UUID of a copy
// also has a tag, which identifies the queue or subscription that first had the copy:
//
//	ccTTTTTT-TTTT-40II-80II-IIIIIIIIIIII     T: tag, I: MsgID
//
// A published message is stored with SharedCopy in MessageAttributes.Copy. A read from a queue replaces that with the queue's tag, so a
// transfer to another queue stores the tag. Messages without Copy have MsgID.UUID.

// SharedCopy is the MessageAttributes.Copy of a message whose tag is that of the queue from which it is read.
const SharedCopy = "*"

const copyPrefix = "cc"

// InQueue returns the attributes that a message has in a queue, or as the dead letter of a subscription.
func (p PackedAttributes) InQueue(id QueueID) PackedAttributes {
	if string(p.scan().copy) != SharedCopy {
		return p
	}
	m := p.Unpack()
	m.Copy = fmt.Sprintf("%010x", uint64(id)*goldenRatio>>24) // as in firstCounter, ids that are near each other never collide
	return m.Pack()
}

// IsCopy reports whether the message has a MessageAttributes.Copy.
func (p PackedAttributes) IsCopy() bool { return len(p.scan().copy) > 0 }

// copyUUID returns the UUID of the copy with this tag. It returns "" if the text is not a tag.
func (m MsgID) copyUUID(salt IDSalt, tag string) string {
	if len(tag) != 10 {
		return ""
	}
	prefix, err := strconv.ParseUint(copyPrefix+tag, 16, 48)
	if err != nil {
		return ""
	}
	if salt != 0 { // the high bits of a tag are the well-distributed ones
		return salt.copyUUID(m, prefix%(1<<40)>>(40-saltedTagBits))
	}
	return FormatUUID(prefix<<16, uint64(m))
}

// CopyUUIDs returns, in lower case, the UUIDs of copies in a list of message ids with commas between them.
func CopyUUIDs(list string) (uuids []string) {
	for text := range strings.SplitSeq(strings.ToLower(list), ",") {
		kind, _, _ := splitUUID(text)
		if _, ok := ParseMsgID(text); ok && (kind == saltedCopy || strings.HasPrefix(text, copyPrefix)) {
			uuids = append(uuids, text)
		}
	}
	return uuids
}

// isOtherCopy reports whether uuids, a result of CopyUUIDs, has copies of the message, but not this copy.
func (m *Message) isOtherCopy(uuids []string) (other bool) {
	for _, uuid := range uuids {
		if id, _ := ParseMsgID(uuid); id != m.ID {
			continue
		}
		if uuid == m.UUID(SaltIn(uuid)) {
			return false
		}
		other = true
	}
	return other
}
