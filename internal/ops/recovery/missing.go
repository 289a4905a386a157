package recovery

import (
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/ops/inspect"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// A copy can have the whole log and still lack older messages: releases up to 0.4.0 skipped messages when they filled a
// replica over a slow link. The recovery makes the other copies obsolete, so it first takes such messages from them.

// judgeWithMessages is setSurvey.judge, but also considers the messages that the copies lack.
func (p *Plan) judgeWithMessages(s *setSurvey, elsewhere []api.NodeID) (Set, error) {
	judged := s.judge(p.localNodes(), elsewhere)
	if s.id == api.ControllerSet || judged.Successor == nil {
		return judged, nil
	}
	for i := range s.copies {
		c := &s.copies[i]
		if c.empty() || c.Refused != "" {
			continue
		}
		if err := p.findLacking(s.id, c); err != nil {
			c.Refused = fmt.Sprintf("its messages cannot be checked: %v", err)
		}
	}
	judged = s.judge(p.localNodes(), elsewhere)
	judged.copies = s.copies
	c := judged.Successor
	err := p.readLacking(&judged, func(store.Message) error {
		c.Supplied++
		return nil
	})
	c.Missing = len(c.lacking) - c.Supplied
	return judged, err
}

// replica returns a node and the directory of its copy of a set.
func (p *Plan) replica(id api.SetID, node api.NodeID) (*inspect.Node, inspect.SetDir) {
	n := p.nodes[slices.IndexFunc(p.nodes, func(n *inspect.Node) bool { return n.Identity.Node == node })]
	return n, n.Sets[slices.IndexFunc(n.Sets, func(d inspect.SetDir) bool { return d.ID == id })]
}

// findLacking sets c.lacking. It reads the indexes of the files, but no messages.
func (p *Plan) findLacking(id api.SetID, c *Copy) error {
	n, d := p.replica(id, c.Node)
	shadow := vfs.NewOverlay(p.fs)
	defer shadow.Close()
	st, err := store.Open(shadow, d.Dir, options(n, id))
	if err != nil {
		return err
	}
	defer st.Close()
	m, _ := machine(shadow, n, d)
	if _, _, err := set.ReplayLog(st, m); err != nil {
		return err
	}
	m.StartSnapshot()
	for !m.StepSnapshot(1 << 20) {
	}
	unthrottled := func(int) error { return nil }
	_, _, live, err := m.TakeSnapshot().Run(unthrottled)
	if err != nil {
		return err
	}
	err = st.Missing(live, unthrottled, func(ref store.Ref) error {
		c.lacking = append(c.lacking, ref)
		return nil
	})
	if errors.As(err, new(*msgindex.PartialError)) {
		c.Problems = append(c.Problems, err.Error())
		return nil
	}
	return err
}

// readLacking calls f once for each message that the set's successor lacks and another copy has.
func (p *Plan) readLacking(s *Set, f func(store.Message) error) (err error) {
	lacking := s.Successor.lacking
	for _, c := range s.copies {
		if len(lacking) == 0 || c.Node == s.Successor.Node {
			continue
		}
		lacking, err = p.readFrom(s.ID, c.Node, lacking, f)
		if err != nil {
			return fmt.Errorf("%s may have messages that node %d lacks, but they cannot be copied: %w; "+
				"to recover without that replica, move its directory aside", c.Dir, s.Successor.Node, err)
		}
	}
	return nil
}

// readFrom calls f for the messages that a node's copy has, and returns the others. It does not change the copy.
func (p *Plan) readFrom(id api.SetID, node api.NodeID, refs []store.Ref, f func(store.Message) error) ([]store.Ref, error) {
	n, d := p.replica(id, node)
	shadow := vfs.NewOverlay(p.fs)
	defer shadow.Close()
	opt := options(n, id)
	opt.SingleReplica = false // a damaged copy still has intact messages
	st, err := store.Open(shadow, d.Dir, opt)
	if err != nil {
		return nil, err
	}
	defer st.Close()
	committed := max(st.Log().HardState().Commit, st.NewestIndex())
	var rest []store.Ref
	for _, ref := range refs {
		if ref.Index > committed && ref.Index <= st.Log().LastIndex() { // a later leader may have replaced the entry
			rest = append(rest, ref)
			continue
		}
		m, err := st.Message(ref)
		if errors.Is(err, store.ErrMessageNotFound) || store.IsDamage(err) {
			rest = append(rest, ref)
			continue
		}
		if err == nil {
			err = f(m)
		}
		if err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// complete adds the messages that the set's successor lacks to its store, as far as the other copies have them.
func (p *Plan) complete(s *Set, successor *store.Store) error {
	err := p.readLacking(s, func(m store.Message) error { return successor.Add([]store.Message{m}) })
	if err != nil {
		return err
	}
	return successor.Flush()
}
