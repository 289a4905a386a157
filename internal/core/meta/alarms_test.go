package meta

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// alarmCommands returns alarm commands with every field set. All of them succeed when applied in this order.
func alarmCommands() []Command {
	later := time.UnixMilli(start + 1000).UTC()
	return []Command{
		&PutAlarmChannel{api.AlarmChannel{Name: "c", Kind: api.ChannelMail, Target: "t", CriticalOnly: true, LastSent: later, Failure: "f", Secret: "s", Sent: 1, Claimed: 2, Missed: 3}},
		&PutAlarmRule{api.AlarmRule{
			Name: "r", Scopes: api.Scopes[:2], Account: "a", Match: "m", Except: "e", Metric: api.MetricIn, Below: true, Threshold: 1.5, ForSeconds: 2,
			Clear: new(3.0), ClearForSeconds: 4, Severity: api.Critical, Channels: []string{"c"}, Advice: "d", Disabled: true,
		}},
		&PutSilence{api.Silence{ID: 1, Rule: "r", Account: "a", Match: "m", Until: later, By: "b", Comment: "c"}},
		&UpdateAlarms{0, []api.AlarmClearing{{ID: 7, Reason: api.ClearExpired}}, []uint64{8}, []api.Alarm{{
			ID: 1, Rule: "r", Scope: api.ScopeQueue, Account: "a", Name: "n", Severity: api.Warning, Metric: api.MetricOut, Value: 2,
			Since: later, Silenced: true, Acknowledged: later, AcknowledgedBy: "b", Comment: "c", Threshold: 3, Below: true, Channels: []string{"c"},
		}}},
		&AcknowledgeAlarm{1, "c"}, &ClaimNotification{"c", 0, 2}, &SettleNotification{"c", 2, true, "f", 1},
		&DeleteSilence{1}, &DeleteAlarmRule{"r"}, &DeleteAlarmChannel{"c"},
	}
}

func TestAlarmsRequireFeatureLevel(t *testing.T) {
	old, s := cluster(t), cluster(t)
	s.Apply(&RaiseLevel{featureMonitoring}, start)
	for _, c := range alarmCommands() {
		require.NotNil(t, old.Apply(c, start).Err, "%T", c)
		require.Nil(t, s.Apply(c, start).Err, "%T", c)
	}
}

// alarmModel is the reference model: one rule, one channel, and for each alarm id whether the alarm is silenced.
type alarmModel struct {
	rule, channel        bool
	events, sent, claims uint64
	missed               uint64
	active               map[uint64]bool
}

// step returns a random command, which may be stale, and whether it should succeed.
func (m *alarmModel) step(rng *rand.Rand) (c Command, ok bool) {
	stale, id := func(n uint64) uint64 { return n - rng.Uint64N(4)/3 }, m.events-rng.Uint64N(4)
	silenced, active := m.active[id]
	switch after := stale(m.events); rng.IntN(10) {
	case 0:
		if !m.channel {
			m.channel, m.sent, m.claims, m.missed = true, m.events, m.events, 0
		}
		return &PutAlarmChannel{api.AlarmChannel{Name: "c"}}, true
	case 1:
		ok, m.channel = m.channel && !m.rule, m.rule
		return &DeleteAlarmChannel{"c"}, ok
	case 2:
		m.rule = m.channel
		return &PutAlarmRule{api.AlarmRule{Name: "r", Channels: []string{"c"}}}, m.channel
	case 3:
		ok, m.rule = m.rule, false
		return &DeleteAlarmRule{"r"}, ok
	case 4:
		if ok = after == m.events; ok {
			m.events++
			m.active[m.events] = id%2 == 0
		}
		return &UpdateAlarms{After: after, Fire: []api.Alarm{{Silenced: id%2 == 0}}}, ok
	case 5:
		if ok = after == m.events; ok && active {
			m.events++
			delete(m.active, id)
		}
		return &UpdateAlarms{After: after, Clear: []api.AlarmClearing{{ID: id, Reason: api.ClearRecovered}}}, ok
	case 6:
		if ok = after == m.events; ok && silenced {
			m.events, m.active[id] = m.events+1, false
		}
		return &UpdateAlarms{After: after, Unsilence: []uint64{id}}, ok
	case 7:
		if active {
			m.events++
		}
		return &AcknowledgeAlarm{ID: id}, active
	case 8:
		from := stale(m.sent)
		if ok = m.channel && from == m.sent && m.sent == m.claims && m.events > from; ok {
			m.claims = m.events
		}
		return &ClaimNotification{"c", from, m.events}, ok
	}
	settle := &SettleNotification{Channel: "c", Upto: stale(m.claims), Failure: "x"[:rng.IntN(2)], Missed: rng.Uint64N(2)}
	if ok = m.channel && settle.Upto == m.claims; ok && (settle.Failure == "" || settle.Missed > 0) {
		m.sent, m.missed = m.claims, settle.Missed
	}
	return settle, ok
}

