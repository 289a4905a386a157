package api

import (
	"errors"
	"math"
	"slices"
	"strings"
	"time"
)

// SiteID identifies a cluster within a linked pair. It is derived from the setting site.number at bootstrap (see SiteOfNumber). Each
// SiteID has its own range of set numbers, so the two sites never assign the same message id.
type SiteID uint8

// The lowest and the highest SiteID.
const (
	FirstSite SiteID = 1
	LastSite  SiteID = 9
)

// The first site has the set numbers below firstSiteSetLimit. Each other site has setsPerSite numbers above that limit. This keeps
// message ids below 2^63.
const (
	firstSiteSetLimit SetID = 1024
	setsPerSite       SetID = 128
)

// SetRange returns the lowest and the highest number that a data set of the site can have.
func (s SiteID) SetRange() (first, last SetID) {
	if s <= FirstSite {
		return 1, firstSiteSetLimit - 1
	}
	first = firstSiteSetLimit + SetID(s-2)*setsPerSite
	return first, first + setsPerSite - 1
}

// Site returns the site to which a data set belongs.
func (s SetID) Site() SiteID {
	if s < firstSiteSetLimit {
		return FirstSite
	}
	return 2 + SiteID((s-firstSiteSetLimit)/setsPerSite)
}

// GlobalNodeID returns a node number that is unique across both sites, for messages in which nodes of either site can appear. For
// example, node 3 of site 2 is 2000003.
func (s SiteID) GlobalNodeID(id NodeID) NodeID {
	if s <= FirstSite {
		return id
	}
	return NodeID(s)*1_000_000 + id
}

// SiteMode says when a queue or topic of a linked cluster acknowledges a write. The numbers are stored and must not change.
type SiteMode uint8

// The modes, from the weakest to the strictest.
const (
	SiteAsync   SiteMode = iota // when the active site has the write
	SiteDegrade                 // when both sites have it; after some seconds without the other site, when the active site has it
	SiteWait                    // only when both sites have it
)

// SitePolicy is the two-site configuration of a queue or topic.
type SitePolicy struct {
	Mode SiteMode
	Home SiteID // the site at which it was first active; 0 if the cluster is not linked
}

// SwitchID identifies a switchover or failover of a pair of sites; later switches have higher ids. The low four bits are the SiteID
// that started the switch, so ids are unique even if both sites start one at the same time.
type SwitchID uint64

// Next returns an id above o for a switch that the site by starts.
func (o SwitchID) Next(by SiteID) SwitchID { return (o>>4+1)<<4 | SwitchID(by) }

// Origin returns the site that started the switch.
func (o SwitchID) Origin() SiteID { return SiteID(o & 15) }

