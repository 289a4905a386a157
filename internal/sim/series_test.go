package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSummaryAddsUp(t *testing.T) {
	one, other := NewSummary(), NewSummary()
	one.Run(Config{Seed: 50, Steps: 300}) // runs twice
	other.Run(Config{Seed: 51, Steps: 300})
	other.Failed = append(other.Failed, Failure{Seed: 3})
	one.Failed = append(one.Failed, Failure{Seed: 4})
	events, ok := one.Events+other.Events, one.OK+other.OK
	one.Merge(other)
	if one.Seeds != 2 || one.Twice != 1 || one.Events != events || one.OK != ok || one.Hits["leaders"] == 0 {
		t.Errorf("%+v", one)
	}
	if len(one.Failed) != 2 || one.Failed[0].Seed != 3 {
		t.Errorf("failures %v", one.Failed)
	}
	for _, row := range one.Rows() {
		if len(row) != 2 || row[0] == "" || row[1] == "" && row[0] != "faults" {
			t.Errorf("row %q", row)
		}
	}
}

func TestSummaryCountsExemptionsOfCheckerAndOracle(t *testing.T) {
	const (
		ofChecker = "a missing message had a delete with an unknown outcome"
		ofOracle  = "a replica stopped on a faulty disk"
	)
	total, want := NewSummary(), map[string]int{}
	for seed := uint64(1); want[ofChecker] == 0 || want[ofOracle] == 0; seed++ {
		require.Less(t, seed, uint64(50), "only these exemptions have applied: %v", want)
		sum(want, total.Run(Config{Seed: seed, Steps: 4000, Faults: []string{"lostreply", "syncerror"}}).Exemptions)
	}
	require.Equal(t, want, total.Exemptions)
	require.Contains(t, total.Rows(), []string{"exemption", sprint(ofOracle, ": ", want[ofOracle])})
	require.NotContains(t, Run(Config{Seed: 1, Steps: 4000, Faults: []string{}}).Exemptions, ofOracle)
}
