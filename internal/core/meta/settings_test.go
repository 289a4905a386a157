package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestAddedSettingsKeepTheReleasedFormats(t *testing.T) {
	added := api.AddedQueueSettings(new(api.QueueSettings), new(api.DefaultQueueAttributes()), new(api.Limits))
	require.LessOrEqual(t, len(added), maxAddedSettings)
	for _, n := range added {
		require.Greater(t, oldSettings.queue.of(&n), api.SharedLevel(api.Level2), n.Name)
		require.Zero(t, n.Number(), "the default of %s", n.Name)
	}
}

// A setting that is renamed without its entry would be applied in entries that have refused it.
func TestOldSettingsExist(t *testing.T) {
	exist := func(levels settingLevels, table api.SettingTable) {
		for name := range levels {
			require.NotNil(t, table.Find(name), name)
		}
	}
	exist(oldSettings.queue, new(api.QueueSettings).Table())
	exist(oldSettings.topic, new(api.TopicSettings).Table())
	exist(oldSettings.subscription, new(api.SubscriptionSettings).Table())
}

// TestEverySettingIsStored follows each number and switch through a command, a snapshot, a reply and a global record.
func TestEverySettingIsStored(t *testing.T) {
	for i, n := range new(api.QueueSettings).Table() {
		if n.Type > api.SwitchSetting || n.Name == "shards" || n.Name == "awsRules" { // the last two are no attributes
			continue
		}
		var settings api.QueueSettings
		if n.Section == api.GroupSection {
			settings.DedupWindowSeconds = new(int64(60))
		}
		given := &settings.Table()[i]
		given.GiveNumber(77)
		command := roundTrip(t, &CreateQueue{Owner: owner, Name: "q", Shards: 1, Settings: settings})
		s := cluster(t)
		if level := oldSettings.queue.of(&n); level != 0 {
			require.Nil(t, s.Apply(&RaiseLevel{api.ClusterLevel(level - 1)}, start).Err)
			require.Equal(t, api.ErrUpgradePending, s.Apply(command, start).Err, n.Name)
			require.Nil(t, s.Apply(&RaiseLevel{api.ClusterLevel(level)}, start).Err)
		}
		require.Nil(t, s.Apply(command, start).Err, n.Name)

		restored, err := DecodeState(s.Encode())
		require.NoError(t, err)
		reply, err := DecodeQueue(EncodeQueue(restored.Table().Queue(owner, "q")))
		require.NoError(t, err)
		records, err := DecodeGlobalRecords(EncodeGlobalRecords([]GlobalRecord{{Value: reply}}))
		require.NoError(t, err)
		require.EqualValues(t, given.GivenNumber(), records[0].Value.(*api.Queue).Attributes.Table()[i].Number(), n.Name)
	}
}

// laterAttributes stands for two settings that a later release adds.
type laterAttributes struct {
	trace   bool
	count   int
	timeout time.Duration
}

func (a *laterAttributes) list() api.SettingTable {
	return api.SettingTable{{Given: new(*int64), Value: &a.count}, {Given: new(*int64), Value: &a.timeout}}
}

func TestEncodingOfAddedAttributes(t *testing.T) {
	for name, row := range map[string]struct {
		attributes laterAttributes
		encoded    []byte
	}{
		"none is used": {laterAttributes{trace: true}, []byte{1}},
		"the second":   {laterAttributes{timeout: 3 * time.Second}, []byte{2, 2, 0, 0, 0, 6}},
		"both":         {laterAttributes{true, 1, 3 * time.Second}, []byte{3, 3, 0, 0, 0, 2, 6}},
	} {
		w := newWriteForm(nil)
		addedAttributes(w, &row.attributes.trace, row.attributes.list)
		require.Equal(t, row.encoded, w.Out, name)
		var got laterAttributes
		r := newReadForm(w.Out)
		addedAttributes(r, &got.trace, got.list)
		require.NoError(t, r.end(), name)
		require.Equal(t, row.attributes, got, name)
	}
	for name, encoded := range map[string][]byte{"empty bitmap": {2, 0, 0, 0, 0}, "unknown setting": {2, 4, 0, 0, 0}, "no value": {2, 1, 0, 0, 0}} {
		var got laterAttributes
		r := newReadForm(encoded)
		addedAttributes(r, &got.trace, got.list)
		require.ErrorIs(t, r.end(), ErrFormat, name)
	}
}