// Sites is the record of the link in a cluster's metadata. Values are immutable once published. It is stored as JSON, so the keys
// are released names, and several differ from the field names.
type Sites struct {
	Revision uint64 `json:"revision"` // grows with every change

	// LinkedClusterID is the id that this cluster had when it was linked. A restore or a recovery gives the cluster a new id, which
	// then differs from this one. See also WentBack.
	LinkedClusterID uint64 `json:"self,omitempty,string"`

	History SiteHistory `json:"history,omitzero"`
	// PeerLevel is the highest feature level that the other site has reported, or 0.
	PeerLevel ClusterLevel `json:"peerLevel,omitempty"`
	// LongNumbers says that the shared level has been exactly 4, here or at a linked site. FIFO queues may then have
	// issued sequence numbers of 39 digits. It is stored from level 5 on, also without a link.
	LongNumbers bool `json:"longNumbers,omitempty"`
	// PeerEncrypts says that a node of the other site encrypts its files. It is stored from level 5 on.
	PeerEncrypts bool `json:"peerEncrypts,omitempty"`
	// IDSalts is stored from level 5 on, also without a link. Linked sites have the same list: they agree on it
	// when they are linked, and a restored cluster must be unlinked before it serves.
	IDSalts IDSalts `json:"idSalts,omitempty"`

	Other        Site   `json:"other,omitzero"`   // zero: there is no link
	Secret       string `json:"secret,omitempty"` // the pair's secret, encrypted; set before the other site joins
	Paused       bool   `json:"paused,omitempty"` // no messages are replicated over the link
	PauseToggles uint64 `json:"pauses,omitempty"` // changes of Paused; the record with the higher count wins

	Addrs        map[NodeID]string `json:"addrs,omitempty"`   // where this site's nodes listen for the other site
	InvitedUntil int64             `json:"invited,omitempty"` // Unix milliseconds until which another site may join
	Former       []SiteID          `json:"former,omitempty"`  // sites that were linked earlier; see Unused

	// ReachedBlocks has, for the other site and each former site, the highest index block in which that site may have assigned
	// message ids.
	ReachedBlocks map[SiteID]IndexBlock `json:"reached,omitempty"`

	// MetadataOwner is the site that accepts changes of accounts, queues and topics. OwnerSince is the switch that made it the
	// owner. When the records of the two sites differ, the record with the later OwnerSince wins.
	MetadataOwner SiteID   `json:"leader,omitempty"`
	OwnerSince    SwitchID `json:"reign,omitempty"`

	Witness      string       `json:"witness,omitempty"` // host:port; empty: there is none
	WitnessState WitnessState `json:"witnessing,omitzero"`

	Switch   *Switch `json:"switch,omitempty"` // Switch is the newest switchover or failover that was started at this site.
	Failover *Switch `json:"forced,omitempty"` // Failover is the newest forced failover that was started at this site.
	// FailoverAcked is the newest forced failover of the other site that this site has acknowledged: all sets here have demoted the
	// affected placement units.
	FailoverAcked       SwitchID `json:"heeded,omitempty"`
	FailoverAckedByPeer SwitchID `json:"obeyed,omitempty"` // FailoverAckedByPeer is the newest forced failover of this site that the other site has acknowledged.
	// PeerFailover is the newest forced failover of the other site that a node here has learned of. Only its SwitchID and Only are
	// meaningful.
	PeerFailover *Switch `json:"against,omitempty"`

	// Standalone is set when an operator has declared the other site gone, so nothing at this site waits for it. It is cleared when
	// the other site responds again.
	Standalone bool `json:"alone,omitempty"`
	// SyncStateUnknown is set when the other site returns after this site was standalone or has failed over. The mirrors there may
	// not know yet that their active units are degraded, so it is not safe to promote them without a witness or the operator's
	// confirmation.
	SyncStateUnknown bool `json:"untold,omitempty"`
}

// Linked reports whether there is another site.
func (s *Sites) Linked() bool { return s.Other.Number != 0 }

// SharedLevel returns the highest feature level that both this cluster, whose level is own, and the other site are known to have.
// A feature whose data reaches the other site must not be used below its level. The result never decreases for a cluster that has
// queues, because such a cluster accepts no new partner that lacks a feature of this kind.
func (s *Sites) SharedLevel(own ClusterLevel) SharedLevel {
	if !s.Linked() {
		return SharedLevel(own)
	}
	return SharedLevel(min(own, max(s.PeerLevel, featureSites)))
}

// SiteInfoInterval is how often linked sites tell each other their addresses and feature levels.
const SiteInfoInterval = 2 * time.Second

// SiteHistory lets two sites notice that one of them has started from an older copy of its data. Package failover describes the
// protocol.
type SiteHistory struct {
	Count uint64 `json:"count,omitempty"` // this site's history counter
	Seen  uint64 `json:"seen,omitempty"`  // the highest Count that the other site has reported
}

// noCluster is the LinkedClusterID of a site that went back in time. It is stored, and differs from every cluster's id.
const noCluster = math.MaxUint64

// WentBack reports whether this site is known to have lost changes that the other site has seen. It stays true until the sites are
// unlinked.
func (s *Sites) WentBack() bool { return s.LinkedClusterID == noCluster }

// SetWentBack makes WentBack true.
func (s *Sites) SetWentBack() { s.LinkedClusterID = noCluster }

// SetPauseToggles sets PauseToggles and derives Paused from it: the link is paused after an odd number of changes.
func (s *Sites) SetPauseToggles(n uint64) { s.PauseToggles, s.Paused = n, n%2 == 1 }

