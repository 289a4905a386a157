package meta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// lostChanges is more than the changes of one queue, or the silences, that a lost history can have had.
const lostChanges = 1 << 20

// SkipNumbers advances the numbers that data sets and clients remember, after set 0 has gone back in time. It is not a
// command, because it runs offline, like RecoverReplicas.
func (s *State) SkipNumbers(gap api.NumberGap) {
	s.advanceIDCounters(func(id api.QueueID) api.QueueID {
		return (id/idBlockSize+2*api.QueueID(gap.Histories()))*idBlockSize + lostGapEnd
	})
	s.alarms.lastSilence += gap.Histories() * lostChanges
	if gap.OthersAhead {
		s.raiseCounterFloors(gap.Counters())
		s.bumpVersions(s.highestVersion()+gap.Histories()*lostChanges, func(*api.SitePolicy) {})
		s.deletionRecords.Renumber(gap.Counters())
		s.renumberAuditRecords(gap.Counters())
	}
	s.changed()
}

// raiseCounterFloors makes future shards begin above those that the lost history has created with the same ordinals.
func (s *State) raiseCounterFloors(by uint64) {
	for _, q := range sortedmap.Values(s.queues) {
		s.changePlacement(q.ID, func(p *api.Placement) { p.CounterFloor += by })
		if s.maySpare(q) {
			s.raiseSpareFloor(q.ID, q.Attributes.SpareFloor+by)
		}
	}
}

// highestVersion returns the highest version of any queue, subscription or history shard.
func (s *State) highestVersion() (version uint64) {
	for _, q := range sortedmap.Values(s.queues) {
		version = max(version, q.Version)
	}
	for _, sub := range sortedmap.Values(s.subscriptions) {
		version = max(version, sub.Version)
	}
	for _, topic := range sortedmap.Values(s.topics) {
		if topic.HasHistoryShard() {
			version = max(version, topic.Version)
		}
	}
	return version
}

// renumberAuditRecords advances the numbers of the audit log. A record contains its number, so the waiting records are
// written again, with a new hash chain.
func (s *State) renumberAuditRecords(by uint64) {
	_, waiting := s.auditRecords.Head(s.auditRecords.Len())
	s.auditRecords.Forget(s.auditRecords.Next())
	s.auditRecords.Renumber(by)
	for i, record := range waiting {
		r, _ := api.ReadPayload[api.Audited](record.Body) // chainAudit has encoded it
		if i == 0 {
			s.lastAuditHash = r.Previous
		}
		s.chainAudit(record.Time, &r)
	}
}
