package cmq

import "time"

// ReportUsage tells the leader of set 0 how much a node holds and does, and asks for the same of all nodes. Reply: Payload, a list of Usage.
type ReportUsage struct{ Usage Usage } // of no node: only ask

// Kind implements Call.
func (*ReportUsage) Kind() Kind { return KindReportUsage }

// Usage is how much a node holds and does.
type Usage struct {
	Node      NodeID
	Directory uint64        // number of its data directory
	Room      uint64        // free bytes of its disk, without those that keep it from being full
	Sets      []SetUsage    // with a replica there
	Age       time.Duration // since it was told
}

// SetUsage is a node's replica of one set.
type SetUsage struct {
	Set   SetID
	Bytes uint64 // of its files
	Leads bool
	Rate  uint64 // messages that are stored, given out and deleted a second, while it leads
}
