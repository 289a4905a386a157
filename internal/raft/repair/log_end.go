package repair

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/store/segment"
)

// A replica whose disk was wiped or restored from an old copy cannot determine three things locally: where its log ended, the
// current membership, and the terms in which it voted. The first two come from a leader that a quorum has confirmed, and the third
// from all voters. While there is no leader, the replica copies the entries of its peers anyway, because a peer may hold the last
// copy.

const (
	// TermIncrement is added to the highest known term by a replica that has lost its vote. There is at most one election per half
	// second, so the result is higher than any term in which the replica can have voted.
	TermIncrement = 1 << 20
	// termQueryTimeout is how long a replica that has lost its vote waits for the terms of all voters. After that a majority is
	// enough.
	termQueryTimeout = 30 * time.Second
)

// logEnd is the position up to which a replica in repair extends its log.
type logEnd struct {
	index, term uint64 // of the last entry
	committed   uint64 // commit index
	// final is true if the log up to this end contains every entry that this replica acknowledged and that can still be committed.
	// Otherwise this is only the end of some peer's log while there is no leader: its entries are copied, but the repair is not
	// finished.
	final bool
}

func (e logEnd) same(o logEnd) bool { return e.term == o.term && e.index == o.index }

func (e logEnd) behind(o logEnd) bool {
	return e.term < o.term || e.term == o.term && e.index < o.index
}

// extend fetches the entries that may be missing at the end of the log.
func (p *Repair) extend() {
	switch {
	case p.end == nil:
		p.requestLogEnd()
	case p.next > p.end.index:
		p.finishExtend(*p.end)
	default:
		h := segment.Hole{Lo: p.next, Hi: p.end.index + 1, AnchorIndex: p.end.index, AnchorTerm: p.end.term}
		p.fetchEntries(h, h.Lo, fillRounds, p.appendMissing, func() {
			// The peers have compacted these entries, or the peer that reported the end is gone. Ask for a snapshot, and for the end
			// again.
			p.end, p.NeedSnapshot = nil, h.Lo
		})
	}
}

// requestLogEnd asks the leader where its log ends. If there is no leader, it selects the peer's log that would win an election.
// That end is final if all other replicas are intact, because every majority that committed an entry includes one of them. A set of
// two depends on this rule, because its remaining replica cannot become leader alone.
func (p *Repair) requestLogEnd() {
	log := p.replica.Log
	best := logEnd{index: log.LastIndex()}
	best.term, _ = p.replica.Term(best.index)
	best.committed = p.committed()
	local, committed := best, best.committed
	var members *raftpb.ConfState
	var intact []api.NodeID
	p.task = p.replica.Fetcher.Add(&fetch.Task{
		Kind: fetch.LogEnd, MaxRounds: 1,
		OnData: func(_ clock.Reading, _ api.NodeID, a *fetch.Response) fetch.Outcome {
			p.next = p.committed() + 1
			end := endOf(a)
			end.final = true
			p.end, p.Members, p.LeaderConfirmed = &end, Membership(a.Conf), true
			return fetch.Complete
		},
		OnOtherResponse: func(from api.NodeID, a *fetch.Response) {
			if a.Intact {
				intact = append(intact, from)
			}
			end := endOf(a)
			if best.behind(end) {
				best = end
			}
			committed = max(committed, end.committed)
			if conf := Membership(a.Conf); conf != nil && a.Intact {
				members = conf
			}
		},
		OnGiveUp: func(now clock.Reading, _ bool) {
			p.next = p.committed() + 1
			p.LeaderConfirmed = false
			if members != nil {
				p.Members = members
			}
			soleVoter := slices.Equal(Voters(p.members()), []uint64{uint64(p.replica.Self)}) // a sole voter commits entries that no peer needs to have
			best.final = !soleVoter && !p.isNonVotingNewcomer() && !slices.ContainsFunc(p.replica.Others(), func(id api.NodeID) bool { return !slices.Contains(intact, id) })
			if best.final { // this log has every entry that any peer knows to be committed
				best.committed = min(committed, best.index)
			}
			if best.final || best != local && !p.forked.same(best) {
				p.end = &best
			}
			if !best.final {
				p.WaitReason = "this replica copies the log of the other replicas, but cannot vote until a leader confirms that no entry is missing, and the set has no leader"
			}
		},
	})
}

func endOf(a *fetch.Response) logEnd {
	return logEnd{index: a.Index, term: a.Term, committed: min(a.Commit, a.Index)}
}