// TestEveryAddedSubscriptionSettingIsStored follows each row through a command, a snapshot, a reply, a global record
// and the audit log.
func TestEveryAddedSubscriptionSettingIsStored(t *testing.T) {
	rows := func(sub *api.Subscription) api.SettingTable {
		return api.AddedSubscriptionSettings(new(api.SubscriptionSettings), sub, new(api.Limits))
	}
	require.LessOrEqual(t, len(rows(new(api.Subscription))), maxAddedSettings)
	for i, n := range rows(new(api.Subscription)) {
		var settings api.SubscriptionSettings
		switch given := &settings.Added()[i]; {
		case n.Type == api.MapSetting:
			require.Nil(t, given.Parse(`{"Name":"value"}`))
		case n.Choices != nil:
			require.Nil(t, given.Parse(n.Choices[1].Value))
		case n.Type == api.TextSetting:
			given.GiveText("http://new.test/")
		default:
			given.GiveNumber(77)
		}
		var want api.Subscription
		settings.Apply(&want, 0)
		require.False(t, rows(&want)[i].IsZero(), n.Name)

		level := oldSettings.subscription.of(&n)
		s, command := cluster(t), roundTrip(t, &SetSubscription{owner, "t", "s", settings})
		require.Nil(t, s.Apply(&RaiseLevel{api.ClusterLevel(level - 1)}, start).Err)
		require.Nil(t, s.Apply(&CreateTopic{Owner: owner, Name: "t"}, start).Err)
		require.Nil(t, s.Apply(&Subscribe{owner, "t", "s", api.SubscriptionSettings{
			Protocol: new(api.ProtocolHTTP), Endpoint: new("http://old.test/"), Secret: new("secret"),
		}}, start).Err)
		before := s.auditedSubscription(owner, "t", "s")
		require.Equal(t, api.ErrUpgradePending, s.Apply(command, start).Err, n.Name)
		require.Nil(t, s.Apply(&RaiseLevel{api.ClusterLevel(level)}, start).Err)
		require.Nil(t, s.Apply(command, start).Err, n.Name)
		require.Len(t, withChanges(api.Audited{}, before, s.auditedSubscription(owner, "t", "s")).Changes, 1, n.Name)

		restored, err := DecodeState(s.Encode())
		require.NoError(t, err)
		topic := restored.Table().Topic(owner, "t")
		_, reply, err := DecodeTopic(EncodeTopic(topic, restored.Table().Subscription(topic.ID, "s")))
		require.NoError(t, err)
		records, err := DecodeGlobalRecords(EncodeGlobalRecords([]GlobalRecord{{Value: reply}}))
		require.NoError(t, err)
		require.Equal(t, rows(&want)[i].Value, rows(records[0].Value.(*api.Subscription))[i].Value, n.Name)
	}
}

func TestChangeOfAnotherVersionOfASubscriptionIsRefused(t *testing.T) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{api.Level7}, start).Err)
	require.Nil(t, s.Apply(&CreateTopic{Owner: owner, Name: "t"}, start).Err)
	created := s.Apply(&Subscribe{owner, "t", "s", api.SubscriptionSettings{
		Protocol: new(api.ProtocolHTTP), Endpoint: new("http://old.test/"),
	}}, start)
	move := api.SubscriptionSettings{NewEndpoint: new("http://new.test/"), IfVersion: &created.Subscription.Version}
	require.Nil(t, s.Apply(&SetSubscription{owner, "t", "s", api.SubscriptionSettings{Secret: new("secret")}}, start).Err)
	require.Equal(t, api.ErrTopicChanged, s.Apply(roundTrip(t, &SetSubscription{owner, "t", "s", move}), start).Err)
}
