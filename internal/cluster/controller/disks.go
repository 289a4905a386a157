package controller

import (
	"fmt"
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// A replica is placed only on a disk that has room for its files, and never on a node whose free space is unknown.

// fits reports whether the node may store a replica of the set, and has room for it.
func (s *ClusterView) fits(p *NodeView, set api.SetID) bool {
	return !p.Full && s.Size(set) <= p.FreeBytes && !s.lacksKey(p)
}

// lacksKey reports whether a node gets no new replicas, because it would store them as plaintext. The target of a drain
// is exempt: the operator had to confirm its settings.
func (s *ClusterView) lacksKey(p *NodeView) bool {
	return p.Keyless && !slices.ContainsFunc(s.Nodes, func(o NodeView) bool { return o.Draining && o.DrainTarget == p.Node })
}

// Size returns the size in bytes of the set's largest replica. Smaller replicas may still be catching up.
func (s *ClusterView) Size(set api.SetID) (bytes uint64) {
	for i := range s.Nodes {
		bytes = max(bytes, s.Nodes[i].Stored[set])
	}
	return bytes
}

// HasAll reports whether node has at least one replica, and target already has a replica of every set that node holds.
func (s *ClusterView) HasAll(node, target api.NodeID) bool {
	return s.holds(node) && !slices.ContainsFunc(s.Sets, func(set api.Set) bool {
		return slices.Contains(set.Replicas, node) && !slices.Contains(set.Replicas, target)
	})
}

// MissingBytes returns how many bytes target must copy to replace node, and how many bytes target has free.
func (s *ClusterView) MissingBytes(node, target api.NodeID) (bytes, room uint64) {
	for _, set := range s.Sets {
		if slices.Contains(set.Replicas, node) && !slices.Contains(set.Replicas, target) {
			bytes += s.Size(set.ID)
		}
	}
	return bytes, s.node(target).FreeBytes
}

// CopyProgress returns the total number of bytes that the move's new replicas must copy, and how many they have copied.
func (s *ClusterView) CopyProgress(m *Move) (all, done uint64) {
	if m.Current == nil { // the set is new
		return 0, 0
	}
	size := s.Size(m.Set)
	for _, id := range m.Wanted {
		if !slices.Contains(m.Current, id) {
			all += size
			done += min(s.node(id).Stored[m.Set], size)
		}
	}
	return all, done
}

// Risk describes, for the operator, which failure the set cannot tolerate during or after the move. It returns "" if any one of the
// set's nodes may fail.
func (s *ClusterView) Risk(m *Move) string {
	down := len(m.Current) - s.up(m.Current)
	switch {
	case m.Current == nil:
		return ""
	case len(m.Wanted) < api.DefaultReplicas && len(m.Wanted) < len(m.Current):
		if len(m.Wanted) == 1 {
			return "afterwards there is only one copy, and the set is unavailable if its node fails"
		}
		return fmt.Sprintf("afterwards there are %d copies, and the set is unavailable if either node fails", len(m.Wanted))
	case s.majorityZone(m.Wanted) != "" && s.majorityZone(m.Current) == "":
		return fmt.Sprintf("afterwards most replicas are in zone %s, and the set is unavailable if that zone fails", s.majorityZone(m.Wanted))
	case len(m.Wanted) < len(m.Current) && len(m.Wanted) < s.wantedReplicas(m.Set):
		return fmt.Sprintf("afterwards there are %d copies, and the set is unavailable if two of its nodes fail", len(m.Wanted))
	case (len(m.Current)-1)/2 <= down:
		return "until the move ends, the set is unavailable if another of its nodes fails"
	}
	return ""
}

// applyMove updates the view to the state after the move has completed.
func (s *ClusterView) applyMove(m *Move) {
	if m.Current == nil {
		s.Sets = append(s.Sets, api.Set{ID: m.Set, Replicas: m.Wanted})
		s.Next++
		return
	}
	size := s.Size(m.Set)
	for i := range s.Nodes {
		p := &s.Nodes[i]
		was, is := slices.Contains(m.Current, p.Node), slices.Contains(m.Wanted, p.Node)
		if was == is {
			continue
		}
		p.Stored = maps.Clone(p.Stored)
		if have := p.Stored[m.Set]; was {
			p.FreeBytes += have
			delete(p.Stored, m.Set)
		} else {
			p.FreeBytes -= min(size-min(have, size), p.FreeBytes)
			if p.Stored == nil {
				p.Stored = map[api.SetID]uint64{}
			}
			p.Stored[m.Set] = size
		}
	}
	i := slices.IndexFunc(s.Sets, func(o api.Set) bool { return o.ID == m.Set })
	if len(m.Current) == len(m.Wanted) && !slices.ContainsFunc(m.Wanted, func(id api.NodeID) bool { return !slices.Contains(m.Current, id) }) {
		s.Sets[i].Preference.Since = s.Now
	}
	s.Sets[i].Replicas, s.Sets[i].Wanted = m.Wanted, nil
}

// Stuck returns a set whose replica stays on the draining node because no other disk has room for it, or nil if there is none. Call
// it on the view that Plan returns.
func (s *ClusterView) Stuck(node api.NodeID) *api.Set {
	for i := range s.Sets {
		set := &s.Sets[i]
		if at := slices.Index(set.Replicas, node); at >= 0 && s.blockedByDiskSpace(set, slices.Delete(slices.Clone(set.Replicas), at, at+1)) {
			return set
		}
	}
	return nil
}

// blockedByDiskSpace reports whether some node could hold a replica of the set in addition to others, if only its disk had room.
func (s *ClusterView) blockedByDiskSpace(set *api.Set, others []api.NodeID) bool {
	return slices.ContainsFunc(s.Nodes, func(p NodeView) bool {
		return p.Up && !p.Draining && !slices.Contains(others, p.Node) && !slices.Contains(set.Replicas, p.Node) &&
			!s.fits(&p, set.ID) && !s.lacksKey(&p)
	})
}
