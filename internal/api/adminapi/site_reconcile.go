package adminapi

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Reconcile queries one of the two sites about the placement units that it has promoted. Without Entries, Gaps and Remaining, the
// response has only Site.
//
// The reconciliation report lists the messages on which two sites may disagree after a forced failover. Message bodies are returned only to a
// caller on the node's machine, or to a caller that signs with the cluster secret.
type Reconcile struct {
	OtherSite bool           `json:"there,omitempty"` // query the other site instead of this one
	Entries   *api.Reconcile `json:"lines,omitempty"`
	Gaps      *GapsFrom      `json:"gaps,omitempty"`
	Remaining bool           `json:"left,omitempty"`

	Account string `json:"account,omitempty"` // only this account's entries or gaps; by name or number
	// Names are queues and topics to look up. ReconcileSite.Missing lists those that the site does not have.
	Names []string `json:"names,omitempty"`
}

// GapsFrom is the start of a page of failover gaps. The zero value selects the first page.
type GapsFrom struct {
	Set  api.SetID   `json:"set"`
	Unit api.ShardID `json:"family,string"`
}

// Reconciled is the response to a Reconcile.
type Reconciled struct {
	Site      *ReconcileSite    `json:"site,omitempty"`
	Page      api.ReportPage    `json:"lines,omitzero"`
	Gaps      []api.FailoverGap `json:"gaps,omitempty"`
	NextGaps  *GapsFrom         `json:"nextGaps,omitempty"` // nil: there are no more
	Remaining ReportRemainder   `json:"left,omitzero"`
}

// ReportRemainder counts what would stay unresolved at a site if the link ended now.
type ReportRemainder struct {
	Entries    int64 `json:"lines"`    // open entries in its reconciliation report
	Unreported int   `json:"unlisted"` // placement units that are active there, or demoted and not yet in the report
}

// ReconcileSite has the information about a site that the reconciliation report needs.
type ReconcileSite struct {
	Number      api.SiteID `json:"number"`
	Other       string     `json:"other,omitempty"`  // the name of the other site; empty: there is no link
	Paused      bool       `json:"paused,omitempty"` // the link is paused, so no entries are added
	Forced      bool       `json:"forced"`           // the site has done a forced failover, and so keeps a report
	LastContact time.Time  `json:"heard,omitzero"`   // the last contact with the other site before that failover
	Units       int        `json:"families"`         // placement units (shards of queues, and topics) of all accounts
	Missing     []string   `json:"lacks,omitempty"`  // the Reconcile.Names that the site does not have
	Notes       []string   `json:"notes,omitempty"`  // its changes of queues, keys and settings at the time of the other site's failover

	IDSalts api.IDSalts `json:"idSalts,omitempty"` // for the UUIDs of messages
}
