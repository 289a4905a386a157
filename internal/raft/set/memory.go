package set

// Pressure is how short of memory a node is.
type Pressure uint8

// Levels of Pressure. Each includes the measures of the lower ones.
const (
	MemoryOK        Pressure = iota
	MemoryLow                // new groups are combined
	MemoryFull               // messages that would take memory are refused
	MemoryExhausted          // a shard locks only few messages at a time
)

// MemoryUser is a Machine whose leader limits the growth of its state.
type MemoryUser interface {
	// ReportedPressure returns the pressure of this node, for the other replicas.
	ReportedPressure() Pressure
	// SetPeerPressure is called on the leader at each tick, with the highest pressure of the other replicas.
	SetPeerPressure(Pressure)
}

// reportPeerPressure passes the highest pressure of the present peers to the machine. Unlike with disks, a majority with
// room is not enough, because every replica applies every entry.
func (r *Replica) reportPeerPressure(now Now) {
	user, ok := r.machine.(MemoryUser)
	if !ok {
		return
	}
	highest := MemoryOK
	for _, p := range r.disks.peers {
		if p.present(now) {
			highest = max(highest, p.memory)
		}
	}
	user.SetPeerPressure(highest)
}
