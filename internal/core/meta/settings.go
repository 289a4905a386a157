package meta

import (
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// queueSettings encodes or decodes the optional settings of a queue. The added settings, the SQS settings and the group settings each
// follow only if any of them is given.
func queueSettings(f *form, s *api.QueueSettings) {
	o := f.options(2)
	for _, n := range []**int64{&s.MaxMsgHeapNum, &s.PollingWaitSeconds, &s.VisibilityTimeout, &s.MaxMsgSize, &s.MsgRetentionSeconds, &s.RewindSeconds} {
		option(&o, n, signed)
	}
	option(&o, &s.Trace, boolean)
	option(&o, &s.DeadLetter, deadLetterPolicy)
	option(&o, &s.Transaction, boolean)
	for _, n := range []**int64{&s.FirstQueryInterval, &s.MaxQueryCount, &s.MaxInFlight} {
		option(&o, n, signed)
	}
	option(&o, &s.SiteMode, unsigned)
	if added := api.AddedQueueSettings(s, new(api.QueueAttributes), new(api.Limits)); o.present(added.AnyGiven()) {
		addedSettings(f, added)
	}
	if o.present(s.SQS != api.SQSSettings{}) {
		sqsSettings(f, &s.SQS)
	}
	if o.present(s.Groups != api.GroupSettings{}) {
		groupSettings(f, &s.Groups)
	}
}

func groupSettings(f *form, s *api.GroupSettings) {
	o := f.options(1)
	option(&o, &s.FIFO, boolean)
	option(&o, &s.DedupByContent, boolean)
	option(&o, &s.DedupPerGroup, boolean)
	o.failIfEmptyOrUnknown("group setting of a queue")
}

func sqsSettings(f *form, s *api.SQSSettings) {
	o := f.options(1)
	option(&o, &s.Tags, mapChange)
	option(&o, &s.Stored, mapChange)
	option(&o, &s.RequireTLS, boolean)
	option(&o, &s.Sources, text)
	if o.present(s.UnrestrictedDeadLetter) && !f.Writes {
		s.UnrestrictedDeadLetter = true
	}
	if o.present(s.AwaitDeadLetter) && !f.Writes {
		s.AwaitDeadLetter = true
	}
	o.failIfEmptyOrUnknown("SQS setting of a queue")
}

func mapChange(f *form, c *api.MapChange) {
	textMap(f, &c.Expect)
	texts(f, &c.Remove)
	textMap(f, &c.Set)
}

func textMap(f *form, m *api.TextMap) { longText(f, m, api.MaxTextMap) }

// maxAddedSettings is the number of bits in the bitmap of addedSettings.
const maxAddedSettings = 32

// addedSettings encodes or decodes the added settings that are given. Decoding rejects an empty bitmap, and a setting that this program
// does not know.
//
//	+------------+---------------------------------------------------------------+
//	| bitmap (4) | each given value: a text, a change of a map, or else a varint |
//	+------------+---------------------------------------------------------------+
func addedSettings(f *form, added api.SettingTable) {
	o := f.options(maxAddedSettings / 8)
	if !f.Writes && (o.given == 0 || o.given>>len(added) != 0) {
		f.fail("unknown setting of a queue or subscription")
	}
	for _, n := range added {
		switch {
		case n.Type == api.MapSetting:
			option(&o, n.Given.(**api.MapChange), mapChange)
		case !o.present(n.IsGiven()):
		case n.Type == api.TextSetting && !n.IsBoolean():
			value := n.GivenText()
			text(f, &value)
			if !f.Writes {
				n.GiveText(value)
			}
		default:
			var value int64 // a boolean is 0 or 1
			if f.Writes {
				value = n.GivenNumber()
			}
			signed(f, &value)
			if !f.Writes {
				n.GiveNumber(value)
			}
		}
	}
}

// addedAtLevel3 returns the added settings whose attributes addedAttributes stores. Later attributes are tagged fields.
func addedAtLevel3(a *api.QueueAttributes) api.SettingTable {
	added := api.AddedQueueSettings(new(api.QueueSettings), a, new(api.Limits))
	return slices.DeleteFunc(added, isAfterLevel3)
}

// addedAttributes encodes or decodes the attribute Trace, whose byte also says whether addedSettings follow with the added attributes that
// are not 0. A queue that uses no added setting is therefore encoded as in release 0.1.0, at every feature level.
//
// table is called only if it is needed, because building it costs more than the rest of a queue.
func addedAttributes(f *form, trace *bool, table func() api.SettingTable) {
	var added api.SettingTable
	if f.Writes {
		added = table()
	}
	for _, n := range added {
		if !n.IsZero() {
			n.GiveNumber(n.Number())
		}
	}
	follow := added.AnyGiven()
	f.BoolWithFlag(trace, &follow)
	if !follow {
		return
	}
	if !f.Writes {
		added = table()
	}
	addedSettings(f, added)
	if !f.Writes {
		added.Apply()
	}
}

func deadLetterPolicy(f *form, d *api.DeadLetterSettings) {
	text(f, &d.Queue)
	intField(f, &d.Policy)
	signed(f, &d.MaxReceiveCount)
	signed(f, &d.MaxTimeToLive)
}

// maxSeconds is the upper bound for every duration and count in a setting. It is far above what the front ends accept, and low
// enough that seconds fit into a time.Duration and counts into an int.
const maxSeconds = math.MaxInt32

// checkSettings refuses values that no front end accepts and that would overflow here.
func checkSettings(s *api.QueueSettings) *api.Error {
	if err := checkNumbers(s.Table()); err != nil {
		return err
	}
	if s.DeadLetter == nil {
		return nil
	}
	return checkDeadLetter(s.DeadLetter)
}

func checkNumbers(table api.SettingTable) *api.Error {
	for _, n := range table {
		if n.IsNumber() && n.IsGiven() && (n.GivenNumber() < 0 || n.GivenNumber() > maxSeconds) {
			return api.ErrParameterRange(n.Name)
		}
	}
	return nil
}

func checkDeadLetter(d *api.DeadLetterSettings) *api.Error {
	limit := d.MaxReceiveCount
	switch d.Policy {
	case api.PolicyReceives:
	case api.PolicyAge:
		limit = d.MaxTimeToLive
	default:
		return api.ErrDeadLetterPolicy
	}
	switch {
	case d.Queue == "":
		return api.ErrDeadLetterQueue
	case limit < 1 || limit > maxSeconds:
		return api.ErrDeadLetterParams
	}
	return nil
}
