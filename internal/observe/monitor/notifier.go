package monitor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

// Pauses of a channel, in ticks.
const (
	groupTicks     = 3 // after a notification, so that what follows is grouped
	heartbeatTicks = 6
	maxRetryTicks  = 6
)

// maxRefusals is how often a receiver may refuse a notification before it is given up in favour of later ones.
const maxRefusals = 5

// maxRetryAfter bounds the pause that a receiver can ask for.
const maxRetryAfter = 15 * time.Minute

// Notifier sends alarm events to their channels. It claims a notification in set 0, sends it, and then records the outcome there
// (settles it). A change of leader therefore loses no notification. A notification is repeated, with the same id, only if its
// acceptance was not recorded.
type Notifier struct {
	Meta     Meta
	Cluster  string
	Interval time.Duration // between ticks
	Send     func(context.Context, *api.AlarmChannel, *notify.Notification) error
	Clock    clock.Clock // the real clock if nil
	Logger   *slog.Logger

	channels map[string]*channelState // by channel
	wg       sync.WaitGroup
}

// channelState is the delivery state of one channel. While busy is set, the running attempt owns the other fields.
type channelState struct {
	busy     atomic.Bool
	pause    int // ticks
	failures int
	accepted string // id of the last notification that the channel accepted

	secret   string               // the channel's secret, to detect that it was replaced
	failed   *notify.Notification // the notification of the last failed attempt
	refusals int                  // how often that notification was refused
}

// Tick starts an attempt for each channel that is due. A slow channel does not delay the others. The leader of set 0 calls Tick
// after each evaluation, so the heartbeat stops when evaluations stop.
func (n *Notifier) Tick(ctx context.Context) {
	table := n.Meta.Table()
	if n.channels == nil {
		n.channels = map[string]*channelState{}
	}
	maps.DeleteFunc(n.channels, func(name string, _ *channelState) bool { return table.AlarmChannel(name) == nil })
	for _, ch := range table.AllAlarmChannels() {
		l := n.channels[ch.Name]
		if l == nil {
			l = new(channelState)
			n.channels[ch.Name] = l
		}
		if l.busy.Load() {
			continue
		}
		if l.secret != ch.Secret {
			l.secret, l.pause, l.failed = ch.Secret, 0, nil
		}
		if ch.Kind == api.ChannelHeartbeat && undeliverable(table) {
			continue
		}
		l.pause = max(0, l.pause-1)
		if l.pause > 0 || ch.Kind != api.ChannelHeartbeat && !isDue(table, ch) {
			continue
		}
		l.busy.Store(true)
		n.wg.Go(func() {
			defer l.busy.Store(false)
			if err := n.attempt(ctx, ch, l); err != nil {
				n.Logger.Debug("a notification waits for set 0", "channel", ch.Name, "err", err)
			}
		})
	}
}

// maxIdleEvents is how many events an account's channel may fall behind while none of them concerns it. Catching up costs two log
// entries, and a cluster may have thousands of such channels.
const maxIdleEvents = 1000

// isDue reports whether a channel has events to send or to skip.
func isDue(table *meta.Table, ch *api.AlarmChannel) bool {
	behind := table.LastAlarmEvent() - ch.Sent
	if api.OwnerOfName(ch.Name) == "" {
		return behind > 0
	}
	return behind > maxIdleEvents || ch.Claimed > ch.Sent || laterEventsWait(table, ch)
}

// undeliverable reports whether some rule has channels and all of them fail.
func undeliverable(table *meta.Table) bool {
	return slices.ContainsFunc(RulesOf(table, ""), func(r *api.AlarmRule) bool {
		channels := ChannelsOf(table, r)
		return !r.Disabled && len(channels) > 0 && !slices.ContainsFunc(channels, func(ch *api.AlarmChannel) bool { return ch.Failure == "" })
	})
}

// ChannelsOf lists the channels that get a rule's alarms.
func ChannelsOf(table *meta.Table, r *api.AlarmRule) []*api.AlarmChannel {
	return slices.DeleteFunc(table.AlarmChannelsOf(api.OwnerOfName(r.Name)), func(ch *api.AlarmChannel) bool { return !ch.Accepts(r.Severity, r.Channels) })
}

// Wait returns when no attempt is under way.
func (n *Notifier) Wait() { n.wg.Wait() }

func (n *Notifier) attempt(ctx context.Context, ch *api.AlarmChannel, l *channelState) error {
	if err := n.claim(ctx, ch); err != nil {
		return err
	}
	table := n.Meta.Table()
	ch = table.AlarmChannel(ch.Name)
	if ch == nil {
		return nil
	}
	settle := n.send(ctx, ch, notificationOf(table, ch, n.Cluster), l)
	switch {
	case settle.Missed > 0:
		n.Logger.Warn("an alarm channel keeps rejecting a notification; the notification is dropped", "channel", ch.Name, "events", settle.Missed, "error", settle.Failure)
	case settle.Failure == "":
	case ctx.Err() != nil || l.failures > 1 && ch.Failure != "":
		return nil // nothing new to record
	default:
		n.Logger.Warn("an alarm channel cannot be reached; retrying", "channel", ch.Name, "error", settle.Failure)
	}
	ctx, cancel := clock.WithTimeout(ctx, clock.OrReal(n.Clock), callTimeout)
	defer cancel()
	return n.Meta.Change(ctx, settle)
}