func TestAlarmsFollowTheModel(t *testing.T) {
	s, m, rng := cluster(t), alarmModel{active: map[uint64]bool{}}, rand.New(rand.NewPCG(1, 2))
	s.Apply(&RaiseLevel{featureMonitoring}, start)
	for i := range 1000 {
		published := s.Table()
		before := published.Digest()
		c, ok := m.step(rng)
		require.Equal(t, ok, s.Apply(c, start).Err == nil, "%d: %#v", i, c)
		require.Equal(t, before, published.Digest(), "a snapshot does not change")
		require.Equal(t, ok, before != s.Digest(), "a refusal changes nothing")
		if i%10 == 0 {
			var err error
			s, err = DecodeState(s.Encode())
			require.NoError(t, err)
		}
		active := map[uint64]bool{}
		for _, a := range s.Alarms() {
			active[a.ID] = a.Silenced
		}
		require.True(t, maps.Equal(m.active, active))
		require.Equal(t, m.events, s.LastAlarmEvent())
		if ch := s.AlarmChannel("c"); m.channel {
			require.Equal(t, []uint64{m.sent, m.claims, m.missed}, []uint64{ch.Sent, ch.Claimed, ch.Missed})
		}
	}
}

func TestEventsAndSilencesAreBounded(t *testing.T) {
	s := cluster(t)
	s.Apply(&RaiseLevel{featureMonitoring}, start)
	s.Apply(&UpdateAlarms{Fire: make([]api.Alarm, api.MaxAlarmEvents+5)}, start)
	require.Equal(t, api.MaxAlarmEvents, len(slices.Collect(s.AlarmEvents(0, s.LastAlarmEvent()))))
	require.NotNil(t, s.Alarm(1), "it outlives its event")
	for i := range api.MaxSilences + 1 {
		require.Equal(t, i < api.MaxSilences, s.Apply(&PutSilence{api.Silence{Until: time.UnixMilli(start + 10)}}, start).Err == nil)
	}
	require.Nil(t, s.Apply(&WithActor{api.Actor{Key: "k"}, &PutSilence{api.Silence{Until: time.UnixMilli(start + 20)}}}, start+10).Err)
	require.Equal(t, []*api.Silence{{ID: api.MaxSilences + 1, By: "k", Until: time.UnixMilli(start + 20)}}, s.Silences(time.Time{}))
}

func TestSecondAcknowledgementKeepsTheComment(t *testing.T) {
	s := cluster(t)
	for _, c := range []Command{&RaiseLevel{featureMonitoring}, &UpdateAlarms{Fire: make([]api.Alarm, 1)}, &AcknowledgeAlarm{1, "mine"}, &AcknowledgeAlarm{ID: 1}} {
		require.Nil(t, s.Apply(c, start).Err)
	}
	require.Equal(t, "mine", s.Alarm(1).Comment)
}
