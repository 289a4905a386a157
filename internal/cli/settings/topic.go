package settings

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
)

// Topic holds the flags of cmq topic create and cmq topic set.
type Topic struct {
	size                                int
	retention                           time.Duration
	site                                SitePolicy
	fifo, dedupByContent, dedupPerGroup bool
}

// AddFlags adds a flag for each setting of a topic that can be changed later.
func (s *Topic) AddFlags(f *pflag.FlagSet) {
	flagvalue.SizeVar(f, &s.size, "max-size", 65536, "maximum message size, in bytes or with a unit as in 64K, 1K to 1M")
	flagvalue.DurationVar(f, &s.retention, "retention", 24*time.Hour, "how long a message is kept for subscriptions that have not yet delivered it, 1m to 24h")
	f.BoolVar(&s.dedupByContent, "dedup-by-content", false, "for a FIFO topic: use the SHA-256 of the body for messages without a deduplication id")
	f.BoolVar(&s.dedupPerGroup, "dedup-per-group", false, "for a FIFO topic: treat equal deduplication ids in different groups as different messages")
	s.site.addFlags(f)
}

// AddFIFOFlag adds --fifo, which only a new topic has.
func (s *Topic) AddFIFOFlag(f *pflag.FlagSet) {
	f.BoolVar(&s.fifo, "fifo", false, "keep the order within each message group, drop duplicates for 5 minutes, and deliver only to queues; "+
		"cannot be changed later")
}

// Values returns the values of the flags that were given. The defaults in the help text are applied by the server.
func (s *Topic) Values(f *pflag.FlagSet) (out client.TopicSettings, err error) {
	if f.Changed("max-size") {
		out.MaxMsgSize = s.size
	}
	if f.Changed("retention") {
		out.MsgRetention = s.retention
	}
	setIfGiven(f.Changed("fifo"), &out.FIFO, &s.fifo)
	setIfGiven(f.Changed("dedup-by-content"), &out.DedupByContent, &s.dedupByContent)
	setIfGiven(f.Changed("dedup-per-group"), &out.DedupPerGroup, &s.dedupPerGroup)
	out.Site, err = s.site.mode(f)
	return out, err
}

// TopicFilters are the values of --filter.
var TopicFilters = map[string]client.Filter{"tags": client.ByTags, "keys": client.ByKey}
