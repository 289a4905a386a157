package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// hasReplay is the flag in a snapshot's delivery counter that announces this section:
//
//	number, state, flags, from, began, reached, next, end - next, read, left, missed, accepted
//	history begins                                                     only with the flag replayHistoryBegins
//	changes, n, n × (group id, until)                                  only with the flag replaySkipsGroups
//	max blocked messages and bytes, first, earlier end, n, n × link    only with the flag replayByGroup
//
//	link  lane - previous, held, was blocked, earlier end, bytes, largest
const hasReplay = 1 << 60

// The flags of that section.
const (
	replayOutbox        = 1 << iota
	replayHistoryBegins // from level 9 on
	replayByGroup       // from level 9 on
	replaySkipsGroups   // from level 10 on
	allReplayFlags      = 1<<iota - 1
)

// replayStates has the states by their numbers in a snapshot.
var replayStates = []api.ReplayState{api.ReplayRunning, api.ReplayFinished, api.ReplayCancelled}

// appendReplay appends the section, if the shard has had a replay.
func (s *Shard) appendReplay(b []byte) []byte {
	r := s.replay
	if r == nil {
		return b
	}
	b = appendNumbers(b, r.Number, uint64(slices.Index(replayStates, r.State)))
	var flags uint64
	if r.Outbox {
		flags |= replayOutbox
	}
	if r.HistoryBegins != 0 {
		flags |= replayHistoryBegins
	}
	if r.ByGroup() {
		flags |= replayByGroup
	}
	if r.Skipped.Len() > 0 {
		flags |= replaySkipsGroups
	}
	b = appendNumbers(b, flags, uint64(r.From), uint64(r.Began), uint64(r.Reached), r.Next, r.End-r.Next)
	b = appendNumbers(b, r.Read, r.Left, r.Missed, r.Accepted)
	if r.HistoryBegins != 0 {
		b = appendNumbers(b, uint64(r.HistoryBegins))
	}
	if r.Skipped.Len() > 0 {
		b = r.Skipped.appendTo(b)
	}
	if !r.ByGroup() {
		return b
	}
	return s.appendLinks(appendNumbers(b, r.MaxBlocked.Messages, r.MaxBlocked.Bytes, uint64(r.First), r.EarlierEnd))
}

func (s SkippedGroups) appendTo(b []byte) []byte {
	b = appendNumbers(b, s.changes, uint64(len(s.list)))
	for _, g := range s.list {
		b = codec.Append(b, (*codec.Form).Text, &g.ID)
		b = appendNumbers(b, uint64(g.Until))
	}
	return b
}

func readSkippedGroups(in *codec.Reader) (s SkippedGroups) {
	s.changes = in.Uvarint()
	for i := range in.Count(2) {
		s.list = append(s.list, api.SkippedGroup{ID: in.Text(), Until: in.Int()})
		if i > 0 && s.list[i].ID <= s.list[i-1].ID {
			in.Fail()
		}
	}
	if n := len(s.list); n == 0 || n > api.MaxSkippedGroups || s.changes < uint64(n) {
		in.Fail()
	}
	return s
}

func appendBool(b []byte, v bool) []byte { return codec.Append(b, (*codec.Form).Bool, &v) }

func (s *Shard) appendLinks(b []byte) []byte {
	linked := s.linkedGroups()
	b = appendNumbers(b, uint64(len(linked)))
	previous := int64(api.FirstGroupLane - 1)
	for _, g := range linked {
		b = appendBool(appendBool(appendNumbers(b, uint64(g.id-previous)), g.link.held), g.link.wasBlocked)
		b = appendNumbers(b, g.link.earlierEnd, g.link.bytes, g.link.largest)
		previous = g.id
	}
	return b
}

// readReplay reads the section. The caller must then settle the groups.
func (s *Shard) readReplay(in *codec.Reader) {
	number := in.Uvarint()
	state := replayStates[in.UpTo(uint64(len(replayStates)-1))]
	flags := in.UpTo(allReplayFlags)
	r := &Replay{
		Number: number, State: state, Outbox: flags&replayOutbox != 0,
		From: in.Int(), Began: in.Int(), Reached: in.Int(), Next: in.Uvarint(), End: in.Uvarint(),
		Read: in.Uvarint(), Left: in.Uvarint(), Missed: in.Uvarint(), Accepted: in.Uvarint(),
	}
	r.End += r.Next
	s.replay = r
	if flags&replayHistoryBegins != 0 {
		r.HistoryBegins = in.Int()
	}
	if flags&replaySkipsGroups != 0 {
		r.Skipped = readSkippedGroups(in)
	}
	if flags&replayByGroup != 0 {
		r.MaxBlocked = api.CopyCount{Messages: in.Uvarint(), Bytes: in.Uvarint()}
		r.First = in.Int()
		r.EarlierEnd = in.UpTo(s.main.tail)
		s.readLinks(in)
	}
	if r.End < r.Next || r.Accepted > r.Read || r.ByGroup() != (flags&replayByGroup != 0) {
		in.Fail()
	}
}

func (s *Shard) readLinks(in *codec.Reader) {
	lane := int64(api.FirstGroupLane - 1)
	for n := in.Count(6); n > 0; n-- {
		lane += int64(in.UpTo(maxPosition))
		g := s.openGroup(lane)
		if g == nil || g.link != nil {
			in.Fail()
			return
		}
		g.link = &replayLink{
			held: in.Bool(), wasBlocked: in.Bool(), earlierEnd: in.UpTo(g.tail),
			bytes: in.Uvarint(), largest: in.Uvarint(),
		}
	}
}
