package api

// IndexIncrement is the number of log entries that a set is assumed to have lost when it goes back in time. It covers
// fifty days at a thousand entries per second. The index space allows about 250 such increments.
const IndexIncrement = 1 << 32

// CountersPerEntry is how far a shard's counters advance for each skipped log entry. One IndexIncrement then covers 34
// billion messages of a shard, and takes only a 32nd of the range of a failover epoch.
const CountersPerEntry = 8

// NumberGap says how many numbers a set skips when it continues from an older state. Other sets and clients remember
// the numbers of the lost history, and would mistake new messages for old ones. internal/ops/DESIGN.md lists them.
type NumberGap struct {
	Entries uint64 // log indexes, which are part of message ids
	// OthersAhead means that other sets may have received something from the lost history. That is so in a recovery,
	// but not in a restore, which takes all sets back to one moment.
	OthersAhead bool
}

// NewNumberGap returns a gap that is wider than this many lost histories. Its random part separates clusters that
// continue from the same state without knowing of each other, as when a backup is restored twice.
func NewNumberGap(histories int, random uint64) NumberGap {
	return NumberGap{Entries: uint64(histories)*IndexIncrement + random%(IndexIncrement/64)}
}

// Histories returns the argument of NewNumberGap.
func (g NumberGap) Histories() uint64 { return g.Entries / IndexIncrement }

// Counters returns the gap in transfer numbers, receipt handles and session epochs.
func (g NumberGap) Counters() uint64 { return g.Entries * CountersPerEntry }
