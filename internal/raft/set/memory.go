package set

// Pressure is how short of memory a node is. It is a set of flags.
type Pressure uint8

// Values of Pressure.
const (
	MemoryOK     Pressure = 0
	MemoryLow    Pressure = 1             // new groups are combined
	MemoryFull   Pressure = 2 | MemoryLow // messages that would take memory are refused
	ReceivedFull Pressure = 4             // the messages that are received but not deleted must not become more
)

// Has reports whether p includes all flags of q.
func (p Pressure) Has(q Pressure) bool { return p&q == q }

// MemoryUser is a Machine whose leader limits the growth of its state.
type MemoryUser interface {
	// ReportedPressure returns the pressure of this node, for the other replicas.
	ReportedPressure() Pressure
	// SetPeerPressure is called on the leader at each tick, with the combined pressure of the other replicas.
	SetPeerPressure(Pressure)
}

// reportPeerPressure passes the combined pressure of the present peers to the machine. Unlike with disks, a majority with
// room is not enough, because every replica applies every entry.
func (r *Replica) reportPeerPressure(now Now) {
	user, ok := r.machine.(MemoryUser)
	if !ok {
		return
	}
	combined := MemoryOK
	for _, p := range r.disks.peers {
		if p.present(now) {
			combined |= p.memory
		}
	}
	user.SetPeerPressure(combined)
}