// claim records in set 0 which events the next notification covers, unless a claim is already open. Both paths need a majority, so a
// deposed leader sends nothing stale.
func (n *Notifier) claim(ctx context.Context, ch *api.AlarmChannel) error {
	ctx, cancel := clock.WithTimeout(ctx, clock.OrReal(n.Clock), callTimeout)
	defer cancel()
	if ch.Kind == api.ChannelHeartbeat || ch.Claimed > ch.Sent {
		return n.Meta.Sync(ctx)
	}
	return n.Meta.Change(ctx, &meta.ClaimNotification{Channel: ch.Name, After: ch.Sent, Upto: n.Meta.Table().LastAlarmEvent()})
}

func (n *Notifier) send(ctx context.Context, ch *api.AlarmChannel, note *notify.Notification, l *channelState) *meta.SettleNotification {
	settle, heartbeat := &meta.SettleNotification{Channel: ch.Name, Upto: ch.Claimed}, ch.Kind == api.ChannelHeartbeat
	if !heartbeat && (len(note.Events)+note.Lost == 0 || l.accepted == note.ID) {
		settle.Delivered = l.accepted == note.ID
		return settle
	}
	if l.failed != nil && l.failed.ID == note.ID && l.failed.Lost == note.Lost {
		note.Progress = l.failed.Progress
	} else {
		l.refusals = 0
	}
	switch err := n.Send(ctx, ch, note); {
	case err != nil:
		l.failed, settle.Failure = note, fmt.Sprintf("%.500s", err)
		l.backOff(err, n.Interval)
		if l.refusals >= maxRefusals && laterEventsWait(n.Meta.Table(), ch) {
			l.failures, settle.Missed = 0, uint64(note.Undelivered())
		}
	case heartbeat:
		l.failures, l.pause, settle.Delivered = 0, heartbeatTicks, true
	default:
		l.failures, l.failed, l.pause, l.accepted, settle.Delivered = 0, nil, groupTicks, note.ID, true
	}
	return settle
}

func (l *channelState) backOff(err error, tick time.Duration) {
	l.failures++
	l.pause = min(l.failures, maxRetryTicks)
	if f, ok := errors.AsType[*notify.Failure](err); ok {
		if f.Refused {
			l.refusals++
		}
		if f.RetryAfter > 0 { // rounded up, and one more because the next tick may be imminent
			l.pause = max(l.pause, int((min(f.RetryAfter, maxRetryAfter)+tick-1)/tick)+1)
		}
	}
}

// laterEventsWait reports whether later events for the channel are waiting behind the claimed notification.
func laterEventsWait(table *meta.Table, ch *api.AlarmChannel) bool {
	for e := range table.AlarmEvents(ch.Claimed, table.LastAlarmEvent()) {
		if concerns(e, ch) {
			return true
		}
	}
	return false
}

func concerns(e *api.AlarmEvent, ch *api.AlarmChannel) bool {
	return e.Change != api.AlarmAcknowledged && isSentTo(&e.Alarm, ch)
}

func isSentTo(a *api.Alarm, ch *api.AlarmChannel) bool {
	return !a.Silenced && api.OwnerOfName(a.Rule) == api.OwnerOfName(ch.Name) && ch.Accepts(a.Severity, a.Channels)
}

// notificationOf builds the notification from the claimed events that concern the channel.
func notificationOf(table *meta.Table, ch *api.AlarmChannel, cluster string) *notify.Notification {
	owner := api.OwnerOfName(ch.Name)
	note := &notify.Notification{Cluster: cluster, Channel: api.PlainName(ch.Name), Advice: map[string]string{}}
	note.Lost = int(ch.Missed) + table.DeletedAlarmEvents(owner, ch.Sent, ch.Claimed)
	for _, r := range RulesOf(table, owner) {
		note.Advice[api.PlainName(r.Name)] = r.Advice
	}
	stamp := int64(0) // keeps ids unique when event numbers repeat after a restore from backup
	for e := range table.AlarmEvents(ch.Sent, ch.Claimed) {
		stamp = max(stamp, e.Time.UnixMilli())
		if concerns(e, ch) {
			shown := *e
			shown.Alarm = ShownTo(table, owner, &e.Alarm)
			note.Events = append(note.Events, &shown)
		}
	}
	slices.Reverse(note.Events)
	// An alarm that cleared after the claim is no longer active, but the channel learns that only from the next notification.
	note.Firing = laterEventsWait(table, ch) || slices.ContainsFunc(table.Alarms(), func(a *api.Alarm) bool { return isSentTo(a, ch) })
	note.ID = fmt.Sprintf("%s-%d-%x", strings.ReplaceAll(ch.Name, "/", "-"), ch.Claimed, table.Cluster()^uint64(stamp))
	return note
}
