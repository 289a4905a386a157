package api

import "slices"

// WitnessState identifies a site's witness and says how far the site relies on it.
type WitnessState struct {
	ID    uint64       `json:"id,string"` // the same at both sites; new each time a witness is set
	Key   []byte       `json:"key"`       // the witness's key, encrypted with the pair's secret
	Stage WitnessStage `json:"stage"`
}

// WitnessStage is the progress of adding and removing a witness. It only moves forward. In every stage, nodes need leases and a
// forced failover is reported to the witness. No site is in WitnessActive while any node of the other site still serves without a
// lease.
type WitnessStage string

// The stages.
const (
	WitnessJoining WitnessStage = "joining"
	WitnessActive  WitnessStage = "in force" // its leases count, and it replaces the operator's confirmation
	WitnessLeaving WitnessStage = "leaving"
)

// HasActiveWitness reports whether the site's witness is in the stage WitnessActive.
func (s *Sites) HasActiveWitness() bool { return s.WitnessState.Stage == WitnessActive }

// ID returns the SwitchID of s, or 0 if s is nil.
func (s *Switch) ID() SwitchID {
	if s == nil {
		return 0
	}
	return s.SwitchID
}

// InProgress reports whether the switch has not ended. It is false if s is nil.
func (s *Switch) InProgress() bool { return s != nil && s.Ended == 0 }

// SwitchPlan describes what a switchover or failover would do, and the checks that could prevent it. The JSON keys are released
// names, and several differ from the field names.
type SwitchPlan struct {
	Switch        Switch        `json:"switch"`   // Began is set only if the switch was started
	Units         int           `json:"families"` // number of placement units that change sites
	Lag           Lag           `json:"behind"`   // Lag is what the new site is missing. In a forced failover it is the lag at the last contact with the old site.
	Checks        []SwitchCheck `json:"checks"`
	AlreadyActive bool          `json:"already,omitempty"` // of a switchover: all its queues and topics are active at the new site

	// For a forced failover:
	Reachable         bool `json:"reachable,omitempty"` // the old site responds
	Running           bool `json:"running,omitempty"`   // the old site still asks the witness for leases
	Witnessed         bool `json:"witnessed,omitempty"` // the witness guarantees that the old site stops
	OldSiteStandalone bool `json:"wentOn,omitempty"`    // the witness knows that the old site has declared this site gone
	Complete          int  `json:"whole,omitempty"`     // units for which this site has every acknowledged write
	Uninitialized     int  `json:"blank,omitempty"`     // units for which this site has no state

	UninitializedNames string `json:"blankNames,omitempty"` // names of the first few uninitialized units
}

// SwitchCheck is the result of one check that precedes a switch.
type SwitchCheck struct {
	Name      string `json:"name"`
	Problem   string `json:"trouble,omitempty"` // empty if the check passed
	Warning   bool   `json:"warning,omitempty"` // the problem does not prevent the switch
	Transient bool   `json:"passing,omitempty"` // the problem will end without an operator's action
}

// SettingsCheck is the name of the check that compares the configuration of the sites.
const SettingsCheck = "configuration"

// HasProblem reports whether the check with this name has failed or warns.
func (p *SwitchPlan) HasProblem(name string) bool {
	return slices.ContainsFunc(p.Checks, func(c SwitchCheck) bool { return c.Name == name && c.Problem != "" })
}

// FirstBlocker returns the first check that prevents the switch, or nil if there is none.
func (p *SwitchPlan) FirstBlocker() *SwitchCheck {
	for i, c := range p.Checks {
		if c.Problem != "" && !c.Warning {
			return &p.Checks[i]
		}
	}
	return nil
}
