package meta

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// alarms is the replicated state of alarms; it requires featureMonitoring. Package alarm, not this package, decides whether a
// rule fires.
type alarms struct {
	rules    *sortedmap.Map[string, *api.AlarmRule] // excludes built-in rules that were never changed
	channels *sortedmap.Map[string, *api.AlarmChannel]
	silences *sortedmap.Map[uint64, *api.Silence]
	active   *sortedmap.Map[uint64, *api.Alarm]
	events   *sortedmap.Map[uint64, *api.AlarmEvent] // see trimAlarmEvents

	lastSilence uint64
}

func newAlarms() alarms {
	return alarms{
		rules: new(sortedmap.Map[string, *api.AlarmRule]), channels: new(sortedmap.Map[string, *api.AlarmChannel]),
		silences: new(sortedmap.Map[uint64, *api.Silence]), active: new(sortedmap.Map[uint64, *api.Alarm]), events: new(sortedmap.Map[uint64, *api.AlarmEvent]),
	}
}

func (a *alarms) snapshot() alarms {
	return alarms{sortedmap.Copy(a.rules), sortedmap.Copy(a.channels), sortedmap.Copy(a.silences), sortedmap.Copy(a.active), sortedmap.Copy(a.events), a.lastSilence}
}

// AlarmCommand is a Command that changes alarms. Every refusal is api.ErrParameters. The caller validates the command first, so a
// refusal means that a concurrent command changed the state.
type AlarmCommand interface {
	Command
	apply(s *State) (ok bool)
}

func (s *State) changeAlarms(c AlarmCommand) Result {
	last := s.LastAlarmEvent()
	if !c.apply(s) {
		return Result{Err: api.ErrParameters}
	}
	if s.LastAlarmEvent() != last {
		s.trimAlarmEvents()
	}
	s.changed()
	return Result{}
}

// PutAlarmRule adds a rule, or replaces the rule with the same name.
type PutAlarmRule struct{ Rule api.AlarmRule }

func (c *PutAlarmRule) execute(s *State) Result { return s.changeAlarms(c) }

func (c *PutAlarmRule) apply(s *State) bool {
	_, exists := sortedmap.Get(s.alarms.rules, c.Rule.Name)
	owner := api.OwnerOfName(c.Rule.Name)
	unusable := func(channel string) bool { return s.AlarmChannel(channel) == nil || api.OwnerOfName(channel) != owner }
	switch {
	case !s.mayOwnAlarms(owner), owner != "" && c.Rule.Account != owner, slices.ContainsFunc(c.Rule.Channels, unusable):
		return false
	case !exists && len(s.AlarmRulesOf(owner)) >= api.AlarmLimitsOf(owner).Rules:
		return false
	}
	sortedmap.Set(s.alarms.rules, c.Rule.Name, new(c.Rule))
	return true
}

// DeleteAlarmRule removes a rule. The next evaluation clears its alarms.
type DeleteAlarmRule struct{ Name string }

func (c *DeleteAlarmRule) execute(s *State) Result { return s.changeAlarms(c) }

func (c *DeleteAlarmRule) apply(s *State) bool {
	_, found := sortedmap.Delete(s.alarms.rules, c.Name)
	return found
}

// PutAlarmChannel adds or replaces a channel. A new channel receives only future events. A replaced channel keeps the events that it
// has not sent yet.
type PutAlarmChannel struct{ Channel api.AlarmChannel }

func (c *PutAlarmChannel) execute(s *State) Result { return s.changeAlarms(c) }

func (c *PutAlarmChannel) apply(s *State) bool {
	ch, old := c.Channel, s.AlarmChannel(c.Channel.Name)
	owner := api.OwnerOfName(ch.Name)
	if !s.mayOwnAlarms(owner) || old == nil && len(s.AlarmChannelsOf(owner)) >= api.AlarmLimitsOf(owner).Channels {
		return false
	}
	ch.Sent, ch.Claimed = s.LastAlarmEvent(), s.LastAlarmEvent()
	if old != nil && old.Kind != api.ChannelHeartbeat {
		ch.Sent, ch.Claimed, ch.Missed, ch.LastSent = old.Sent, old.Claimed, old.Missed, old.LastSent
	}
	sortedmap.Set(s.alarms.channels, ch.Name, &ch)
	return true
}

// DeleteAlarmChannel removes a channel. It is refused while a rule refers to the channel.
type DeleteAlarmChannel struct{ Name string }

