// Package drift compares the settings that must agree between the nodes of a cluster, and between two linked sites. It also writes
// the configuration of a new node, which has those settings. It is pure: package config describes the settings of one node, and
// package settings collects these descriptions from the nodes.
package drift

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// Setting describes one setting of one node. Nodes send it to each other as JSON. It never contains a secret, but its digests can
// confirm a guess of one, so it must not appear in a response of the admin API.
type Setting struct {
	Name   string          `json:"name"`
	Value  string          `json:"value,omitempty"`  // in the syntax of a flag; empty if Hidden
	Hidden bool            `json:"hidden,omitempty"` // it has a value that is a secret, or may contain one
	Public bool            `json:"public,omitempty"` // the value is a number or one of a few words, so any caller may see it
	Impact adminapi.Impact `json:"impact,omitempty"`

	// Digest must be equal on the nodes of one cluster, and SiteDigest on the nodes of different sites. An empty digest is not compared.
	Digest     string `json:"digest,omitempty"`
	SiteDigest string `json:"siteDigest,omitempty"`
	// Rank orders the values. A node with a higher rank can do everything, or has every protection, that one with a lower rank has.
	Rank int64 `json:"rank,omitempty"`
	// Storage is set only for StorageEncryption.
	Storage api.NodeStorage `json:"storage,omitzero"`

	// For the configuration of a new node:
	Default    bool   `json:"-"` // the new node need not be given the value
	Step       string `json:"-"` // what the operator must do with the file that Value names
	SecretFile string `json:"-"` // for a Hidden value, the file from which the new node should read it; empty if the setting has no file
}

// Node has the settings of one node.
type Node struct {
	ID       api.NodeID `json:"id"`
	Settings []Setting  `json:"settings"`
}

// Site has the settings of the nodes of one cluster.
type Site struct {
	Name  string `json:"name"`
	Nodes []Node `json:"nodes"` // ascending
	// Unchecked lists the nodes that have not reported their settings.
	Unchecked []api.NodeID `json:"unchecked,omitempty"`
	// Recorded has what the metadata says about the encryption of those nodes.
	Recorded map[api.NodeID]api.NodeStorage `json:"recorded,omitempty"`
}

// StorageEncryption is the setting whose value, on or off, says whether a node encrypts its files.
const StorageEncryption = "storage.encryption"

// TLSRequired is the setting whose value says whether a node refuses clients without TLS. It counts as Default only if
// it is not written and the node has no certificate.
const TLSRequired = "tls.required"

