package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// unprotected lists the protections that a cluster is missing, as far as these nodes know. They are separate from the findings and
// do not change the exit code. The operator may have chosen to do without them, and a script that waits for a healthy cluster before
// it finalizes an upgrade would otherwise wait forever.
func unprotected(nodes []*nodeStatus) []Finding {
	var states []*adminapi.State
	for _, a := range nodes {
		if !a.state.Removed && a.state.Waits == "" {
			states = append(states, &a.state)
		}
	}
	return slices.Concat(judgeUpgrade(states), judgeReplicationFactor(states), judgeZones(states),
		noticeSaturatedLinks(states), noticeMemory(states), judgeOpenRules(states), noticeOptionalTLS(states),
		noticeWeakKey(states), noticeIneffective(states), noticeOptOuts(states))
}

// newestMetadata returns the state of the node with the newest metadata among those that match, or nil if none matches.
func newestMetadata(states []*adminapi.State, match func(*adminapi.State) bool) (newest *adminapi.State) {
	for _, s := range states {
		if match(s) && (newest == nil || s.Metadata.Version > newest.Metadata.Version) {
			newest = s
		}
	}
	return newest
}

// featuresOfLevel names the features that a feature level enables.
func featuresOfLevel(level api.ClusterLevel) string {
	listed := fmt.Sprintf("features that docs/upgrade/0.%d.md lists", level)
	if main, ok := mainFeatures[level]; ok {
		return main + ", and the other " + listed
	}
	return "the " + listed
}

// mainFeatures has the features that the doctor names. A level needs no entry.
var mainFeatures = map[api.ClusterLevel]string{}

// judgeUpgrade reports an upgrade that is not finalized. Below the floor, judgeFloor says what to do.
func judgeUpgrade(states []*adminapi.State) []Finding {
	s := newestMetadata(states, func(s *adminapi.State) bool { return s.Upgrade != nil })
	if s == nil || s.Upgrade.Level < api.FloorLevel {
		return nil
	}
	u := s.Upgrade
	var features []string
	for level := u.Level + 1; level <= u.Newest; level++ {
		features = append(features, featuresOfLevel(level))
	}
	means := fmt.Sprintf("Each node can still be rolled back to release %s. ", u.Level.Release())
	means += "These features are not available until the upgrade is finalized: " + strings.Join(features, ", ") + "."
	do := "When you no longer need to roll back, run: cmq cluster version --finalize."
	if len(u.Waits) > 0 {
		do = sentence(strings.Join(u.Waits, "; ")) + " Then run: cmq cluster version --finalize."
	}
	what := fmt.Sprintf("the upgrade is not finalized: the cluster uses feature level %d, and the installed version supports level %d", u.Level, u.Newest)
	return []Finding{{Notice, "cluster", what, means, do}}
}

// judgeReplicationFactor reports the sets that lack the five replicas that the operator has chosen.
func judgeReplicationFactor(states []*adminapi.State) []Finding {
	s := newestMetadata(states, func(*adminapi.State) bool { return true })
	if s == nil || s.Replicas != api.MaxReplicas {
		return nil
	}
	voters := votersOfSets(states)
	maps.DeleteFunc(voters, func(_ api.SetID, nodes []api.NodeID) bool { return len(nodes) == 0 || len(nodes) >= s.Replicas })
	if len(voters) == 0 {
		return nil
	}
	return []Finding{{Notice, api.NameSets(slices.Sorted(maps.Keys(voters))), "fewer than the five replicas that the cluster is set to",
		"These replica sets do not survive the loss of two nodes.", "To see what the new replicas wait for, run: cmq node status."}}
}

// judgeZones reports the sets that have at least half of their replicas in one zone. A node without a zone shares it with no other node.
func judgeZones(states []*adminapi.State) (list []Finding) {
	s := newestMetadata(states, func(s *adminapi.State) bool {
		return slices.ContainsFunc(s.Nodes, func(o adminapi.Node) bool { return o.Zone != "" })
	})
	if s == nil {
		return nil
	}
	zoneOf, zones := map[api.NodeID]string{}, 0
	for i, o := range s.Nodes {
		zoneOf[o.ID] = o.Zone
		if o.Zone == "" || !slices.ContainsFunc(s.Nodes[:i], func(earlier adminapi.Node) bool { return earlier.Zone == o.Zone }) {
			zones++
		}
	}
	do := "The cluster spreads the replicas automatically if cluster.balance is on and the other zones have enough disk space. See: cmq cluster plan."
	if zones < 3 {
		do = "Run nodes in at least three zones (node.zone); cmq node add prints the configuration of a new node."
	}
	if zones == 3 && s.Replicas == api.MaxReplicas {
		do = "Five replicas need two nodes in each of two zones, and one in the third. See: cmq cluster plan."
	}
	voters := votersOfSets(states)
	setsByText := map[string][]api.SetID{}
	for _, id := range slices.Sorted(maps.Keys(voters)) {
		inZone := map[string]int{}
		for _, node := range voters[id] {
			inZone[zoneOf[node]]++
		}
		for zone, replicas := range inZone {
			if zone != "" && replicas > 1 && 2*replicas >= len(voters[id]) {
				text := fmt.Sprintf("%d of %d replicas are in zone %s", replicas, len(voters[id]), zone)
				setsByText[text] = append(setsByText[text], id)
			}
		}
	}
	for _, text := range slices.Sorted(maps.Keys(setsByText)) {
		list = append(list, Finding{Notice, api.NameSets(setsByText[text]), text,
			"If that zone fails, these replica sets lose their majority and stop. If the zone's disks are lost, acknowledged messages can be lost.", do})
	}
	return list
}

// votersOfSets returns the voters of each set. It prefers the leader's view, if the leader is among the states.
func votersOfSets(states []*adminapi.State) map[api.SetID][]api.NodeID {
	voters := map[api.SetID][]api.NodeID{}
	for _, s := range states {
		for i := range s.Sets {
			if t := &s.Sets[i]; t.Leading || voters[t.Set] == nil {
				voters[t.Set] = t.Voters
			}
		}
	}
	return voters
}
