// Package mirroring is the sending side of replication between sites. A Sender belongs to one replica of a data set. While the
// replica leads, the Sender sends the committed changes of mirrored units to the other site, and holds the replies that must wait for
// the mirror's ack. Package engine calls it, always on the replica's loop. The receiving side is package incoming.
//
// A stream replicates one placement unit from the leader of its set to its mirror at the other site:
//
//	entry ─► changes ─► the unit's stream ─► modeQueue ─► replication request ═► Link
//	                      ▲    └─ held replies (confirm.go)                        │
//	                      └──────────────────── acks (acks.go) ◄═══════════════════┘
//
// Every entry that changes a unit increments the unit's change number. The failover epoch and that number form its replication
// position. Streams exist only in the leader's memory. A new leader rebuilds them from the replicated state and asks each mirror for
// its position. A mirror that misses changes which are no longer buffered is seeded (seeding.go).
//
// Invariants:
//
//  1. Only committed changes are sent, because Append runs after an entry is applied. A change of leader therefore cannot
//     leave the mirror with a change that this set has discarded.
//  2. Resending is harmless. The mirror applies only the change with the next number of its failover epoch; it skips duplicates and
//     refuses gaps.
//  3. stream.acked rises only on an ack in the unit's current failover epoch, or when the mirror has taken over after a handover
//     (endStream). Held replies rely on it.
//  4. A new leader sends no change and no seed before a probe has shown that the mirror is not ahead of this set
//     (stream.unchecked).
//  5. Once an ack shows a later failover epoch, the unit is fenced and the stream sends nothing more (stream.superseded).
//  6. A unit becomes degraded, in sync or demoted only through the log (nextStep), so every later leader knows.
package mirroring

import (
	"log/slog"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/engine/seed"
)

// Config holds the dependencies of a Sender. Its functions are called on the loop.
type Config struct {
	Set    api.SetID
	Logger *slog.Logger
	// QueueName returns a queue's name for log lines.
	QueueName func(api.QueueID) string
	// Link connects to the other site. Nil: there is none, and mirrored units behave as if the other site never answered.
	Link  Link
	Seeds *seed.Reader
	// RequestBytes is the approximate size of a full replication request.
	RequestBytes int

	// Broker returns the replicated state, which the Sender only reads. Now returns the cluster time in milliseconds.
	Broker func() *broker.Broker
	Now    func() int64
	// SharedLevel returns the highest level that this set and the other site have.
	SharedLevel func() api.SharedLevel
	// Go runs work on another goroutine and then on the loop. Read is the barrier for a linearizable read. See engine.Config.
	Go   func(work, then func())
	Read func(done func(error))
	// SetAlarm runs fire at the given cluster time, unless the leadership has ended by then.
	SetAlarm func(at int64, fire func(now int64))
	// Propose queues a step for the log. done gets the broker's refusal, which is nil on success, or an error if the step may not
	// have been applied.
	Propose func(unit api.ShardID, step *api.MirrorControl, done func(refusal *api.Error, err error))
	// OnUnreported is called whenever a mirror answers that its reconciliation report is not complete.
	OnUnreported func()
}

// Sender replicates the mirrored units of one set to the other site. It has streams only between Start and Stop. Its queries and
// Confirm also work at other times, because a former leader still answers the calls that it has proposed.
type Sender struct {
	cfg        Config
	leadership *leadership // nil unless this replica leads
}

// NewSender returns the Sender of a replica that does not lead yet.
func NewSender(cfg Config) *Sender {
	if cfg.Link == nil {
		cfg.Link = noLink{cfg.Go}
	}
	return &Sender{cfg: cfg}
}

// leadership holds all streams of a leader. Start creates a new value, so a callback detects that it is stale by comparing the value
// that it has captured with Sender.leadership.
type leadership struct {
	streams        map[api.ShardID]*stream // by placement unit
	unsettled      map[api.ShardID]*stream // the streams that are checked periodically; includes every stream with held replies
	watched        map[api.ShardID]*stream // the streams that Stats must visit; all others are uneventful
	needLink       map[api.ShardID]bool    // the uneventful streams that are stalled whenever the link is down, as of the last Stats
	queues         [api.NumLinkModes]modeQueue
	checkScheduled bool           // the alarm of scheduleCheck is set
	probeScheduled bool           // the alarm of scheduleProbe is set
	nextProbe      api.ShardID    // the unit at which the next round of probes begins
	probeAll       bool           // a mirror was not where it was known to be, so the next round asks all
	failoverAcks   []*failoverAck // in progress
	lastResponse   int64          // when the other site last answered a replication request; at first, when the leadership began
}

// Start creates a stream for every unit that this set replicates to the other site. A new leader calls it, so all these
// streams start unchecked.
func (sd *Sender) Start() {
	sd.leadership = &leadership{streams: make(map[api.ShardID]*stream), unsettled: make(map[api.ShardID]*stream)}
	sd.leadership.watched, sd.leadership.needLink = make(map[api.ShardID]*stream), make(map[api.ShardID]bool)
	sd.leadership.lastResponse = sd.cfg.Now()
	for mode := range api.NumLinkModes {
		sd.leadership.queues[mode].window = newWindow(mode, sd.cfg.RequestBytes)
	}
	sd.cfg.Broker().Mirrors(0, func(unit api.ShardID) bool {
		if s := sd.updateStream(unit); s != nil {
			s.unchecked = true
			sd.checkStream(s)
		}
		return true
	})
	sd.sendAllDue()
}

// Stop ends all streams when leadership ends. Held replies fail with an unknown outcome, and calls that wait in AckFailover
// fail with err.
func (sd *Sender) Stop(err error) {
	leadership := sd.leadership
	sd.leadership = nil
	if leadership == nil {
		return
	}
	for _, unit := range sortedUnits(leadership.unsettled) {
		sd.failHeldReplies(leadership.unsettled[unit])
	}
	for _, h := range leadership.failoverAcks {
		h.finish(nil, err)
	}
}
