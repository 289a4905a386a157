package doctor

import (
	"cmp"
	"slices"
)

// Finding is one problem, with its consequences and advice for the operator.
type Finding struct {
	Level   Level  `json:"level"`
	Subject string `json:"subject"` // node, set or file, with the offset
	What    string `json:"what"`    // the observation
	Means   string `json:"means"`   // its consequences
	Do      string `json:"do"`      // what the operator should do
}

// Level is the severity of a finding.
type Level string

// The levels, the worst first.
const (
	Error   Level = "error"   // something does not work, or data is at risk
	Warning Level = "warning" // it works, but is degraded or will soon fail
	Notice  Level = "notice"  // it works, but without a protection or spare capacity; only in the lists named Unprotected
)

// Report is the result of checking one directory or node.
type Report struct {
	Subject  string    `json:"subject"`
	Checked  []string  `json:"checked"`  // the checks that were made
	Findings []Finding `json:"findings"` // the worst first
	// Unprotected lists the protections that the cluster is missing; see unprotected. It is set only in the report of the node that
	// was asked directly.
	Unprotected []Finding `json:"unprotected,omitempty"`
	// Unchecked lists what could not be checked, and why. If it is not empty, a report without findings does not prove health.
	Unchecked []string `json:"unchecked,omitempty"`
}

// add appends findings, skipping duplicates.
func (r *Report) add(list ...Finding) {
	for _, f := range list {
		if !slices.Contains(r.Findings, f) {
			r.Findings = append(r.Findings, f)
		}
	}
}

// finish sorts the findings by severity, the worst first.
func (r *Report) finish() {
	if r.Findings == nil {
		r.Findings = []Finding{}
	}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return cmp.Compare(a.Level, b.Level) }) // "error" < "warning"
}

// mergeFindings combines findings that differ only in their subject, such as the same finding on several nodes.
func mergeFindings(list []Finding) []Finding {
	out := []Finding{}
	for _, f := range list {
		same := func(o Finding) bool {
			return o.Level == f.Level && o.What == f.What && o.Means == f.Means && o.Do == f.Do
		}
		if i := slices.IndexFunc(out, same); i >= 0 {
			out[i].Subject += ", " + f.Subject
			continue
		}
		out = append(out, f)
	}
	return out
}