// Unlinked returns the record that remains after the link ends. Its OwnerSince is the highest SwitchID in s, so that the switches of
// a later link have higher ids than any id that a placement unit has stored.
func (s *Sites) Unlinked() Sites {
	left := Sites{Revision: s.Revision, Addrs: s.Addrs, Former: s.Former, ReachedBlocks: s.ReachedBlocks, OwnerSince: max(s.OwnerSince, s.FailoverAcked)}
	left.IDSalts = s.IDSalts
	if !slices.Contains(s.Former, s.Other.Number) {
		left.Former = append(slices.Clone(s.Former), s.Other.Number)
	}
	for _, sw := range []*Switch{s.Switch, s.Failover, s.PeerFailover} {
		if sw != nil {
			left.OwnerSince = max(left.OwnerSince, sw.SwitchID)
		}
	}
	return left
}

// Site describes a cluster to the other site.
type Site struct {
	Number  SiteID   `json:"number"`
	Name    string   `json:"name"`
	Cluster uint64   `json:"cluster,string"`
	Addrs   []string `json:"addrs"`          // the link's addresses, one for each node
	HTTP    []string `json:"http,omitempty"` // for clients
	TCP     []string `json:"tcp,omitempty"`
}

// Switch is a switchover or a forced failover. It makes the site To active for some queues and topics, or for all. The JSON keys are
// released names, and several differ from the field names.
type Switch struct {
	SwitchID SwitchID  `json:"order"`
	To       SiteID    `json:"to"`
	Forced   bool      `json:"forced,omitempty"`
	Only     []QueueID `json:"only,omitempty"` // the queues and topics; empty: all of them, and the metadata

	// Failback marks a switchover back to the previously active site. Together with Forced it marks an unlink; see EndsLink.
	Failback          bool `json:"back,omitempty"`
	OperatorConfirmed bool `json:"stopped,omitempty"` // OperatorConfirmed is set in a forced failover if an operator has confirmed that the other site is stopped.
	// PeerMayHaveDegraded is set in a forced failover if the other site may have acknowledged writes to SiteWait queues without this
	// site.
	PeerMayHaveDegraded bool `json:"unsure,omitempty"`
	// Committed is set in a forced failover once the other site can no longer acknowledge writes. From then on the failover cannot
	// be aborted.
	Committed bool `json:"cleared,omitempty"`

	Began       int64  `json:"began"`           // Unix milliseconds
	LastContact int64  `json:"heard,omitempty"` // of a forced failover: the last contact with the other site
	Ended       int64  `json:"ended,omitempty"` // 0 while the switch is in progress
	AbortReason string `json:"why,omitempty"`   // empty unless the switch was aborted
}

// UnlinkSwitch returns the forced failover with which an unlinking site fences the other site. It is marked by Failback, which no
// other forced failover has. Sites and witnesses have stored it in this form.
func UnlinkSwitch(order SwitchID, to SiteID, stopped bool, now int64) *Switch {
	return &Switch{SwitchID: order, To: to, Forced: true, Failback: true, OperatorConfirmed: stopped, Began: now}
}

// EndsLink reports whether s was created by UnlinkSwitch. s may be nil.
func (s *Switch) EndsLink() bool { return s != nil && s.Forced && s.Failback }

// LastFailover returns the newest forced failover of this site, or nil if there is none. It ignores the UnlinkSwitch of an unlink
// that has failed or is in progress.
func (s *Sites) LastFailover() *Switch {
	switch {
	case !s.Failover.EndsLink():
		return s.Failover
	case s.Switch != nil && s.Switch.Forced:
		return s.Switch
	}
	return nil
}

// Covers reports whether the switch applies to the queue or topic with this id.
func (s *Switch) Covers(id QueueID) bool { return len(s.Only) == 0 || slices.Contains(s.Only, id) }

// ErrorText returns the text of an error for an operator, without the module number that the API puts before it.
func ErrorText(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return strings.Replace(err.Error(), e.Error(), e.Text, 1)
	}
	return err.Error()
}
