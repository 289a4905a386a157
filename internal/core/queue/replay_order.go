package queue

import "github.com/opencmq/cmq/internal/api"

// A running replay holds the shard: it then delivers only copies and, if Replay.ByGroup is true, earlier messages. This
// file decides when the hold ends. replay_link.go keeps the order within each group after that.

// ordered reports whether the shard delivers all its messages in one order.
func (s *Shard) ordered() bool { return s.attributes.Value().MaxInFlight == 1 && !s.FIFO() }

// holdsForReplay reports whether the replay holds the shard. Without an order to keep, the other messages need not wait
// for the retries of copies.
func (s *Shard) holdsForReplay() bool {
	switch {
	case !s.replay.runs():
		return false
	case !s.isolatesGroups():
		return s.FIFO() || s.ordered() || s.replay.Reads() || s.groups.totals().replay.pending > 0
	case s.replay.Reads() && (s.FIFO() || !s.BlockedAtLimit()): // any group may have more history
		return true
	}
	c := s.groups.linkTotals()
	return c.earlier+c.untried > 0
}

// isolatesGroups reports whether the links keep each group's other messages behind its copies. They cannot do that for
// a lane that several groups share.
func (s *Shard) isolatesGroups() bool {
	hasRules := s.attributes.Value().Groups != api.GroupPolicy{} && !s.ordered()
	return s.replay.ByGroup() && hasRules && (s.groups == nil || s.groupIndex().shared == 0)
}

// earlierInMain reports whether an ordered subscription has an earlier message that is not in flight.
func (s *Shard) earlierInMain() bool {
	end := s.replay.EarlierEnd
	if end == 0 || !s.ordered() {
		return false
	}
	if s.returned.ungrouped() > 0 { // they are below the cursor
		return s.returned.firstFrom(0, 0).seq < end
	}
	return s.main.cursor < end
}

// copiesWait reports whether all copies wait for messages that no link can relate to them: those of an ordered
// subscription, or those in the shared lanes of a FIFO subscription. Without Replay.ByGroup, a FIFO subscription lets
// all its other attempts end.
func (s *Shard) copiesWait() bool {
	othersInFlight := uint64(s.flights.len()) > s.groups.totals().replay.inFlight
	switch {
	case !s.replay.ByGroup():
		return s.FIFO() && othersInFlight
	case s.FIFO():
		return s.groups != nil && (s.groups.sharedInFlight > 0 || s.groups.links.sharedEarlier > 0)
	}
	return s.earlierInMain() || (s.ordered() && othersInFlight)
}

// readyReplayed is ready while holdsForReplay is true.
func (s *Shard) readyReplayed() uint64 {
	if s.earlierInMain() {
		return 1
	}
	n := s.groups.linkTotals().earlier
	if !s.copiesWait() {
		n += s.groups.totals().replay.available
	}
	return n
}

// chooseReplayed is chooseNext while holdsForReplay is true.
func (s *Shard) chooseReplayed() (g *group, found bool) {
	if s.earlierInMain() {
		return nil, true
	}
	index := s.groupIndex()
	next, found := index.earlier.first(api.PriorityNormal)
	if !found && !s.copiesWait() {
		next, found = index.replayed.first(api.PriorityNormal)
	}
	if !found {
		return nil, false
	}
	return s.openGroup(next.lane), true
}

// blockedCopies counts the pending copies that wait for failed or earlier messages. The replay reads on beyond them.
func (s *Shard) blockedCopies() api.CopyCount {
	switch {
	case !s.replay.ByGroup():
		return api.CopyCount{}
	case s.copiesWait():
		return api.CopyCount{Messages: s.groups.totals().replay.pending, Bytes: s.groups.linkTotals().bytes}
	}
	return s.groups.linkTotals().blocked
}

// BlockedAtLimit reports whether the blocked copies have reached Replay.MaxBlocked, which stops the reading.
func (s *Shard) BlockedAtLimit() bool {
	if !s.replay.ByGroup() {
		return false
	}
	blocked := s.blockedCopies()
	return blocked.Messages >= s.replay.MaxBlocked.Messages || blocked.Bytes >= s.replay.MaxBlocked.Bytes
}

// ReplayWaitsFor returns api.ReplayStatus.WaitsFor of a running replay, as far as the shard's messages are the reason.
func (s *Shard) ReplayWaitsFor() string {
	switch {
	case s.replay.ByGroup() && s.copiesWait():
		return api.ReplayAwaitsEarlierMessages
	case s.replay.Reads() && s.BlockedAtLimit():
		return api.ReplayAwaitsBlockedGroups
	}
	return ""
}
