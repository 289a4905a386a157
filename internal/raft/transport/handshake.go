package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// hello is the first frame on a connection, sent by the dialler. Its payload, little endian:
//
//	0          8         10     11     12        20       28       36
//	+----------+---------+------+------+---------+--------+--------+
//	| "cmqpeer"| version | kind | zero | cluster | from   | to     |
//	| 0        | u16 = 1 | u8   | u8   | u64     | u64    | u64    |
//	+----------+---------+------+------+---------+--------+--------+
//
// The dialler's NodeInfo follows (node_info.go). cluster is the stamp, the cluster number in file headers.
//
// The acceptor answers with a welcome frame, which has its own NodeInfo if the dialler sent one, or with a refusal that gives the
// reason. Data that is not a hello gets no answer.
type hello struct {
	version uint16
	kind    kind
	cluster uint64
	from    api.NodeID
	to      api.NodeID
	self    NodeInfo
}

const (
	helloMagic   = "cmqpeer\x00"
	helloVersion = 1
	helloSize    = 36
)

var (
	errNotHello = errors.New("does not use the cmq peer protocol")
	errRemoved  = errors.New("the node was removed from the cluster after it connected")
)

func (h hello) encode() []byte {
	b := append(make([]byte, 0, helloSize), helloMagic...)
	b = binary.LittleEndian.AppendUint16(b, h.version)
	b = append(b, byte(h.kind), 0)
	b = binary.LittleEndian.AppendUint64(b, h.cluster)
	b = binary.LittleEndian.AppendUint64(b, uint64(h.from))
	b = binary.LittleEndian.AppendUint64(b, uint64(h.to))
	return h.self.append(b)
}

func parseHello(b []byte) (hello, error) {
	if len(b) < helloSize || string(b[:8]) != helloMagic {
		return hello{}, errNotHello
	}
	h := hello{
		version: binary.LittleEndian.Uint16(b[8:]),
		kind:    kind(b[10]),
		cluster: binary.LittleEndian.Uint64(b[12:]),
		from:    api.NodeID(binary.LittleEndian.Uint64(b[20:])),
		to:      api.NodeID(binary.LittleEndian.Uint64(b[28:])),
	}
	var err error
	h.self, err = parseNodeInfo(b[helloSize:])
	return h, err
}

// errNoCluster refuses cluster members while this node has not joined a cluster yet. Every new node passes through this state.
var errNoCluster = errors.New("does not belong to a cluster yet")

// check returns the reason why this node refuses a hello, or nil. own is nil while the node belongs to no cluster. admits decides
// which nodes may connect.
func (h hello) check(node api.NodeID, own *membership, admits func(hello) bool) error {
	switch {
	case h.version != helloVersion:
		return fmt.Errorf("the connecting node uses peer protocol version %d, but this node uses version %d", h.version, helloVersion)
	case h.to != node && h.kind == discovery:
		return fmt.Errorf("the connecting node expects node %d at this address, but this is node %d; check the peer addresses", h.to, node)
	case h.kind == discovery:
		return nil
	case own == nil:
		return fmt.Errorf("node %d %w", node, errNoCluster)
	case h.cluster == own.stamp && slices.Contains(own.former, h.self.id(h.cluster)):
		return fmt.Errorf("%snode %d, which was declared lost; the cluster's id is now %016x instead of %016x", leftBehind, h.from, own.self.id(own.stamp), h.self.id(h.cluster))
	case h.cluster != own.stamp || h.self.id(h.cluster) != own.self.id(own.stamp):
		return fmt.Errorf("the connecting node belongs to cluster %016x, but this node belongs to cluster %016x", h.self.id(h.cluster), own.self.id(own.stamp))
	case h.to != node:
		return fmt.Errorf("the connecting node expects node %d at this address, but this is node %d; check the peer addresses", h.to, node)
	case h.kind >= kinds:
		return fmt.Errorf("unknown kind of connection %d", h.kind)
	case own.removed != nil && own.removed(h.from):
		return fmt.Errorf("%snode %d", removed, h.from)
	case h.from == node || !admits(h):
		return fmt.Errorf("node %d is not a peer of node %d", h.from, node)
	}
	return own.checkLevel(node, h.from, &h.self)
}

// sendHello performs the dialler's side of the handshake and returns the acceptor's NodeInfo.
func (w *wire) sendHello(h hello) (NodeInfo, error) {
	if err := w.send(typeHello, h.encode()); err != nil {
		return NodeInfo{}, err
	}
	head, payload, err := w.read()
	switch {
	case err != nil:
		return NodeInfo{}, fmt.Errorf("no answer to the handshake: %w", err)
	case head.typ == typeRefused:
		return NodeInfo{}, &RefusedError{Node: h.to, Why: string(payload)}
	case head.typ != typeWelcome:
		return NodeInfo{}, fmt.Errorf("no answer to the handshake: %w", errFrameType)
	}
	w.limit = h.kind.payloadLimit()
	w.reading = taggedValue(payload, tagClock)
	return parseNodeInfo(payload)
}

// RefusedError holds the reason that another node gave for refusing a connection.
type RefusedError struct {
	Node api.NodeID
	Why  string
}

func (e *RefusedError) Error() string { return fmt.Sprintf("refused by %s: %q", peerID(e.Node), e.Why) }

// acceptHello performs the acceptor's side of the handshake. register is called for a valid hello and may still refuse it. It runs
// before the welcome is sent, so two consecutive connections are registered in the order in which they were dialled. After an error
// the caller must close the connection.
func (w *wire) acceptHello(node api.NodeID, own *membership, admits func(hello) bool, register func(hello) error) (hello, error) {
	head, payload, err := w.read()
	if err != nil {
		return hello{}, fmt.Errorf("%w: %w", errNotHello, err)
	}
	h, err := parseHello(payload)
	if err != nil || head.typ != typeHello {
		return hello{}, errNotHello
	}
	if err = h.check(node, own, admits); err == nil {
		err = register(h)
	}
	switch {
	case errors.Is(err, errRemoved), errors.Is(err, errPlain):
		return h, err
	case err != nil:
		return h, errors.Join(err, w.send(typeRefused, []byte(err.Error())))
	}
	w.limit = h.kind.payloadLimit()
	var self []byte
	if own != nil && h.self != (NodeInfo{}) {
		self = own.self.append(nil)
	}
	if self != nil && h.kind.carriesCalls() && w.reading != nil {
		self = append(append(self, tagClock, byte(len(w.reading))), w.reading...)
	}
	return h, w.send(typeWelcome, self)
}