// Unencrypted lists the nodes that have reported their settings, and do not encrypt their files.
func (s Site) Unencrypted() (nodes []api.NodeID) {
	for _, n := range s.Nodes {
		if !slices.ContainsFunc(n.Settings, func(s Setting) bool { return s.Name == StorageEncryption && s.Value == "on" }) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

// Redacted returns a copy for a caller without operator permissions. It hides every value that is not Public, because addresses,
// paths and user names help an attacker, and some providers put a token into a user name or the path of a URL.
func (s Site) Redacted() Site {
	s.Nodes = slices.Clone(s.Nodes)
	for i, node := range s.Nodes {
		settings := slices.Clone(node.Settings)
		for j, setting := range settings {
			if setting.Value != "" && !setting.Public {
				settings[j].Value, settings[j].Hidden = "", true
			}
		}
		s.Nodes[i].Settings = settings
	}
	return s
}

// sample is one node's value of a setting.
type sample struct {
	*Setting
	node   api.NodeID
	remote bool // the node is at the other site
}

func (a sample) differs(b sample) bool {
	x, y := a.Digest, b.Digest
	if a.remote != b.remote {
		x, y = a.SiteDigest, b.SiteDigest
	}
	return x != "" && y != "" && x != y
}

// worseThan reports whether work that moves from b's node to a's node may lose messages or have less protection.
func (a sample) worseThan(b sample) bool {
	return (b.Impact == adminapi.ImpactMessages || b.Impact == adminapi.ImpactSecurity) && a.differs(b) && a.Rank <= b.Rank
}

// Compare lists the settings in which a node of here differs from another node of either site. there is empty without a second site.
func Compare(here, there Site) []adminapi.SettingDifference {
	return differences(here, there, func(a, b sample) bool { return !a.remote && a.differs(b) })
}

// AgainstNode lists the differences that may lose messages or lower security if node takes over the replicas of leaving.
// A setting that leaving lacks is compared only with the nodes that stay, if there are any. So a correct node can replace one with
// an incomplete configuration.
func AgainstNode(here Site, node, leaving api.NodeID) []adminapi.SettingDifference {
	othersStay := slices.ContainsFunc(here.Nodes, func(n Node) bool { return n.ID != node && n.ID != leaving })
	return differences(here, Site{}, func(a, b sample) bool {
		ignored := othersStay && b.node == leaving && b.Value == "" && !b.Hidden
		return a.node == node && !ignored && a.worseThan(b)
	})
}

// AgainstSite lists the differences that may lose messages or lower security if there becomes active in place of here.
// That includes differences among the nodes of there.
func AgainstSite(here, there Site) []adminapi.SettingDifference {
	return differences(here, there, func(a, b sample) bool { return a.remote && a.worseThan(b) })
}

// differences describes each setting that has two samples for which counts is true.
func differences(here, there Site, counts func(a, b sample) bool) []adminapi.SettingDifference {
	var names []string
	samples := map[string][]sample{}
	for i, site := range []Site{here, there} {
		for _, node := range site.Nodes {
			for j := range node.Settings {
				s := &node.Settings[j]
				if samples[s.Name] == nil {
					names = append(names, s.Name)
				}
				samples[s.Name] = append(samples[s.Name], sample{s, node.ID, i == 1})
			}
		}
	}
	list := []adminapi.SettingDifference{}
	for _, name := range names {
		all, found, bothSites := samples[name], false, false
		for _, a := range all {
			for _, b := range all {
				if counts(a, b) {
					found, bothSites = true, bothSites || a.remote || b.remote
				}
			}
		}
		switch {
		case bothSites:
			list = append(list, describe(all, here.Name, there.Name))
		case found:
			list = append(list, describe(slices.DeleteFunc(all, func(s sample) bool { return s.remote }), "", ""))
		}
	}
	return list
}

// describe groups the samples of one setting by site and value.
func describe(samples []sample, here, there string) adminapi.SettingDifference {
	d := adminapi.SettingDifference{Setting: samples[0].Name, Impact: samples[0].Impact}
	var digests []string // numbers the values that cannot be told apart by their text
	for _, s := range samples {
		if s.Digest == "" {
			continue
		}
		value := adminapi.SettingValue{Value: strconv.Quote(s.Value), Site: here}
		if s.remote {
			value.Site = there
		}
		ambiguous := slices.ContainsFunc(samples, func(o sample) bool { return o.Value == s.Value && o.Digest != s.Digest })
		switch {
		case s.Hidden:
			value.Value = fmt.Sprintf("hidden value %d", number(&digests, s.Digest))
		case s.Value == "":
			value.Value = "not set"
		case ambiguous:
			value.Value += fmt.Sprintf(" with content %d", number(&digests, s.Digest))
		}
		i := slices.IndexFunc(d.Values, func(v adminapi.SettingValue) bool { return v.Value == value.Value && v.Site == value.Site })
		if i < 0 {
			i, d.Values = len(d.Values), append(d.Values, value)
		}
		d.Values[i].Nodes = append(d.Values[i].Nodes, s.node)
	}
	return d
}

// number returns the position of digest in seen, from 1. It adds a digest that is missing.
func number(seen *[]string, digest string) int {
	if !slices.Contains(*seen, digest) {
		*seen = append(*seen, digest)
	}
	return slices.Index(*seen, digest) + 1
}

// Summary joins the descriptions of differences for an error message.
func Summary(list []adminapi.SettingDifference) string {
	var text strings.Builder
	for i := range list {
		if i > 0 {
			text.WriteString(". Also, ")
		}
		text.WriteString(list[i].What())
	}
	return text.String()
}