func (c *DeleteAlarmChannel) execute(s *State) Result { return s.changeAlarms(c) }

func (c *DeleteAlarmChannel) apply(s *State) bool {
	if s.RuleWithChannel(c.Name) != nil {
		return false
	}
	_, found := sortedmap.Delete(s.alarms.channels, c.Name)
	return found
}

// PutSilence adds a silence with the next id, and removes expired silences.
type PutSilence struct{ Silence api.Silence }

func (c *PutSilence) execute(s *State) Result { return s.changeAlarms(c) }

func (c *PutSilence) apply(s *State) bool {
	owner := api.OwnerOfName(c.Silence.Rule)
	if !s.mayOwnAlarms(owner) || len(s.SilencesOf(owner, s.wallTime())) >= api.AlarmLimitsOf(owner).Silences {
		return false
	}
	for _, old := range sortedmap.Values(s.alarms.silences) {
		if !old.Until.After(s.wallTime()) {
			sortedmap.Delete(s.alarms.silences, old.ID)
		}
	}
	s.alarms.lastSilence++
	silence := c.Silence
	silence.ID, silence.By = s.alarms.lastSilence, s.actorName()
	sortedmap.Set(s.alarms.silences, silence.ID, &silence)
	return true
}

// DeleteSilence ends a silence.
type DeleteSilence struct{ ID uint64 }

func (c *DeleteSilence) execute(s *State) Result { return s.changeAlarms(c) }

func (c *DeleteSilence) apply(s *State) bool {
	_, found := sortedmap.Delete(s.alarms.silences, c.ID)
	return found
}

// AcknowledgeAlarm records that the actor is handling an active alarm.
type AcknowledgeAlarm struct {
	ID      uint64
	Comment string
}

func (c *AcknowledgeAlarm) execute(s *State) Result { return s.changeAlarms(c) }

func (c *AcknowledgeAlarm) apply(s *State) bool {
	old := s.Alarm(c.ID)
	if old == nil {
		return false
	}
	a := *old
	a.Acknowledged, a.AcknowledgedBy, a.Comment = s.wallTime(), s.actorName(), cmp.Or(c.Comment, a.Comment)
	s.recordAlarm(api.AlarmAcknowledged, a)
	return true
}

// UpdateAlarms is the result of one evaluation of the rules. It applies only if After is still the number of the newest event, so
// neither a retry nor a deposed leader can raise an alarm twice.
type UpdateAlarms struct {
	After     uint64
	Clear     []api.AlarmClearing
	Unsilence []uint64
	Fire      []api.Alarm // applying the command fills in ID, Since and Channels
}

func (c *UpdateAlarms) execute(s *State) Result { return s.changeAlarms(c) }

func (c *UpdateAlarms) apply(s *State) bool {
	if c.After != s.LastAlarmEvent() {
		return false
	}
	for _, end := range c.Clear {
		if a := s.Alarm(end.ID); a != nil {
			s.recordAlarm(api.AlarmCleared, *a).Reason = end.Reason
		}
	}
	for _, id := range c.Unsilence {
		if old := s.Alarm(id); old != nil && old.Silenced {
			a := *old
			a.Silenced, a.Channels = false, s.channelsOf(a.Rule)
			s.recordAlarm(api.AlarmUnsilenced, a)
		}
	}
	for _, a := range c.Fire {
		a.ID, a.Since, a.Channels = s.LastAlarmEvent()+1, s.wallTime(), s.channelsOf(a.Rule)
		s.recordAlarm(api.AlarmFired, a)
	}
	return true
}

func (s *State) recordAlarm(change api.AlarmChange, a api.Alarm) *api.AlarmEvent {
	e := &api.AlarmEvent{Number: s.LastAlarmEvent() + 1, Time: s.wallTime(), Change: change, Alarm: a}
	sortedmap.Set(s.alarms.events, e.Number, e)
	if change == api.AlarmCleared {
		sortedmap.Delete(s.alarms.active, a.ID)
	} else {
		sortedmap.Set(s.alarms.active, a.ID, &e.Alarm)
	}
	return e
}

func (s *State) channelsOf(rule string) []string {
	if r, ok := sortedmap.Get(s.alarms.rules, rule); ok {
		return r.Channels
	}
	return nil
}

