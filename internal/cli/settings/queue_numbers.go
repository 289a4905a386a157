package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
)

// QueueNumbersView has the numeric settings in the JSON output of cmq queue attributes. Durations are in seconds.
type QueueNumbersView struct {
	MaxMessages              int64 `json:"maxMessages"`
	MaxSize                  int64 `json:"maxSize"`
	PollingWaitSeconds       int64 `json:"pollingWaitSeconds"`
	VisibilityTimeoutSeconds int64 `json:"visibilityTimeoutSeconds"`
	RetentionSeconds         int64 `json:"retentionSeconds"`
	RewindSeconds            int64 `json:"rewindSeconds"`
	MaxInFlight              int64 `json:"maxInFlight"`
	DelaySeconds             int64 `json:"delaySeconds,omitempty"`
	MaxInFlightPerGroup      int64 `json:"maxInFlightPerGroup,omitempty"`
	MaxGroups                int64 `json:"maxGroups,omitempty"`
	DedupWindowSeconds       int64 `json:"dedupWindowSeconds,omitempty"`
	MaxDedupIDs              int64 `json:"maxDedupIds,omitempty"`
	RetryDelaySeconds        int64 `json:"retryDelaySeconds,omitempty"`
	MaxRetryDelaySeconds     int64 `json:"maxRetryDelaySeconds,omitempty"`
}

// numberTable has a row for each of api.NumericSettings, in the order in which cmq queue attributes shows them. The flags of cmq queue
// create and cmq queue set, and the keys that cmq apply reads and cmq export writes, also come from this table.
func numberTable(s *client.Settings, a *client.Attributes, v *QueueNumbersView) []numberRow {
	return []numberRow{
		{
			name: "maxMsgHeapNum", fields: bind(&s.MaxMsgHeapNum, &a.MaxMsgHeapNum), view: &v.MaxMessages,
			usage: "maximum number of messages in the queue, 1000000 to 1000000000",
		},
		{
			name: "maxMsgSize", fields: bind(&s.MaxMsgSize, &a.MaxMsgSize), view: &v.MaxSize, isSize: true,
			usage: "maximum message size, in bytes or with a unit as in 64K, 1K to 1M",
		},
		{
			name: "pollingWaitSeconds", fields: bind(&s.PollingWait, &a.PollingWait), view: &v.PollingWaitSeconds, filePosition: 2,
			usage: "default time that a receive waits for a message (long polling), 0s to 30s",
		},
		{
			name: "visibilityTimeout", fields: bind(&s.VisibilityTimeout, &a.VisibilityTimeout), view: &v.VisibilityTimeoutSeconds, filePosition: 1,
			omitZero: true, // only SQS clients can set 0
			usage:    "how long a received message stays in flight, hidden from other consumers, 1s to 12h",
		},
		{
			name: "msgRetentionSeconds", fields: bind(&s.MsgRetention, &a.MsgRetention), view: &v.RetentionSeconds, filePosition: 3,
			usage: "how long a message is kept, received or not, 30s to 360h",
		},
		{
			name: "rewindSeconds", fields: bind(&s.Rewind, &a.Rewind), view: &v.RewindSeconds, filePosition: 4,
			usage: "how long deleted messages are kept for a rewind, up to the retention; 0s turns rewind off",
		},
		{
			name: "maxInFlight", fields: bind(&s.MaxInFlight, &a.MaxInFlight), view: &v.MaxInFlight, omitZero: true, // the SDK reports 0 if the service does not have the setting
			usage: "maximum number of messages in flight, 1 to 10000000",
		},
		{
			name: "delaySeconds", fields: bind(&s.Delay, &a.Delay), view: &v.DelaySeconds,
			usage: "delay of messages that are sent without a delay of their own, up to 87600h",
		},
		{
			name: "retryDelaySeconds", fields: bind(&s.RetryDelay, &a.RetryDelay), view: &v.RetryDelaySeconds, hideZero: true,
			usage: "pause before a message that was received and not deleted is delivered again, doubled with each delivery, up to 12h; 0s: no pause",
		},
		{
			name: "maxRetryDelaySeconds", fields: bind(&s.MaxRetryDelay, &a.MaxRetryDelay), view: &v.MaxRetryDelaySeconds, hideZero: true,
			usage: "longest pause of --retry-delay, up to 12h; 0s: 15m, or --retry-delay if that is longer",
		},
		{
			name: "maxInFlightPerGroup", fields: bind(&s.MaxInFlightPerGroup, &a.MaxInFlightPerGroup), view: &v.MaxInFlightPerGroup, hideZero: true,
			usage: "maximum number of messages in flight for each group of a queue that is not FIFO, up to 10000000; 0: no limit",
		},
		{
			name: "maxGroups", fields: bind(&s.MaxGroups, &a.MaxGroups), view: &v.MaxGroups, hideZero: true,
			usage: "number of groups that each shard schedules separately, up to 2097152; further groups are combined; 0: 1048576",
		},
		{
			name: "dedupWindowSeconds", fields: bind(&s.DedupWindow, &a.DedupWindow), view: &v.DedupWindowSeconds, hideZero: true,
			usage: "time after a send in which a message with the same deduplication id is not stored again, up to 24h; 0s turns deduplication off",
		},
		{
			name: "maxDedupIds", fields: bind(&s.MaxDedupIDs, &a.MaxDedupIDs), view: &v.MaxDedupIDs, hideZero: true,
			usage: "maximum number of deduplication ids that each shard remembers, up to 16777216; 0: 2097152",
		},
		{
			name: "firstQueryInterval", fields: bind(&s.FirstQuery, &a.FirstQuery),
			usage: "time after which the producer of a prepared message is asked whether to commit or roll it back, and the interval between queries, 1s to 1h",
		},
		{
			name: "maxQueryCount", fields: bind(&s.MaxQueryCount, &a.MaxQueryCount),
			usage: "maximum number of times that the producer of a prepared message is asked whether to commit or roll it back, 1 to 100",
		},
	}
}

