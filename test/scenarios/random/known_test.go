package random

// circumstances are the facts about a finding by which a known fault is recognized.
type circumstances struct{}

// knownFaults lists the faults of the product that are not fixed yet. Their findings are counted, and fail no run,
// unless CMQ_RANDOM_FIND has the fault's name. Each has a script of its name in testdata/known. With the fix,
// delete the row and move the script to testdata.
var knownFaults = []struct {
	name     string
	explains func(finding) bool
}{}