// finishExtend stores the commit index once the log has reached end. Raft must know the commit index before it starts. The local
// state, including its list of voters, may date from a time when the set had other members, perhaps only this replica. Raft does not
// campaign while a committed membership change is unapplied.
func (p *Repair) finishExtend(end logEnd) {
	log := p.replica.Log
	hs := log.HardState()
	hs.Commit = max(hs.Commit, end.committed)
	if hs.Term < end.term { // as if a message from that term's leader had arrived
		hs.Term, hs.Vote = end.term, 0
	}
	p.scheduleWrite(func() error { return log.Append(nil, hs, true) }, func() { p.TailUnknown, p.end = !end.final, nil })
}

// appendMissing appends the fetched entries that the log does not have. A conflicting local entry is replaced if the end is final or
// the fetched entry is committed, because the local entry then was never committed. Otherwise it is unknown which entry is valid,
// and the local one stays.
//
// It returns false if the entries do not start at p.next, which means that the peer has compacted the earlier ones.
func (p *Repair) appendMissing(entries []segment.Entry) bool {
	log := p.replica.Log
	if entries[0].Index != p.next {
		return false
	}
	next := entries[len(entries)-1].Index + 1
	for len(entries) > 0 && entries[0].Index <= log.LastIndex() {
		if t, err := log.Term(entries[0].Index); err != nil || t != entries[0].Term {
			if !p.end.final && entries[0].Index > p.end.committed {
				p.forked, p.next = *p.end, p.end.index+1
				return true
			}
			break
		}
		entries = entries[1:]
	}
	if len(entries) == 0 {
		p.next = next
		return true
	}
	// Advance only after a successful write, so that the same entries are requested again while the disk is full.
	p.scheduleWrite(func() error { return log.Append(entries, segment.HardState{}, true) }, func() { p.next = next })
	return true
}

// neverVoted reports whether no candidate can ever have asked for this replica's vote: the node is new to the set, and a confirmed
// leader reports that it is not a voter yet. There is then no vote to recover, and no election is needed.
func (p *Repair) neverVoted() bool { return p.LeaderConfirmed && p.isNonVotingNewcomer() }

// isNonVotingNewcomer reports whether this replica is new and, according to its peers, not a voter. The peers can then elect a
// leader without it, so it waits for that leader's answer.
func (p *Repair) isNonVotingNewcomer() bool {
	return p.replica.Newcomer && p.Members != nil && !slices.Contains(Voters(p.Members), uint64(p.replica.Self))
}

// restoreVote restores the term and vote that the node saved when it removed its previous replica of this set.
func (p *Repair) restoreVote() {
	log, hs := p.replica.Log, p.replica.Log.HardState()
	if voted := p.replica.SavedVote; hs.Term <= voted.Term {
		hs.Term, hs.Vote = voted.Term, voted.Vote
	}
	p.scheduleWrite(func() error { return log.Append(nil, hs, true) }, func() { p.VoteUnknown = false })
}

// recoverTerm moves to a term above every term in which this replica can have voted: TermIncrement above the highest term that it or
// any voter knows. It waits for all voters, or after termQueryTimeout for a majority.
func (p *Repair) recoverTerm(now clock.Reading) {
	if p.voterTerms == nil {
		p.voterTerms, p.askingSince = map[api.NodeID]uint64{p.replica.Self: 0}, now.Mono
	}
	all := Voters(p.members())
	var silent []api.NodeID
	for _, v := range all {
		if _, ok := p.voterTerms[api.NodeID(v)]; !ok {
			silent = append(silent, api.NodeID(v))
		}
	}
	majority := 2*(len(all)-len(silent)) > len(all)
	if len(silent) == 0 || majority && now.Mono-p.askingSince > termQueryTimeout {
		hs := p.replica.Log.HardState()
		for _, t := range p.voterTerms {
			hs.Term = max(hs.Term, t)
		}
		hs.Term, hs.Vote = hs.Term+TermIncrement, 0
		log := p.replica.Log
		p.scheduleWrite(func() error { return log.Append(nil, hs, true) }, func() { p.VoteUnknown = false })
		return
	}
	p.task = p.replica.Fetcher.Add(&fetch.Task{
		Kind: fetch.Status, Candidates: silent, MaxRounds: 1,
		OnData: func(_ clock.Reading, from api.NodeID, a *fetch.Response) fetch.Outcome {
			p.voterTerms[from] = a.CurrentTerm
			return fetch.Complete
		},
		OnGiveUp: func(now clock.Reading, _ bool) {
			p.WaitReason = "this replica has lost the record of its last Raft vote, and cannot vote again until more of the other replicas have reported their Raft term"
		},
	})
}
