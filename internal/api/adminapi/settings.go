package adminapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Impact says what can happen while nodes have different values of a setting.
type Impact string

// The impacts.
const (
	ImpactMessages Impact = "messages" // messages are not delivered
	ImpactSecurity Impact = "security" // some nodes have less protection than others
	ImpactClients  Impact = "clients"  // some nodes refuse requests that others accept
	ImpactBehavior Impact = "behavior" // nodes only behave differently
)

// CompareSettings is a parameter of GetState. With it, the node fills in State.Settings.
const CompareSettings = "settings"

// Settings is the result of comparing the settings that must agree. It contains no secret and no hash of a secret.
type Settings struct {
	Differences []SettingDifference `json:"differences"`
	// Unchecked names the nodes that could not be compared, because they do not answer.
	Unchecked []string `json:"unchecked,omitempty"`
	// UnmetEncryption is nil if no queue or topic asks for encryption, or all nodes of both sites encrypt their files.
	UnmetEncryption *UnmetEncryption `json:"unmetEncryption,omitempty"`
	// KeysElsewhere is empty unless some node of either site is known to need a storage key.
	KeysElsewhere []KeyUse `json:"keysElsewhere,omitempty"`
}

// SettingDifference is a setting that must agree, and does not.
type SettingDifference struct {
	Setting string         `json:"setting"`
	Impact  Impact         `json:"impact"`
	Values  []SettingValue `json:"values"`
}

// SettingValue is one value of a setting, and the nodes that have it.
type SettingValue struct {
	Value string       `json:"value"`          // for people: the value in quotes, "not set", or a description if it may be secret
	Site  string       `json:"site,omitempty"` // the site of the nodes; empty unless the sites differ
	Nodes []api.NodeID `json:"nodes"`
}

// Harmful reports whether the difference can make a request or a delivery fail, or lowers security.
func (d *SettingDifference) Harmful() bool { return d.Impact != ImpactBehavior }

// What describes the difference in one line.
func (d *SettingDifference) What() string {
	var values []string
	for _, v := range d.Values {
		nodes := strings.Join(strings.Fields(strings.Trim(fmt.Sprint(v.Nodes), "[]")), ", ")
		if v.Site != "" {
			nodes += " of " + v.Site
		}
		values = append(values, fmt.Sprintf("%s on node %s", v.Value, nodes))
	}
	return fmt.Sprintf("the setting %s differs: %s", d.Setting, strings.Join(values, "; "))
}

// Means describes the consequence of the difference.
func (d *SettingDifference) Means() string {
	switch d.Impact {
	case ImpactMessages:
		return "Some nodes may be unable to deliver messages that other nodes deliver."
	case ImpactSecurity:
		return "Some nodes have less protection than others."
	case ImpactClients:
		return "Some nodes may refuse requests, URLs or ARNs that other nodes accept."
	}
	return "The cluster behaves differently, depending on the node that serves a request or leads a replica set."
}

// Do tells the operator how to end the difference.
func (d *SettingDifference) Do() string {
	if slices.ContainsFunc(d.Values, func(v SettingValue) bool { return v.Site != "" }) {
		return "Set the same value on all nodes of both sites, and restart the changed nodes one at a time."
	}
	return "Set the same value on all nodes, and restart the changed nodes one at a time."
}

// NodeConfig is the configuration file for a node that is about to join.
type NodeConfig struct {
	YAML  string   `json:"yaml"`
	Steps []string `json:"steps"` // what the operator must do before the node can start, such as copying files
}
