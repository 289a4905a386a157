package random

// circumstances are the facts about a finding by which a known fault is recognized.
type circumstances struct {
	slowLeader bool // the leader of the queue replicates over a slow link
}

// knownFaults lists the faults of the product that are not fixed yet. Their findings are counted, and fail no run,
// unless CMQ_RANDOM_FIND has the fault's name. Each has a script of its name in testdata/known. With the fix,
// delete the row and move the script to testdata.
var knownFaults = []struct {
	name     string
	explains func(finding) bool
}{
	// A leader with a narrow link needs more than availabilityLimit to recover from a burst.
	{"narrow-leader-recovers-late", func(f finding) bool { return f.rule == unavailable && f.slowLeader }},
}
