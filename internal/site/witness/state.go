// Package witness implements the tie-breaker that runs at a third location. It stores the newest forced failover of each site, and
// includes it in every lease that it grants to the other site. It never starts a failover, and it stores no messages.
//
// State makes the decisions, without a clock or a disk. Server keeps a State in a directory and serves it over TLS. Package lease
// is the client, through Ask. See ../DESIGN.md for the safety argument.
package witness

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Request is sent by a node of a site. Every request that is not refused also renews the node's lease.
type Request struct {
	Pair    string     `json:"pair"` // identifies the pair of sites; the same at both
	Site    api.SiteID `json:"site"`
	Enroll  bool       `json:"enrol,omitempty"`   // serve this pair, unless another pair still needs the witness
	Dismiss bool       `json:"dismiss,omitempty"` // the pair has removed the witness

	// Copied from the site record (api.Sites):
	Revision      uint64       `json:"revision"`
	Standalone    bool         `json:"alone,omitempty"`
	FailoverAcked api.SwitchID `json:"heeded,omitempty"`
	Count         uint64       `json:"count,omitempty"` // see api.SiteHistory

	// What the site knows that the witness has stored. A witness that has less has started from an older copy of its directory.
	Serial    uint64       `json:"serial,omitempty"`    // the highest Response.Serial that the node has seen
	Committed api.SwitchID `json:"committed,omitempty"` // the site's unacknowledged failover, if it was committed with this witness

	Failover *api.Switch `json:"force,omitempty"` // store this failover, and report it to the other site from now on
}

// Response is a lease, unless Refusal is set. The witness does not track leases: the node measures the duration on its own clock.
type Response struct {
	Refusal string `json:"refusal,omitempty"` // why the witness does not serve the pair
	Serial  uint64 `json:"serial,omitempty"`  // see State.Serial

	LocalFailover api.SwitchID `json:"own,omitempty"`   // the requesting site's newest failover; Request.Failover was accepted if this is its ID
	Count         uint64       `json:"count,omitempty"` // the highest history counter that the site has reported; a site with a lower one went back in time

	// About the other site:
	PeerFailover  *api.Switch   `json:"forced,omitempty"`
	Standalone    bool          `json:"alone,omitempty"`
	PeerSilentFor time.Duration `json:"silent"` // time since its last request, or since the witness started
}

// State is everything that a witness knows. The zero value serves no pair, so a witness that has lost its state grants no leases.
// The JSON encoding holds what must survive a restart.
type State struct {
	Pair  string                 `json:"pair"`
	Sites [api.LastSite + 1]Site `json:"sites"` // indexed by site number

	// Dismissed means that the pair has removed this witness. After that only an older copy of a site sends requests, and it must
	// not get a lease.
	Dismissed bool `json:"dismissed,omitempty"`

	// Serial counts the changes of the durable state.
	Serial uint64 `json:"serial,omitempty"`
	// Outdated means that a site has shown that this state is an older copy. It may be missing a failover, so the witness grants no
	// lease until it is enrolled again.
	Outdated bool `json:"outdated,omitempty"`

	// Unlinked lists the earlier pairs that one of their sites has ended. The remaining site gets no lease, and is told why.
	Unlinked []string `json:"unlinked,omitempty"`
}

// LinkEnded is the refusal for a site whose peer has unlinked, once the witness serves a new pair.
const LinkEnded = "the other site has ended the link"

// outdated is the refusal of a witness with State.Outdated.
const outdated = "the witness has started from an older copy of its data directory, so it may have forgotten a failover; " +
	"run cmq site witness --remove, and set the witness again"

// abandonedAfter is how long both sites must have been silent before another pair can take their place. Running nodes send a request
// every second.
const abandonedAfter = 10 * time.Second

// Site is what a witness knows about one site.
type Site struct {
	Failover   *api.Switch `json:"forced,omitempty"` // the newest accepted failover; its ID never decreases
	Standalone bool        `json:"alone,omitempty"`
	Count      uint64      `json:"count,omitempty"`

	revision    uint64 // revision of the site record from which Standalone was taken
	lastRequest time.Duration
}

// Handle processes a request. now is the time since the witness started. If changed is true, the caller must make the state durable
// before it sends this or any later response. Otherwise a restart could forget a failover on which a site already relies.
func (s *State) Handle(q Request, now time.Duration) (a Response, changed bool) {
	a, changed = s.handle(q, now)
	if changed {
		s.Serial++
	}
	if a.Refusal == "" {
		a.Serial = s.Serial
	}
	return a, changed
}

