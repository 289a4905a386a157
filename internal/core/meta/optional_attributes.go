package meta

import "github.com/opencmq/cmq/internal/api"

// The flags of the byte that precedes the optional attributes of a queue.
const (
	transactionsOn = 1 << iota
	level3AttributesFollow
	taggedAttributesFollow
)

// optionalAttributes encodes or decodes Transaction.On and the attributes that have no fixed position. They are omitted if they are all
// zero. Outside a snapshot they have the form of level 3 unless one needs a later level, because two sites compare their encodings.
func optionalAttributes(f *form, a *api.QueueAttributes) {
	var used api.Tags
	taggedAttributes(f, &used, a)
	var flags uint8
	switch {
	case used.Level == 0:
	case used.UsedAt(api.Level(f.level)):
		flags = taggedAttributesFollow
	default:
		flags = level3AttributesFollow
	}
	if a.Transaction.On {
		flags |= transactionsOn
	}
	unsigned(f, &flags)
	if !f.Writes {
		a.Transaction.On = flags&transactionsOn != 0
	}
	switch flags &^ transactionsOn {
	case 0:
	case level3AttributesFollow:
		level3Attributes(f, a)
	case taggedAttributesFollow:
		t := api.BeginTags(&f.Form)
		taggedAttributes(f, &t, a)
		t.End()
	default:
		f.fail("unknown attributes of a queue")
	}
}

// taggedAttributes lists the attributes of level 4 and later, and then those of level 3, whose tags begin at 1000.
func taggedAttributes(f *form, t *api.Tags, a *api.QueueAttributes) {
	a.Tagged(t)
	t.Flag(1000, api.TagOrVariant, &a.Groups.FIFO)
	t.Flag(1001, api.TagOrVariant, &a.Dedup.ByContent)
	t.Flag(1002, api.TagOrVariant, &a.Dedup.PerGroup)
	t.Flag(1003, api.TagOrVariant, &a.SQS.RequireTLS)
	if api.Tag(t, 1004, api.TagOrVariant, &a.SQS.Tags) {
		textMap(f, &a.SQS.Tags)
	}
	if api.Tag(t, 1005, api.TagOrVariant, &a.SQS.Stored) {
		textMap(f, &a.SQS.Stored)
	}
	if api.Tag(t, 1006, api.TagOrVariant, &a.SQS.Sources) {
		text(f, &a.SQS.Sources)
	}
}

func level3Attributes(f *form, a *api.QueueAttributes) {
	textMap(f, &a.SQS.Tags)
	textMap(f, &a.SQS.Stored)
	f.BoolWithFlag(&a.SQS.RequireTLS, &a.Groups.FIFO)
	text(f, &a.SQS.Sources)
	f.BoolWithFlag(&a.Dedup.ByContent, &a.Dedup.PerGroup)
}
