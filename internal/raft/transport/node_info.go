package transport

import (
	"encoding/binary"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// NodeInfo describes a node. Nodes exchange it in every handshake. Only a discovery question has none.
type NodeInfo struct {
	Cluster     uint64 // the cluster's id; 0 means that the id equals the stamp in its file headers
	Directory   uint64 // distinguishes the data directory from others with the same node id
	Incarnation uint64 // distinguishes this process from others
	Addr        string // where other nodes reach it
	Level       uint16 // the highest feature level that the node supports; JoinCluster fills it in
	Version     string // the version of its program
}

// Tags of the NodeInfo fields. Each field is encoded as a tag byte, a length byte and the value. Unknown tags are skipped.
const (
	tagCluster     = 1 // u64, like the next two
	tagDirectory   = 2
	tagIncarnation = 3
	tagAddr        = 4 // text
	tagLevel       = 5 // u16
	tagVersion     = 6 // text
	// 7 said that a node on a plaintext connection could use TLS. Releases before 0.10 still send it.
	tagClock = 8 // i64; no field of NodeInfo, but a reading of the acceptor's clock in the welcome of a call connection
)

// level returns the highest feature level that the node supports.
func (s *NodeInfo) level() api.ProgramLevel { return max(api.ProgramLevel(s.Level), api.FirstLevel) }

// id returns the cluster's id, given the stamp in the cluster's file headers.
func (s *NodeInfo) id(stamp uint64) uint64 {
	if s.Cluster == 0 {
		return stamp
	}
	return s.Cluster
}

func (s *NodeInfo) append(b []byte) []byte {
	value := func(tag byte, v []byte) {
		if len(v) > 0 {
			v = v[:min(len(v), 255)]
			b = append(append(b, tag, byte(len(v))), v...)
		}
	}
	number := func(tag byte, v uint64) {
		if v != 0 {
			value(tag, binary.LittleEndian.AppendUint64(nil, v))
		}
	}
	number(tagCluster, s.Cluster)
	number(tagDirectory, s.Directory)
	number(tagIncarnation, s.Incarnation)
	value(tagAddr, []byte(s.Addr))
	if s.Level != 0 {
		value(tagLevel, binary.LittleEndian.AppendUint16(nil, s.Level))
	}
	value(tagVersion, []byte(s.Version))
	return b
}

func parseNodeInfo(b []byte) (s NodeInfo, err error) {
	for r := codec.NewReader(b); r.Len() > 0; {
		tag, v := r.Byte(), r.Take(int(r.Byte()))
		switch {
		case r.Bad():
			return NodeInfo{}, fmt.Errorf("%w: its node information is truncated", errNotHello)
		case tag == tagAddr:
			s.Addr = string(v)
		case tag == tagVersion:
			s.Version = string(v)
		case tag == tagLevel && len(v) == 2:
			s.Level = binary.LittleEndian.Uint16(v)
		case tag == tagCluster && len(v) == 8:
			s.Cluster = binary.LittleEndian.Uint64(v)
		case tag == tagDirectory && len(v) == 8:
			s.Directory = binary.LittleEndian.Uint64(v)
		case tag == tagIncarnation && len(v) == 8:
			s.Incarnation = binary.LittleEndian.Uint64(v)
		}
	}
	return s, nil
}

// taggedValue returns the value with the given tag from an encoded NodeInfo, or nil.
func taggedValue(b []byte, want byte) []byte {
	for r := codec.NewReader(b); r.Len() > 0 && !r.Bad(); {
		if tag, v := r.Byte(), r.Take(int(r.Byte())); tag == want {
			return v
		}
	}
	return nil
}

// membership describes this node's cluster and its own identity in it.
type membership struct {
	stamp        uint64 // the cluster number in file headers
	self         NodeInfo
	former       []uint64         // the cluster's ids before recoveries that gave up nodes as lost
	clusterLevel api.ClusterLevel // the cluster's feature level; nodes that do not support it are refused

	removed func(api.NodeID) bool // may be nil
}

// leftBehind is the prefix of the refusal for a node whose cluster was recovered without it.
const leftBehind = "the cluster was recovered without "

// removed is the prefix of the refusal for a node that an operator has removed from the cluster.
const removed = "the cluster has removed "

// tooOld is the prefix of the refusal for a node that does not support the cluster's feature level.
const tooOld = "this program is too old: "

// checkLevel returns an error if the described node does not support the cluster's feature level, or api.FloorLevel.
//
// A node exits when it is refused with the prefix tooOld. The refusal for the floor must not have that prefix: older
// nodes may still be the majority, and one node that was upgraded by mistake must not stop them.
func (m *membership) checkLevel(self, id api.NodeID, s *NodeInfo) error {
	switch {
	case s.level() < api.ProgramLevel(m.clusterLevel):
		return fmt.Errorf("%snode %d supports feature levels up to %d, but the cluster uses level %d; "+
			"install cmq %s or newer on that node", tooOld, id, s.level(), m.clusterLevel, m.clusterLevel.Release())
	case s.level() < api.FloorLevel:
		return fmt.Errorf("node %d supports feature levels up to %d, but node %d runs cmq %s, which needs level %d: %s",
			id, s.level(), self, m.self.Version, api.FloorLevel, api.AdviceBelowFloor)
	}
	return nil
}
