package api

import (
	"slices"
	"strconv"
)

// A MsgID is a position in a log, so every new cluster, and every cluster that is restored from one backup, assigns the
// same ones. Consumers skip the UUIDs that they have seen, so a UUID also has a salt that differs between those clusters:
//
//	c1SSSSSS-S000-40II-80II-IIIIIIIIIIII   a message that was sent to a queue       S: salt, I: MsgID
//	c2SSSSSS-S000-40II-80II-IIIIIIIIIIII   a published message
//	cdSSSSSS-STTT-4TII-TTII-IIIIIIIIIIII   a queue's copy of a published message    T: 22 bits of its tag; see copy_id.go
//
// The salt follows from the MsgID and the metadata (IDSalts), and is not stored with the message. So it is the same for
// all protocols and for a duplicate, and the UUIDs of one set still sort like the numbers, as reconciliation needs.

// IDSalt is the part of a message's UUID that differs between clusters. 0 selects the UUIDs of releases up to 0.4.0.
type IDSalt uint32

// The first bytes of salted UUIDs.
const saltedMessage, saltedPublication, saltedCopy = 0xc1, 0xc2, 0xcd

const saltBits, saltedTagBits = 28, 22

// NewIDSalt derives a salt from the random id of a cluster.
func NewIDSalt(cluster uint64) IDSalt { return IDSalt(cluster%(1<<saltBits-1) + 1) }

// prefix returns the first argument of FormatUUID.
func (s IDSalt) prefix(kind uint64) uint64 { return kind<<56 | uint64(s)<<(56-saltBits) }

// copyUUID returns the UUID of a copy. The low 10 bits of the tag take the bits that FormatUUID leaves at zero.
func (s IDSalt) copyUUID(id MsgID, tag uint64) string {
	raw := newUUID(s.prefix(saltedCopy)|tag>>10<<16, uint64(id))
	raw[6] |= byte(tag >> 6 & 0xf)
	raw[8] |= byte(tag & 0x3f)
	return raw.String()
}

// splitUUID returns the fields of a salted UUID, without checking the rest of it. The salt of any other text is 0.
func splitUUID(uuid string) (kind uint64, salt IDSalt, tag uint64) {
	if len(uuid) != uuidLength {
		return 0, 0, 0
	}
	n, err := strconv.ParseUint(uuid[:8]+uuid[9:13]+uuid[15:16]+uuid[19:21], 16, 64)
	kind = n >> 52
	if err != nil || (kind != saltedMessage && kind != saltedPublication && kind != saltedCopy) {
		return 0, 0, 0
	}
	return kind, IDSalt(n >> 24 & (1<<saltBits - 1)), n>>8&0xffff<<6 | n&0x3f
}

// SaltIn returns the salt in the UUID of a message.
func SaltIn(uuid string) IDSalt {
	_, salt, _ := splitUUID(uuid)
	return salt
}

// AddTo adds the salt to a result of MsgID.UUID or MsgID.TopicUUID that has none. It returns any other text unchanged.
func (s IDSalt) AddTo(uuid string) string {
	switch id, _ := ParseMsgID(uuid); uuid {
	case id.UUID(0):
		return id.UUID(s)
	case id.TopicUUID(0):
		return id.TopicUUID(s)
	}
	return uuid
}

// IDRange is the message ids that one cluster assigns after it was created or restored.
type IDRange struct {
	Salt  IDSalt           `json:"salt"`
	Site  SiteID           `json:"site"`
	Block IndexBlock       `json:"block,omitzero"`  // the range has the ids from this block on, in the site's sets
	After map[SetID]uint64 `json:"after,omitempty"` // in a restored set, it has only those above this raft index
}

// IDSalts has the ranges of a cluster, its predecessors and its linked sites, oldest first. A later range takes
// precedence. A new range never has an id that is stored already, so no message changes its UUID.
type IDSalts []IDRange

// Of returns the salt of a message.
func (list IDSalts) Of(id MsgID) IDSalt {
	for _, r := range slices.Backward(list) {
		if r.Site == id.Set().Site() && id.Index() > max(r.Block.Start(), r.After[id.Set()]) {
			return r.Salt
		}
	}
	return 0
}

// CheckOrigin refuses the UUID of another cluster's message, whose MsgID may belong to a different message here. It
// accepts any other text.
func (list IDSalts) CheckOrigin(text string) error {
	if id, ok := ParseMsgID(text); !ok || len(text) != uuidLength || SaltIn(text) == list.Of(id) {
		return nil
	}
	return ErrParameterRange("msgId").Because(
		"message %s is from another cluster, or is newer than the backup from which this cluster was restored", text)
}

// With returns a copy of the list that ends with r.
func (list IDSalts) With(r IDRange) IDSalts { return append(slices.Clone(list), r) }
