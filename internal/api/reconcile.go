package api

import (
	"slices"
	"time"
)

// ReportEntry is an entry of the reconciliation report, which lists the messages on which two sites may disagree after a forced
// failover.
//
// The old site was active before the failover, and the new site was promoted. In released names, "there" is the old site and "here"
// is the new site. The fork point is the last change that the new site had received before it was promoted.
type ReportEntry struct {
	Kind         DiscrepancyKind `json:"kind"`
	Account      string          `json:"account"`
	Queue        string          `json:"queue,omitempty"`
	Topic        string          `json:"topic,omitempty"`
	Subscription string          `json:"subscription,omitempty"`
	Destination  string          `json:"destination,omitempty"`   // see Subscription.Destination; it is not stored
	ID           MsgID           `json:"msg_id,omitempty,string"` // 0 if the id is no longer known
	Sent         time.Time       `json:"sent,omitzero"`
	Due          time.Time       `json:"due,omitzero"` // of a delayed message
	Confirmed    bool            `json:"confirmed"`    // false: the old site cannot have acknowledged this to a client
	Bytes        int             `json:"bytes,omitempty"`
	Count        uint64          `json:"count,omitempty"` // the entry covers up to this many messages with unknown ids
	OldSite      OldSiteState    `json:"there,omitempty"` // empty: still at the old site, or gone for an unknown reason
	NewSite      NewSiteState    `json:"here,omitempty"`

	Settled   Settlement `json:"settled,omitempty"`
	SettledAt time.Time  `json:"settled_at,omitzero"`
}

// Messages returns the number of messages that the entry covers.
func (u *ReportEntry) Messages() uint64 { return max(u.Count, 1) }

// LacksID reports whether the entry is of a message that both sites had at the fork point, and that neither could read
// when the report was written. Such an entry has no id, send time or size.
func (u *ReportEntry) LacksID() bool { return u.ID == 0 && !u.Kind.StoredAfterFork() }

// Lacks returns the value of the field "lacks" in a listing or an export.
func (u *ReportEntry) Lacks() string {
	if u.LacksID() {
		return "id"
	}
	return ""
}

// Resource returns the name of the queue or topic, or TOPIC/SUBSCRIPTION.
func (u *ReportEntry) Resource() string {
	if u.Subscription == "" {
		return u.Queue + u.Topic
	}
	return u.Topic + "/" + u.Subscription
}

// DiscrepancyKind says what happened to a message at the old site after the fork point.
type DiscrepancyKind string

// The kinds of discrepancies. Each comment describes events at the old site after the fork point.
const (
	OnlyAtOldSite      DiscrepancyKind = "only-there"      // stored, and still present
	DoneAtOldSite      DiscrepancyKind = "done-there"      // stored, and no longer present
	DeletedAtOldSite   DiscrepancyKind = "deleted-there"   // deleted
	DeliveredAtOldSite DiscrepancyKind = "delivered-there" // delivered, and not deleted
	DecidedAtOldSite   DiscrepancyKind = "decided-there"   // committed or rolled back; it was prepared before the fork point
	GoneAtOldSite      DiscrepancyKind = "gone-there"      // removed in another way, or in an unknown way
	PreparedAtOldSite  DiscrepancyKind = "prepared-there"  // prepared, and neither committed nor rolled back
)

// DiscrepancyKinds lists all kinds.
func DiscrepancyKinds() []DiscrepancyKind {
	return []DiscrepancyKind{OnlyAtOldSite, DoneAtOldSite, DeletedAtOldSite, DeliveredAtOldSite, DecidedAtOldSite, GoneAtOldSite, PreparedAtOldSite}
}

// Valid reports whether d is one of DiscrepancyKinds.
func (d DiscrepancyKind) Valid() bool { return slices.Contains(DiscrepancyKinds(), d) }

// StoredAfterFork reports whether messages of this kind were stored after the fork point, so that the new site never received them.
func (d DiscrepancyKind) StoredAfterFork() bool {
	return d == OnlyAtOldSite || d == DoneAtOldSite || d == PreparedAtOldSite
}

// OldSiteState says what became of a message at the old site.
type OldSiteState string

// The states at the old site.
const (
	OldSiteDeleted    OldSiteState = "deleted" // by a consumer or a job, or after a successful push
	OldSiteExpired    OldSiteState = "expired"
	OldSiteCleared    OldSiteState = "cleared"
	OldSiteMoved      OldSiteState = "moved"   // to another queue: as a dead letter, by a job or by a subscription
	OldSiteLeaving    OldSiteState = "leaving" // it was due to be moved, and may not have reached its destination
	OldSiteDelivered  OldSiteState = "delivered"
	OldSiteCommitted  OldSiteState = "committed"
	OldSiteRolledBack OldSiteState = "rolled-back"
)

// NewSiteState is the state of a message at the new site.
type NewSiteState string

// The states at the new site.
const (
	NewSiteNeverReceived NewSiteState = "never"
	NewSiteWaiting       NewSiteState = "waiting"
	NewSiteLocked        NewSiteState = "locked"
	NewSitePrepared      NewSiteState = "prepared"
	NewSiteLeaving       NewSiteState = "leaving" // on its way to another queue
	NewSiteGone          NewSiteState = "gone"
)

// Settlement is the action with which an operator resolves a report entry.
type Settlement string