func (s *State) handle(q Request, now time.Duration) (a Response, changed bool) {
	switch {
	case q.Pair == "" || q.Site < api.FirstSite || q.Site > api.LastSite:
		return Response{Refusal: "the request to the witness does not name a valid site"}, false
	case s.Pair != q.Pair && q.Enroll && s.available(now):
		s.enroll(q.Pair)
		changed = true
	case s.Pair == "":
		return Response{Refusal: "the witness has no record of these sites; run cmq site witness --remove, and set the witness again"}, false
	case s.Pair != q.Pair && q.Enroll:
		return Response{Refusal: "the witness serves another pair of sites; stop all nodes of that old pair and wait " + abandonedAfter.String() +
			", or start a witness with an empty directory"}, false
	case s.Pair != q.Pair && slices.Contains(s.Unlinked, q.Pair):
		return Response{Refusal: LinkEnded}, false
	case s.Pair != q.Pair:
		return Response{Refusal: "the witness serves another pair of sites; run cmq site witness --remove, and start a witness with an empty directory"}, false
	case q.Dismiss || q.Enroll:
		changed = s.Dismissed != q.Dismiss || s.Outdated && q.Enroll
		s.Dismissed, s.Outdated = q.Dismiss, s.Outdated && !q.Enroll
	}
	if s.Dismissed {
		return Response{Refusal: "the witness has been removed from this pair of sites"}, changed
	}
	local, other := &s.Sites[q.Site], s.peerOf(q.Site)
	local.lastRequest = now
	if !q.Enroll && (q.Serial > s.Serial || q.Committed > local.Failover.ID() && !s.Outdated) {
		// With the higher serial, a delayed request cannot mark the witness again after it has been enrolled.
		s.Serial, s.Outdated, changed = max(s.Serial, q.Serial), true, true
	}
	if s.Outdated {
		return Response{Refusal: outdated}, changed
	}
	if q.Revision >= local.revision {
		changed = changed || local.Standalone != q.Standalone
		local.revision, local.Standalone = q.Revision, q.Standalone
	}
	if q.Count > local.Count {
		local.Count, changed = q.Count, true
	}
	// Storing a failover and granting a lease are both done here, one request at a time. So each lease of the other site is either
	// granted before the failover is stored, and the new site waits for it to expire, or it carries the failover.
	if q.Failover.ID() > local.Failover.ID() && MayFailOver(q.Failover, q.FailoverAcked, other.Failover) {
		local.Failover, changed = q.Failover, true
	}
	return Response{
		LocalFailover: local.Failover.ID(), Count: local.Count, PeerFailover: other.Failover, Standalone: other.Standalone, PeerSilentFor: now - other.lastRequest,
	}, changed
}

// available reports whether a new pair may take the witness. Only availability depends on this: the sites of the current pair then
// get no leases from the witness and cannot fail over, as if the witness were down.
func (s *State) available(now time.Duration) bool {
	return s.Pair == "" || s.Dismissed || s.linkEnded() || !slices.ContainsFunc(s.Sites[:], func(site Site) bool { return now-site.lastRequest < abandonedAfter })
}

func (s *State) linkEnded() bool {
	return slices.ContainsFunc(s.Sites[:], func(site Site) bool { return site.Failover.EndsLink() })
}

// enroll forgets the sites of the current pair, and serves a new pair.
func (s *State) enroll(pair string) {
	next := State{Pair: pair, Unlinked: s.Unlinked, Serial: s.Serial}
	if s.linkEnded() {
		next.Unlinked = append(slices.Clone(s.Unlinked), s.Pair)
	}
	*s = next
}

// MayFailOver reports whether a site may begin the failover s, given the other site's newest failover. It may if it has acknowledged
// that failover, or if an operator has confirmed s and s has the higher ID. The witness handles requests one at a time, so of two
// competing unconfirmed failovers it accepts only the first.
func MayFailOver(s *api.Switch, acked api.SwitchID, other *api.Switch) bool {
	return other.ID() <= acked || s.OperatorConfirmed && s.SwitchID > other.SwitchID
}

// peerOf returns the other site of the pair. The entries of all remaining site numbers are zero.
func (s *State) peerOf(site api.SiteID) (other Site) {
	for number, known := range s.Sites {
		if api.SiteID(number) != site && known != (Site{}) {
			other = known
		}
	}
	return other
}
