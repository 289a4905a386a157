package mirroring

import "github.com/opencmq/cmq/internal/api"

// Link is the connection to the other site, as the leader of a set needs it. Its methods are called on the loop and must not block.
type Link interface {
	// Send delivers encoded change batches to the other site, and passes the encoded acks to done. Requests of one set and link mode
	// arrive in order, unless one of them fails. done is called once, on the loop, never before Send returns and at the latest after
	// a few seconds.
	Send(mode api.LinkMode, changeBatches []byte, done func(acks []byte, err error))
	// Up reports whether the other site has responded recently and the link is not paused.
	Up() bool
	// Backlogged reports whether the requests of a link mode are waiting for bandwidth.
	Backlogged(mode api.LinkMode) bool
	// ReportRefusal reports that a send was refused because its unit is congested.
	ReportRefusal()
	// Standalone reports whether an operator has told this site to continue without the other site.
	Standalone() bool
	// Fenced reports whether the other site may have promoted its mirror of the unit, in which case this site must not answer for
	// the unit.
	Fenced(unit api.ShardID) bool
	// ModeOf returns the replication mode of the queue or subscription to which a shard belongs. The shard may be on any set.
	ModeOf(shard api.ShardID) api.SiteMode
	// ControlSource runs a step at the placement unit to which a shard belongs, on any set of this site. done is called once, on the
	// loop and never before ControlSource returns, with the unit's status after the step, or with nil after a failure.
	ControlSource(shard api.ShardID, step api.MirrorStep, done func(*api.MirrorStatus))
	// ReportRollback reports that the mirror of a unit has changes that this set has lost. The call is repeated as long as the
	// mirror's acks show that.
	ReportRollback(unit api.ShardID)
}

// noLink is the Link of a Sender that was configured without one. It is always down.
type noLink struct{ later func(work, then func()) }

func (l noLink) Send(_ api.LinkMode, _ []byte, done func([]byte, error)) {
	l.later(func() {}, func() { done(nil, api.ErrSiteDown) })
}
func (l noLink) ControlSource(_ api.ShardID, _ api.MirrorStep, done func(*api.MirrorStatus)) {
	l.later(func() {}, func() { done(nil) })
}
func (noLink) Up() bool                        { return false }
func (noLink) Backlogged(api.LinkMode) bool    { return false }
func (noLink) ReportRefusal()                  {}
func (noLink) Standalone() bool                { return false }
func (noLink) Fenced(api.ShardID) bool         { return false }
func (noLink) ModeOf(api.ShardID) api.SiteMode { return api.SiteAsync }
func (noLink) ReportRollback(api.ShardID)      {}