// ClaimNotification reserves the events (After, Upto] as a channel's next notification. Every attempt to send that notification,
// from any node, then contains the same events.
type ClaimNotification struct {
	Channel     string
	After, Upto uint64
}

func (c *ClaimNotification) execute(s *State) Result { return s.changeAlarms(c) }

func (c *ClaimNotification) apply(s *State) bool {
	old := s.AlarmChannel(c.Channel)
	if old == nil || old.Sent != c.After || old.Claimed != c.After || c.Upto <= c.After || c.Upto > s.LastAlarmEvent() {
		return false
	}
	ch := *old
	ch.Claimed = c.Upto
	sortedmap.Set(s.alarms.channels, ch.Name, &ch)
	return true
}

// SettleNotification records the result of sending the claimed notification. After a failure the notification stays claimed, unless
// Missed says that it is abandoned.
type SettleNotification struct {
	Channel   string
	Upto      uint64
	Delivered bool // false with an empty Failure means that no event was meant for this channel
	Failure   string
	Missed    uint64 // if positive, the notification is abandoned and this many events were not delivered
}

func (c *SettleNotification) execute(s *State) Result { return s.changeAlarms(c) }

func (c *SettleNotification) apply(s *State) bool {
	old := s.AlarmChannel(c.Channel)
	if old == nil || old.Claimed != c.Upto {
		return false
	}
	ch := *old
	ch.Failure = c.Failure
	if c.Failure == "" || c.Missed > 0 {
		ch.Sent, ch.Missed = c.Upto, c.Missed
	}
	if c.Delivered {
		ch.LastSent = s.wallTime()
	}
	sortedmap.Set(s.alarms.channels, ch.Name, &ch)
	return true
}

// wallTime returns the time of the current batch as wall-clock time.
func (s *State) wallTime() time.Time { return time.UnixMilli(s.now + s.clockOffset).UTC() }

// actorName returns the value for api.Alarm.AcknowledgedBy and api.Silence.By.
func (s *State) actorName() string {
	if s.level >= featureAccountAdminInMetadata && s.actor.User != "" {
		return s.AccountName(s.actor.Account) + "/" + s.UserName(s.actor.User)
	}
	return cmp.Or(s.actor.Key, s.actor.Address)
}

// AlarmRules returns the cluster's rules that operators have created or changed, ordered by name.
func (t *tables) AlarmRules() []*api.AlarmRule { return t.AlarmRulesOf("") }

// RuleWithChannel returns a rule that refers to the channel, or nil if there is none.
func (t *tables) RuleWithChannel(name string) *api.AlarmRule {
	for _, r := range t.AlarmRulesOf(api.OwnerOfName(name)) {
		if slices.Contains(r.Channels, name) {
			return r
		}
	}
	return nil
}

// AlarmChannels returns the cluster's channels, ordered by name.
func (t *tables) AlarmChannels() []*api.AlarmChannel { return t.AlarmChannelsOf("") }

// AlarmChannel returns the channel with the given name, or nil if there is none.
func (t *tables) AlarmChannel(name string) *api.AlarmChannel {
	ch, _ := sortedmap.Get(t.alarms.channels, name)
	return ch
}

// Silences returns the silences of all owners that have not expired at now, oldest first.
func (t *tables) Silences(now time.Time) []*api.Silence {
	return slices.DeleteFunc(sortedmap.Values(t.alarms.silences), func(s *api.Silence) bool { return !s.Until.After(now) })
}

// Alarms returns the active alarms of all owners, oldest first.
func (t *tables) Alarms() []*api.Alarm { return sortedmap.Values(t.alarms.active) }

// Alarm returns the active alarm with the given id, or nil if there is none.
func (t *tables) Alarm(id uint64) *api.Alarm {
	a, _ := sortedmap.Get(t.alarms.active, id)
	return a
}

// LastAlarmEvent returns the number of the newest event, or 0 if there has been none.
func (t *tables) LastAlarmEvent() uint64 {
	number := sortedmap.MaxKey(t.alarms.events)
	return number
}

// AlarmEvents iterates over the retained events with numbers in (after, upto], newest first.
func (t *tables) AlarmEvents(after, upto uint64) iter.Seq[*api.AlarmEvent] {
	return func(yield func(*api.AlarmEvent) bool) {
		sortedmap.Descend(t.alarms.events, upto, func(number uint64, e *api.AlarmEvent) bool { return number > after && yield(e) })
	}
}
