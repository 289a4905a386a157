package api

import (
	"math"
	"time"

	"github.com/opencmq/cmq/internal/base/codec"
)

// A topic with a rewind window keeps every publish in its history, a shard that has the form of a subscription but never
// delivers. A replay copies a part of the history into one subscription. internal/core/DESIGN.md has the design.

// HistoryShard returns the id of the shard that has the topic's history.
func (t TopicID) HistoryShard() ShardID { return QueueID(t).Shard(2) }

// HasHistoryShard reports whether the topic has ever had a rewind window. The shard outlasts the window, so that its
// versions and positions never start again.
func (t *Topic) HasHistoryShard() bool { return t.HistorySince != 0 }

// HistorySpec returns the version and the settings that the topic's history shard must have.
func (t *Topic) HistorySpec() *OpenShard {
	return &OpenShard{
		Version:    t.Version,
		Attributes: ShardAttributes{MsgRetention: t.Rewind, MaxInFlight: DefaultMaxInFlight, Site: t.Site},
		Subscriber: &Subscriber{Topic: t.ID.Shard(), Filter: FilterTags, Inactive: t.Rewind == 0},
	}
}

// EarliestReplay returns the start of the rewind window. As for a queue, it is a whole second.
func (t *Topic) EarliestReplay(now time.Time) time.Time {
	return now.Truncate(time.Second).Add(-t.Rewind)
}

// HistoryLacks reports whether the history may lack messages that were published at from or later, because the window was
// shorter then, or off. It is complete from HistorySince on.
func (t *Topic) HistoryLacks(from time.Time) bool {
	return t.HistorySince > max(from.UnixMilli(), t.Created.UnixMilli())
}

// RewindMargin is how far the time of a set can be behind the clocks, for minutes after a change of leader. A rewind to a
// time from another clock goes back that much further, so that it skips no message. A whole second is exact.
const RewindMargin = time.Second

// CheckReplay refuses a replay from this time for a subscription with this protocol.
func (t *Topic) CheckReplay(p Protocol, from, now time.Time) *Error {
	earliest := t.EarliestReplay(now)
	switch {
	case p == ProtocolMail || p == ProtocolSMS:
		return ErrUnsupported("a subscription that sends mail or SMS cannot replay, because people would get every message again")
	case t.Rewind == 0:
		return ErrNoHistory
	case from.Before(earliest) || from.Sub(now) >= RewindMargin:
		return ErrReplayTime(earliest)
	}
	return nil
}

// CheckResend refuses to resend any message of the topic to the subscription.
func (t *Topic) CheckResend(s *Subscription) *Error {
	switch {
	case t.Rewind == 0:
		return ErrNoHistory
	case s.SNS.Confirmation.State != Confirmed:
		return ErrUnsupported("the subscription gets no messages until the owner of the endpoint confirms it")
	case s.InOrder() && s.Protocol != ProtocolQueue:
		return ErrUnsupported("the subscription delivers one message at a time, because it is ordered or has the " +
			"strategy backoff, so a resent message could hold back all others; rewind it to the message's publish " +
			"time instead, which repeats all later messages too: cmq subscription rewind TOPIC NAME --to TIME")
	}
	return nil
}

// Errors about resending a message.
var (
	ErrNotInHistory = ErrNoSuchMessage.Variant("not_in_history",
		Phrasef("the topic's history has no message with this id; it was published to another topic or before the "+
			"rewind window, or was deleted"))
	ErrResendFiltered = ErrUnsupported("the subscription's filters reject this message, so it is not resent")
)

// Errors about replays.
var (
	ErrNoHistory = ErrNotRewindable.Variant("no_history",
		Phrasef("the topic has no rewind window, so it keeps no history; set its rewindSeconds for later messages"))
	ErrReplayRunning = ErrJobRunning.Variant("replay_running",
		Phrasef("the subscription is replaying; wait until the replay has finished, or cancel it"))
	ErrNoReplay = ErrUnsupported("the subscription is not replaying")

	ErrSkippedGroups = ErrUnsupported("a replay can skip at most %d groups; wait until it has finished, or cancel it",
		MaxSkippedGroups)
)

// ErrReplayTime refuses a time outside a topic's rewind window.
func ErrReplayTime(earliest time.Time) *Error {
	return ErrRewindTime.Variant("replay_time",
		Phrasef("a replay must start within the topic's rewind window, between %s and now", earliest.UTC().Format(time.RFC3339)))
}

// ReplayStart says where a replay begins. The zero value means no replay.
type ReplayStart struct {
	From int64  // a publish time as clients see it, in Unix milliseconds
	At   uint64 // the position of that time in the history; the leader sets it when it logs the call

	// HistoryBegins is Topic.HistorySince if the history may lack messages from From on, and otherwise 0. The replay
	// keeps it, because a later change of the window overwrites the topic's value.
	HistoryBegins int64 `json:",omitempty"`

	// MaxBlocked makes the replay go by group. The leader sets it when it logs the call. A replay that began below
	// level 9 lacks it: its copies go before all other messages, and a failing group stops it.
	MaxBlocked CopyCount `json:",omitzero"`
}

