package api

import (
	"fmt"
	"slices"
	"strings"
)

// A Checkpoint lets the pages of one listing find out whether they may have omitted a message. A delayed message gets
// a new position when its delay is changed, or when it is due in a held lane, and the listing may have passed that
// position already. Each page returns a checkpoint, and the next request sends it back, so no node keeps any state for
// a listing.
//
// It is FirstCheckpoint, or the HeldMarks of one or more shards, separated by commas. Clients treat it as opaque.
type Checkpoint string

// FirstCheckpoint is the checkpoint for the first page of a listing.
const FirstCheckpoint Checkpoint = "start"

// HeldMark describes the delayed messages of a shard that a listing has not reached yet.
type HeldMark struct {
	Ordinal uint8  // of the shard
	Last    int64  // the messages of later lanes are too new to belong to the listing
	Lane    int64  // the held lane of the message that would move first; 0: there is no such message
	Seq     uint64 // its position in that lane
	Waiting int64  // the first lane, held or not, whose messages can still move; 0: there is none
	Placed  uint64 // the number of positions that the shard had given out when the mark was taken
}

const heldMarkFormat = "%d-%d-%d-%d-%d-%d"

// Checkpoint returns the checkpoint that has only this mark.
func (m HeldMark) Checkpoint() Checkpoint {
	return Checkpoint(fmt.Sprintf(heldMarkFormat, m.Ordinal, m.Last, m.Lane, m.Seq, m.Waiting, m.Placed))
}

func parseHeldMark(text string) (m HeldMark, ok bool) {
	_, err := fmt.Sscanf(text, heldMarkFormat, &m.Ordinal, &m.Last, &m.Lane, &m.Seq, &m.Waiting, &m.Placed)
	inRange := m.Ordinal < MaxShards && min(m.Last, m.Lane, m.Waiting) >= 0 && max(m.Lane, m.Waiting) < FirstGroupLane
	return m, err == nil && inRange && string(m.Checkpoint()) == text
}

// Valid reports whether c is FirstCheckpoint or has the form that a page returns.
func (c Checkpoint) Valid() bool {
	isInvalid := func(text string) bool {
		_, ok := parseHeldMark(text)
		return !ok
	}
	return c == FirstCheckpoint ||
		(strings.Count(string(c), ",") < MaxShards && !slices.ContainsFunc(strings.Split(string(c), ","), isInvalid))
}

// MarkOf returns the mark of a shard. It returns false if the listing has not visited that shard.
func (c Checkpoint) MarkOf(ordinal uint8) (HeldMark, bool) {
	prefix := fmt.Sprint(ordinal, "-")
	for text := range strings.SplitSeq(string(c), ",") {
		if strings.HasPrefix(text, prefix) {
			return parseHeldMark(text)
		}
	}
	return HeldMark{}, false
}

// JoinCheckpoints combines the checkpoints of several shards. The result is empty if one of them is,
// because nobody knows then whether the listing is complete.
func JoinCheckpoints(list []Checkpoint) Checkpoint {
	texts := make([]string, len(list))
	for i, c := range list {
		if c == "" {
			return ""
		}
		texts[i] = string(c)
	}
	return Checkpoint(strings.Join(texts, ","))
}

// Repeats has the ids of the listed messages that may still get a new position.
type Repeats map[MsgID]bool

// Visit records the next message of a listing, and reports whether the listing has had it at another position. Other
// messages are not recorded, so the copies of a replay, which share an id and are never delayed, all count.
func (r Repeats) Visit(id MsgID, mayMove bool) (isRepeat bool) {
	isRepeat = r[id]
	if mayMove {
		r[id] = true
	} else {
		delete(r, id)
	}
	return isRepeat
}