// numberRow connects a numeric setting of a queue with the SDK and the command line.
type numberRow struct {
	name         string // in api.NumericSettings, which has the flag's name, the default and the range
	fields       sdkFields
	view         *int64 // nil if the JSON output does not have the setting
	usage        string
	isSize       bool // a number of bytes, which may be written as 64K
	omitZero     bool // the API refuses 0, so QueueFromAttributes leaves that value out
	hideZero     bool // the table of cmq queue attributes has no row for the value 0
	filePosition int  // in an exported file, from 1; the settings without a position follow in the order of the table
}

// sdkFields gives access to a setting's field in client.Settings and to its field in client.Attributes, whatever their type.
type sdkFields struct {
	setting          any    // the value of the field in client.Settings: a pointer, which may be nil
	attribute        any    // points to the field in client.Attributes
	setFromAttribute func() // makes the field in client.Settings point to the attribute
	apiValue         int64  // the attribute as a count, in bytes or in seconds
	text             string // the attribute for a table
}

func bind[T int | int64 | time.Duration](setting **T, attribute *T) sdkFields {
	f := sdkFields{setting: *setting, attribute: attribute, apiValue: int64(*attribute), text: fmt.Sprint(*attribute)}
	f.setFromAttribute = func() { *setting = attribute }
	if d, ok := f.attribute.(*time.Duration); ok {
		f.apiValue = int64(*d / time.Second)
	}
	return f
}

// describe returns the API's description of the setting, with its default value.
func (n *numberRow) describe() *api.NumericSetting {
	setting, ok := api.FindNumericSetting(n.name)
	if !ok {
		panic("BUG: the API has no queue setting " + n.name)
	}
	return &setting
}

// addFlag adds a flag that stores its value in the attribute.
func (n *numberRow) addFlag(f *pflag.FlagSet) {
	setting := n.describe()
	switch to := n.fields.attribute.(type) {
	case *time.Duration:
		flagvalue.DurationVar(f, to, setting.Flag, time.Duration(setting.APIValue())*time.Second, n.usage)
	case *int64:
		f.Int64Var(to, setting.Flag, setting.APIValue(), n.usage)
	case *int:
		if n.isSize {
			flagvalue.SizeVar(f, to, setting.Flag, int(setting.APIValue()), n.usage)
		} else {
			f.IntVar(to, setting.Flag, int(setting.APIValue()), n.usage)
		}
	}
}

// ShowQueueNumbers returns the numeric settings of a queue for JSON output, and as table rows. The rows of the settings that concern
// transactions are separate.
func ShowQueueNumbers(a *client.Attributes) (view QueueNumbersView, general, transactional [][]string) {
	for _, n := range numberTable(new(client.Settings), a, &view) {
		if n.view != nil {
			*n.view = n.fields.apiValue
		}
		if n.hideZero && n.fields.apiValue == 0 {
			continue
		}
		setting := n.describe()
		row := []string{strings.ReplaceAll(setting.Flag, "-", " "), n.fields.text}
		if n.isSize {
			row[1] += " bytes"
		}
		if setting.Transactional {
			transactional = append(transactional, row)
		} else {
			general = append(general, row)
		}
	}
	return view, general, transactional
}

// QueueFromAttributes returns the settings that give a queue these attributes. The result points into a.
func QueueFromAttributes(a *client.Attributes) client.Settings {
	s := client.Settings{DeadLetter: a.DeadLetter, Transactional: &a.Transactional, Site: a.Site}
	for _, w := range switchTable(&s, a) {
		*w.setting = w.attribute
	}
	if a.Shards > 0 {
		s.Shards = &a.Shards
	}
	for _, n := range numberTable(&s, a, new(QueueNumbersView)) {
		omitted := n.omitZero && n.fields.apiValue == 0
		unused := n.describe().Transactional && !a.Transactional
		if !omitted && !unused {
			n.fields.setFromAttribute()
		}
	}
	return s
}

// Number is a numeric setting in a definition file.
type Number struct {
	Flag   string
	Value  any  // an *int, *int64 or *time.Duration, which is nil if the setting is not given
	IsSize bool // Value is an *int with a number of bytes
}

// QueueNumbers lists the numeric settings in the order of an exported file. The settings that concern transactions are separate.
func QueueNumbers(s *client.Settings) (general, transactional []Number) {
	rows := numberTable(s, new(client.Attributes), new(QueueNumbersView))
	last := len(rows) + 1
	slices.SortStableFunc(rows, func(a, b numberRow) int { return cmp.Or(a.filePosition, last) - cmp.Or(b.filePosition, last) })
	for _, n := range rows {
		setting := n.describe()
		number := Number{Flag: setting.Flag, Value: n.fields.setting, IsSize: n.isSize}
		if setting.Transactional {
			transactional = append(transactional, number)
		} else {
			general = append(general, number)
		}
	}
	return general, transactional
}