// ReplayStart returns the start of a replay from this time, in Unix milliseconds. It is the zero value for 0.
func (t *Topic) ReplayStart(from int64, level SharedLevel) ReplayStart {
	start := ReplayStart{From: from}
	if from != 0 && level >= featureHistoryBegins && t.HistoryLacks(time.UnixMilli(from)) {
		start.HistoryBegins = t.HistorySince
	}
	return start
}

// CopyCount is an amount of replayed messages.
type CopyCount struct{ Messages, Bytes uint64 }

// MaxBlockedCopies is how far a replay reads beyond copies that wait for a failing group or for earlier messages. The
// copies take disk space and count towards a quota, and each may keep two groups open in memory.
func MaxBlockedCopies() CopyCount { return CopyCount{Messages: 10_000, Bytes: 64 << 20} }

// Replay starts or cancels the replay of a subscription, or lets it skip a group. Reply: Payload is the ReplayStatus.
type Replay struct {
	Start  ReplayStart
	Cancel bool
	Skip   SkippedGroup `json:",omitzero"` // if it is set, the other fields are ignored
}

// SkippedGroup names the messages that a running replay no longer copies.
type SkippedGroup struct {
	ID    string // empty: the messages without a group id
	Until int64  // they were published before this time, as clients see it, in Unix milliseconds; not 0
}

// MaxSkippedGroups limits the groups that one replay skips, because every snapshot lists them.
const MaxSkippedGroups = 1000

// MaxNamedSkippedGroups limits the groups that a ReplayStatus names, so that a status stays small and readable.
const MaxNamedSkippedGroups = 20

// Skips reports whether Skip is set.
func (c *Replay) Skips() bool { return c.Skip != SkippedGroup{} }

// tagged is the part of TaggedFields for a Replay.
func (c *Replay) tagged(t *Tags) {
	TagInt(t, 1, TagOnly, &c.Start.HistoryBegins)
	c.Start.tagMaxBlocked(t, 2)
	if Tag(t, 3, FeatureSkippedGroups, &c.Skip) {
		t.Form.Text(&c.Skip.ID)
		codec.Int(t.Form, &c.Skip.Until)
	}
}

// ReplayPage continues a replay with the messages that the leader has read from the history. Only a leader makes it,
// unless it has Resend.
type ReplayPage struct {
	Number     uint64 // of the replay
	From, Next uint64 // the page covers these positions of the history; it applies only to a replay that is at From
	Reached    int64  // the publish time of the page's last message; 0: it has none
	Lost       bool   // no replica can read the messages of the page

	// Skips counts the changes of the replay's skipped groups before the page was read. After a further change, the
	// page no longer applies.
	Skips uint64 `json:",omitempty"`

	// These have one item for each message that the subscription's filters accept.
	Positions    []uint64
	IDs          []MsgID
	Published    []int64 // as clients see the times, in Unix milliseconds
	Publications []Publication
	Bodies       [][]byte
	Attributes   []PackedAttributes

	// These are set only for a replay with ReplayStart.MaxBlocked.
	Sizes   []uint64        // in bytes, for each of Positions
	First   int64           // the publish time of the replay's first copy, as in Published
	Earlier []ShardPosition // in lanes of the subscription, the messages below these were published before First

	// Resend gives the subscription the page's only message, apart from any replay and from the order of its group. The
	// error is ErrNotInHistory if the message has left its position.
	Resend bool `json:",omitempty"`
}

// Kind implements Call.
func (*Replay) Kind() Kind     { return KindReplay }
func (*ReplayPage) Kind() Kind { return KindReplayPage }

// Add adds the message at a position of the history.
func (p *ReplayPage) Add(position uint64, m *Message) {
	var publication Publication
	if m.Publication != nil {
		publication = *m.Publication
	}
	p.Positions = append(p.Positions, position)
	p.IDs = append(p.IDs, m.ID)
	p.Published = append(p.Published, m.Enqueued.UnixMilli())
	p.Publications = append(p.Publications, publication)
	p.Bodies = append(p.Bodies, m.Body)
	p.Attributes = append(p.Attributes, m.Attributes)
}

// SizeAt returns an item of Sizes, or 0 if the page has none.
func (p *ReplayPage) SizeAt(i int) uint64 {
	if i >= len(p.Sizes) {
		return 0
	}
	return p.Sizes[i]
}

func (p *ReplayPage) wellFormed() bool {
	n := len(p.Bodies)
	if p.Resend && n != 1 {
		return false
	}
	return len(p.Positions) == n && len(p.IDs) == n && len(p.Published) == n && len(p.Publications) == n
}