// The settlements. "brought" is the released name of Restored.
const (
	Restored  Settlement = "brought"   // the new site stores the message, or commits or rolls it back as the old site did
	Dropped   Settlement = "dropped"   // the new site deletes the message
	Dismissed Settlement = "dismissed" // the entry is closed without an action, and is not kept
)

// Reconcile requests one page of a site's reconciliation report, and optionally settles the entries on that page.
type Reconcile struct {
	Settled bool     `json:"settled,omitempty"` // list the settled entries instead of the open ones
	From    Position `json:"from"`

	// Filters. An entry must match all that are set.
	Kinds     []DiscrepancyKind `json:"kinds,omitempty"`
	Account   string            `json:"-"`                // the account's number
	Resources []string          `json:"places,omitempty"` // names of queues and topics, or TOPIC/SUBSCRIPTION
	IDs       []MsgID           `json:"ids,omitempty"`

	Summary bool       `json:"summary,omitempty"` // return only counts, and no entries
	Bodies  bool       `json:"bodies,omitempty"`
	Settle  Settlement `json:"settle,omitempty"`
	DryRun  bool       `json:"dryRun,omitempty"`
	// OutOfOrder restores messages of FIFO queues even if their groups are then delivered out of order.
	OutOfOrder bool `json:"outOfOrder,omitempty"`
}

// Matches reports whether an entry passes the filters.
func (r *Reconcile) Matches(u *ReportEntry) bool {
	named := func(place string) bool {
		return FoldName(place) == FoldName(u.Resource()) || u.Topic != "" && FoldName(place) == FoldName(u.Topic)
	}
	return (len(r.Kinds) == 0 || slices.Contains(r.Kinds, u.Kind)) && (r.Account == "" || r.Account == u.Account) &&
		(len(r.Resources) == 0 || slices.ContainsFunc(r.Resources, named)) && (len(r.IDs) == 0 || slices.Contains(r.IDs, u.ID))
}

// ReportPage is the response to a Reconcile.
type ReportPage struct {
	Entries []ReportEntryWithMessage              `json:"lines,omitempty"`
	Kinds   map[DiscrepancyKind]DiscrepancyCounts `json:"kinds,omitempty"`
	Done    uint64                                `json:"done,omitempty"`    // messages that were settled, or would be in a dry run
	Skipped map[string]uint64                     `json:"skipped,omitempty"` // messages that could not be settled, by reason
	Next    *Position                             `json:"next,omitempty"`    // From of the next page; nil on the last page
	// Unverified counts the restored messages that may repeat, or be older than, a message that consumers have deleted at the new site.
	Unverified uint64 `json:"unverified,omitempty"`
	// MissingIDs counts the page's entries without a message id in the selected queues, even if the filters for kinds
	// and ids exclude them.
	MissingIDs MissingIDs `json:"missing_ids,omitzero"`
}

// MissingIDs counts the report entries whose messages neither site stored any more when the report was written. After
// a forced failover, a site whose disks are full stops keeping the messages that have left their queue.
type MissingIDs struct {
	Entries uint64 `json:"entries"`
	// Delayed counts those of delayed messages. The report may also list each of these messages as only-there, although
	// the new site has delivered it.
	Delayed uint64 `json:"delayed"`
}

// Plus returns the sum of both.
func (m MissingIDs) Plus(o MissingIDs) MissingIDs {
	return MissingIDs{m.Entries + o.Entries, m.Delayed + o.Delayed}
}

// ReportEntryWithMessage is a report entry with its message. The message is included if it was requested and is still stored.
type ReportEntryWithMessage struct {
	ReportEntry
	AccountName string `json:"accountName,omitempty"`
	IDSalt      IDSalt `json:"idSalt,omitempty"` // for the UUID of the message

	Body        []byte           `json:"body,omitempty"`
	Attributes  PackedAttributes `json:"headers,omitzero"`
	Publication *Publication     `json:"publication,omitempty"`
}

// DiscrepancyCounts counts the messages of one DiscrepancyKind.
type DiscrepancyCounts struct {
	Open    uint64 `json:"open"`
	Waiting uint64 `json:"waiting"` // open messages that are waiting at the new site
	Settled uint64 `json:"settled"`
}

// Plus returns the sum of both.
func (t DiscrepancyCounts) Plus(o DiscrepancyCounts) DiscrepancyCounts {
	return DiscrepancyCounts{t.Open + o.Open, t.Waiting + o.Waiting, t.Settled + o.Settled}
}

// FailoverGap describes what the new site may be missing of a promoted placement unit. It is the only information until the old site
// returns and adds its entries to the reconciliation report.
type FailoverGap struct {
	Account  string    `json:"account"`
	Queue    string    `json:"queue,omitempty"`
	Topic    string    `json:"topic,omitempty"`
	Mode     SiteMode  `json:"mode"`
	Complete bool      `json:"whole"`        // the new site has every acknowledged write
	ForkTime time.Time `json:"cut,omitzero"` // time of the last change that was received; zero if none was
	Empty    bool      `json:"empty"`        // no message was ever received
	// LastIDs has the newest received message id of each set on which the unit was active. No later id of that set was received.
	LastIDs []MsgID `json:"last,omitempty"`

	AccountName string `json:"accountName,omitempty"`
}

// Received reports whether this site received a message that was sent to the queue or published to the topic. known is false if that
// cannot be determined from the id.
func (g *FailoverGap) Received(id MsgID) (received, known bool) {
	for _, last := range g.LastIDs {
		if last.Set() == id.Set() {
			return id <= last, true
		}
	}
	return false, g.Empty
}
