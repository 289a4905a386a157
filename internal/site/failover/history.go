package failover

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// A site that starts from an older copy of its data "went back in time". It has the same cluster id as before, so the sites detect
// this by comparing their histories.
//
// Each site keeps a counter, and stores the highest value that the peer has reported. A site increments its counter soon after it
// has changed something, but only when the peer has just confirmed the current value. An older copy therefore has a lower counter
// than the peer has stored, and can never catch up, however long it runs and however often it restarts.

// HistoryPosition says how far the history of a site has advanced.
type HistoryPosition struct {
	Count    uint64               `json:"count,omitempty"`  // see api.SiteHistory
	Failover api.SwitchID         `json:"forced,omitempty"` // the site's newest failover; Count does not advance while the link is down
	Metadata meta.MetadataVersion `json:"facts,omitzero"`   // version of the global metadata, if the site owns it
}

// includes reports whether a history at position p can contain everything that the peer or the witness has seen of it.
func (p HistoryPosition) includes(seen HistoryPosition) bool {
	missesMetadata := p.Metadata.Number != 0 && p.Metadata.OwnerSince == seen.Metadata.OwnerSince && p.Metadata.Number < seen.Metadata.Number
	return p.Count >= seen.Count && p.Failover >= seen.Failover && !missesMetadata
}

// History is what the sites exchange before they use a connection, and again every few seconds. It is sent as JSON.
type History struct {
	Count    uint64           `json:"count,omitempty"`    // the sender's counter
	Seen     HistoryPosition  `json:"seen,omitzero"`      // what the sender has seen of the receiver
	WentBack bool             `json:"wentBack,omitempty"` // the sender knows that it went back in time
	Level    api.ClusterLevel `json:"level,omitempty"`    // the sender's feature level; see api.Sites.PeerLevel

	// LongNumbers is the sender's api.Sites.LongNumbers. Old FIFO queues must have the same form at both sites.
	LongNumbers bool `json:"longNumbers,omitempty"`
}

// HistoryOf returns what the site with this table sends to the peer. For a response, and for the first call of a session, the table
// must have just been read from set 0. An older table would report too low a counter for the peer, and an older copy of the peer
// could pass the check and then increment its counter.
func HistoryOf(t Table) History {
	s := t.Sites()
	seen := HistoryPosition{s.History.Seen, max(s.PeerFailover.ID(), s.FailoverAcked), t.GlobalSync().Version}
	return History{s.History.Count, seen, s.WentBack(), t.Level(), s.LongNumbers}
}

func positionOf(t Table) HistoryPosition {
	s := t.Sites()
	p := HistoryPosition{Count: s.History.Count, Failover: s.Failover.ID()}
	if s.MetadataOwner == t.Site() {
		p.Metadata = t.GlobalSync().Version
	}
	return p
}

// ErrOtherWentBack means that the peer has lost changes that this site has seen.
var ErrOtherWentBack = errors.New("the other site has outdated data: it was started from a backup or from an older copy of its data")

// ErrWentBack is the response of a site that went back in time to every command except "cmq site unlink".
var ErrWentBack = api.ErrSite("this site has outdated data: it was restored, recovered or started from an older copy of its data. " +
	"It serves no queue or topic and accepts no changes; see what to do with: cmq site status")

// CheckPosition checks whether the peer or the witness has seen a later state of this site than the site has. If so, it fences the
// site until an unlink and returns ErrWentBack. The table may be out of date: it only avoids reading the metadata when the check
// passes.
func CheckPosition(ctx context.Context, c Store, known Table, seen HistoryPosition) error {
	if known.Sites().WentBack() {
		return ErrWentBack
	}
	if positionOf(known).includes(seen) {
		return nil
	}
	t, err := linkedTable(ctx, c)
	if err != nil || positionOf(t).includes(seen) {
		return err
	}
	if err := MarkWentBack(ctx, c, known.Sites().Other); err != nil {
		return err
	}
	return ErrWentBack
}

// MarkWentBack records that this site went back in time, which fences all its nodes. It fails if the site is no longer linked with
// other.
func MarkWentBack(ctx context.Context, c Store, other api.Site) error {
	return updateSites(ctx, c, "", func(s *api.Sites) error {
		switch {
		case s.Other.Cluster != other.Cluster:
			return errRelinked
		case s.WentBack():
			return errNoChange
		}
		s.SetWentBack()
		return nil
	})
}

var errRelinked = errors.New("the link between the sites was ended or replaced while this operation was running")

// ErrOtherBelowFloor means that the peer has a feature level below api.FloorLevel. Both sites show its text.
var ErrOtherBelowFloor = fmt.Errorf("one site runs a release that needs feature level %d at both sites. "+
	"At the site where cmq cluster version shows a lower level, %s", api.FloorLevel, api.AdviceBelowFloor)

// CheckHistory returns nil if the peer has api.FloorLevel and neither site went back in time, so that the two may
// communicate. The table may be out of date, as for CheckPosition.
func CheckHistory(ctx context.Context, c Store, known Table, other History) error {
	if other.Level < api.FloorLevel {
		return ErrOtherBelowFloor
	}
	err := CheckPosition(ctx, c, known, other.Seen)
	if err == nil && other.WentBack {
		return ErrOtherWentBack
	}
	return err
}

// RecordHistory stores the peer's counter, feature level and LongNumbers. Call it only after CheckHistory has passed.
func RecordHistory(ctx context.Context, c Store, known Table, other History) error {
	isNew := func(s *api.Sites) bool {
		return other.Count > s.History.Seen || other.Level > s.PeerLevel || (other.LongNumbers && !s.LongNumbers)
	}
	if !isNew(known.Sites()) {
		return nil
	}
	return updateSites(ctx, c, "", func(s *api.Sites) error {
		if s.Other.Cluster != known.Sites().Other.Cluster || !isNew(s) {
			return errNoChange
		}
		s.History.Seen = max(s.History.Seen, other.Count)
		s.PeerLevel = max(s.PeerLevel, other.Level)
		s.LongNumbers = s.LongNumbers || other.LongNumbers
		return nil
	})
}

// Exchange sends this site's History to the peer and returns the peer's. Both sites run CheckHistory and RecordHistory on what they
// receive.
type Exchange func(context.Context) (History, error)

// AdvanceHistory increments this site's counter and has the peer store it. From then on, every copy of this site's data that was
// made before the call is recognized as old.
func AdvanceHistory(ctx context.Context, c Store, known Table, exchange Exchange) error {
	other, err := exchange(ctx)
	if err != nil {
		return err
	}
	err = updateSites(ctx, c, "", func(s *api.Sites) error {
		if s.Other.Cluster != known.Sites().Other.Cluster || s.History.Count != other.Seen.Count {
			return errNoChange
		}
		s.History.Count++
		return nil
	})
	if err == nil {
		_, err = exchange(ctx)
	}
	return err
}