// tagged is the part of TaggedFields for a ReplayPage.
func (p *ReplayPage) tagged(t *Tags) {
	if TagList(t, 1, TagOnly, &p.Sizes) {
		codec.Uints(t.Form, &p.Sizes)
	}
	TagInt(t, 2, TagOnly, &p.First)
	if TagList(t, 3, TagOnly, &p.Earlier) {
		for i := range codec.List(t.Form, &p.Earlier, 2) {
			codec.Int(t.Form, &p.Earlier[i].Lane)
			codec.Uint(t.Form, &p.Earlier[i].Seq)
		}
	}
	TagUint(t, 4, FeatureSkippedGroups, &p.Skips)
	t.Flag(5, FeatureDeliveryTools, &p.Resend)
}

// tagMaxBlocked visits the optional field MaxBlocked.
func (s *ReplayStart) tagMaxBlocked(t *Tags, tag uint64) {
	if Tag(t, tag, TagOnly, &s.MaxBlocked) {
		codec.Uint(t.Form, &s.MaxBlocked.Messages)
		codec.Uint(t.Form, &s.MaxBlocked.Bytes)
	}
}

// CauseReplayed marks the Source that keeps the publish time of a replayed message. Clients never see it.
const CauseReplayed Cause = "replay"

// ReplayedSource returns the Source with which a replayed message is stored.
func ReplayedSource(published int64) *Source {
	return &Source{Enqueued: time.UnixMilli(published), Cause: CauseReplayed}
}

// replayBits are set in the key of a lane with replayed messages. The key of no other lane has both, because the key of a
// shared lane is a small number.
const replayBits = 1<<63 | sharedBit

// ForReplay returns the key of the lane for the replayed messages of a group.
func (k GroupKey) ForReplay() GroupKey { return k.WithoutPriority() | replayBits }

// Originals returns the keys, at the normal priority, for which ForReplay returns k. There are two, because ForReplay
// overwrites one bit of the hash.
func (k GroupKey) Originals() [2]GroupKey { return [2]GroupKey{k &^ replayBits, k &^ sharedBit} }

// Replayed reports whether the key of a lane is a result of ForReplay.
func (k GroupKey) Replayed() bool { return k&replayBits == replayBits }

// OpenEnd is the end of a replay whose subscription is not confirmed yet, and so gets no new messages.
const OpenEnd = math.MaxUint64

// ReplayState is the state of a subscription's latest replay.
type ReplayState string

// The states.
const (
	ReplayRunning   ReplayState = "running"
	ReplayFinished  ReplayState = "finished"
	ReplayCancelled ReplayState = "cancelled"
)

// What a running replay can wait for, apart from its deliveries.
const (
	ReplayAwaitsConfirmation = "confirmation"
	ReplayAwaitsQuota        = "message quota"
	ReplayAwaitsDiskSpace    = "disk space"

	ReplayAwaitsEarlierMessages = "earlier messages" // no copy may be delivered before them
	ReplayAwaitsBlockedGroups   = "blocked groups"   // their copies have reached ReplayStart.MaxBlocked
)

// ReplayStatus describes a subscription's latest replay.
type ReplayStatus struct {
	State    ReplayState `json:"state"`
	From     time.Time   `json:"from"`
	Began    time.Time   `json:"began"`
	Position time.Time   `json:"position,omitzero"` // the publish time up to which the history has been read
	WaitsFor string      `json:"waitsFor,omitempty"`

	// HistoryBegins is set if the history began after From when the replay started. The replay lacks the messages in
	// between, and does not count them. It is rounded up to a whole second.
	HistoryBegins time.Time `json:"historyBegins,omitzero"`

	// Total counts the messages of the history that the replay goes through, whether or not the filters accept them.
	Total int64 `json:"total"`
	// Remaining counts those that are not read yet, or wait for their delivery. A cancelled replay has skipped them,
	// and does not count the pushes that were under way.
	Remaining int64 `json:"remaining"`
	Accepted  int64 `json:"accepted"` // by the subscription's filters, so far
	Missed    int64 `json:"missed"`   // they expired or were deleted before their delivery, or were unreadable

	// SkippedGroups counts the groups whose waiting messages were deleted while the replay was reading. Their unread
	// messages count like those that the filters reject.
	SkippedGroups int64 `json:"skippedGroups,omitempty"`
	// SkippedGroupIDs has the first MaxNamedSkippedGroups of them, in ascending order. See SkippedGroup.ID.
	SkippedGroupIDs []string `json:"skippedGroupIds,omitempty"`
}

// HistoryStatus describes what a topic's history has.
type HistoryStatus struct {
	Messages int64
	Oldest   time.Time // zero if it has no message
}
