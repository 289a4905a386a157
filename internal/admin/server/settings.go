package server

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/core/meta"
)

// compareSettings returns State.Settings. It needs neither set 0 nor the other site. Only an operator gets all
// values.
func (h *Membership) compareSettings(ctx context.Context, table *meta.Table, forOperator bool) *adminapi.Settings {
	var unchecked []string
	here := h.CollectSettings(ctx)
	for _, id := range here.Unchecked {
		unchecked = append(unchecked, fmt.Sprintf("node %d", id))
	}
	there, err := h.OtherSiteSettings(ctx)
	if err != nil || there.Name != "" && len(there.Nodes) == 0 {
		unchecked = append(unchecked, "all nodes of "+there.Name)
	}
	for _, id := range there.Unchecked {
		unchecked = append(unchecked, fmt.Sprintf("node %d of %s", id, there.Name))
	}
	if !forOperator {
		here, there = here.Redacted(), there.Redacted()
	}
	return &adminapi.Settings{
		Differences: drift.Compare(here, there), Unchecked: unchecked, UnmetEncryption: unmetEncryption(table, here, there, unchecked, forOperator),
		KeysElsewhere: keysElsewhere(here, there),
	}
}

// keysElsewhere returns Settings.KeysElsewhere.
func keysElsewhere(here, there drift.Site) (list []adminapi.KeyUse) {
	local, remote := here.Storage(), there.Storage()
	usesKeys := func(s api.NodeStorage) bool { return s.Keys != "" || s.Mode == api.EncryptionOn }
	if !slices.ContainsFunc(slices.AppendSeq(slices.Collect(maps.Values(local)), maps.Values(remote)), usesKeys) {
		return nil
	}
	for _, id := range here.Unchecked {
		list = append(list, adminapi.KeyUse{Node: fmt.Sprintf("node %d", id), Keys: local[id].Keys, Unknown: true})
	}
	if there.Name != "" && len(remote) == 0 {
		list = append(list, adminapi.KeyUse{Node: "every node of " + there.Name, Unknown: true})
	}
	for _, id := range slices.Sorted(maps.Keys(remote)) {
		silent, keys := slices.Contains(there.Unchecked, id), remote[id].Keys
		if silent || usesKeys(remote[id]) {
			name := fmt.Sprintf("node %d of %s", id, there.Name)
			list = append(list, adminapi.KeyUse{Node: name, Keys: keys, Unknown: silent || keys == ""})
		}
	}
	return list
}

// maxNamesShown limits the queues and topics that a finding names.
const maxNamesShown = 5

// unmetEncryption returns Settings.UnmetEncryption.
func unmetEncryption(table *meta.Table, here, there drift.Site, unchecked []string, forOperator bool) *adminapi.UnmetEncryption {
	u := &adminapi.UnmetEncryption{Unknown: unchecked}
	for _, id := range here.Unencrypted() {
		u.Nodes = append(u.Nodes, fmt.Sprintf("node %d", id))
	}
	for _, id := range there.Unencrypted() {
		u.Nodes = append(u.Nodes, fmt.Sprintf("node %d of %s", id, there.Name))
	}
	if len(u.Nodes)+len(u.Unknown) == 0 {
		return nil
	}
	add := func(name string, stored api.TextMap) {
		if !stored.AsksForEncryption() {
			return
		}
		u.Count++
		if forOperator && len(u.Names) < maxNamesShown {
			u.Names = append(u.Names, name)
		}
	}
	for _, q := range table.AllQueues() {
		add(q.Name, q.Attributes.SQS.Stored)
	}
	for _, t := range table.AllTopics() {
		add(t.Name, t.SNS.Stored)
	}
	if u.Count == 0 {
		return nil
	}
	return u
}

// nodeConfig serves adminapi.GetNodeConfig.
func (h *membershipHandlers) nodeConfig(ctx context.Context, query url.Values) (adminapi.NodeConfig, error) {
	id, idErr := strconv.ParseUint(query.Get("node"), 10, 16)
	host, port, peerErr := net.SplitHostPort(query.Get("peer"))
	if _, portErr := strconv.ParseUint(port, 10, 16); idErr != nil || id == 0 || peerErr != nil || portErr != nil || host == "" {
		return adminapi.NodeConfig{}, adminapi.Errorf(adminapi.CodeInvalidRequest,
			"give the id of the new node and its peer address, as in node=4&peer=10.0.0.4:7672")
	}
	joiner := drift.Joiner{ID: api.NodeID(id), Host: host, Port: port, Cluster: h.Cluster, Members: h.Meta.Table().Nodes()}
	joiner.OnLoopback = h.OnLoopback
	config := drift.JoinConfig(joiner, drift.Node{ID: h.ID, Settings: h.SharedSettings()})
	for _, d := range drift.Compare(h.CollectSettings(ctx), drift.Site{}) {
		config.Steps = append(config.Steps, fmt.Sprintf("check the value, which is that of node %d, because %s", h.ID, d.What()))
	}
	return config, nil
}

// checkSuccessorSettings refuses a drain to a node whose settings may lose messages or lower security. It returns warnings about what
// could not be compared, and about the differences that it does not refuse. A drain without a successor gets only warnings.
func (h *membershipHandlers) checkSuccessorSettings(ctx context.Context, c *adminapi.NodeChange) (warnings []string, err error) {
	if c.Do != "drain" {
		return nil, nil
	}
	site := h.CollectSettings(ctx)
	for _, id := range site.Unchecked {
		switch {
		case !h.IsResponsive(id) && id != c.Successor: // for example the lost node that is being replaced
		case h.NodeLevel(id).Level == 0 || c.IgnoreSettings || c.Successor == 0: // level 0: it has never been reached
			warnings = append(warnings, fmt.Sprintf("node %d does not report its settings, so they were not compared; check its configuration", id))
		default:
			return nil, adminapi.Errorf(adminapi.CodeUnavailable, "node %d has not reported its settings in time; try again", id)
		}
	}
	harmful := drift.AgainstNode(site, c.Successor, c.Node)
	if len(harmful) > 0 && !c.IgnoreSettings {
		return nil, adminapi.Errorf(adminapi.CodeSettingsDiffer, "node %d cannot take the replicas of node %d, because that could lose messages or "+
			"lower security: %s. Correct the configuration and restart the node, or add --ignore-settings", c.Successor, c.Node, drift.Summary(harmful))
	}
	for _, d := range drift.Compare(site, drift.Site{}) {
		warnings = append(warnings, d.What())
	}
	return warnings, nil
}
