package set

// Pressure is how short of memory a node is. It is a set of flags.
type Pressure uint8

// Values of Pressure.
const (
	MemoryOK     Pressure = 0
	MemoryLow    Pressure = 1             // new groups are combined
	MemoryFull   Pressure = 2 | MemoryLow // large shards refuse messages that would take memory
	ReceivedFull Pressure = 4             // the messages that are received but not deleted must not become more

	// These are reported only together with a budget.

	MemoryExhausted Pressure = 8 | MemoryFull // small shards refuse those messages too
	DueTimesFull    Pressure = 16             // large shards round long delays

	// This adds no budget, because holes must not change which shards are large.

	HolesFull Pressure = 32 // jobs add no holes
)

// Has reports whether p includes all flags of q.
func (p Pressure) Has(q Pressure) bool { return p&q == q }

// SmallerBudget returns the smaller of two budgets, of which 0 stands for none.
func SmallerBudget(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// reportPeerPressure passes the combined pressure of the present peers to the machine. Unlike with disks, a majority with
// room is not enough, because every replica applies every entry.
func (r *Replica) reportPeerPressure(now Now) {
	user, ok := r.machine.(MemoryUser)
	if !ok {
		return
	}
	combined, budget := MemoryOK, int64(0)
	for _, p := range r.disks.peers {
		if p.present(now) {
			combined |= p.memory
			budget = SmallerBudget(budget, p.budget)
		}
	}
	user.SetPeerPressure(combined, budget)
}
