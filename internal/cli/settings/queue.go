package settings

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
)

// Queue holds the flags of cmq queue create and cmq queue set.
type Queue struct {
	values        client.Attributes // of the flags in numberTable and switchTable, and of --shards
	maxTTL        time.Duration
	maxReceives   int
	DeadLetter    string
	Transactional bool
	site          SitePolicy
}

// AddFlags adds a flag for each setting of a queue.
func (s *Queue) AddFlags(f *pflag.FlagSet) {
	for _, n := range numberTable(new(client.Settings), &s.values, new(QueueNumbersView)) {
		n.addFlag(f)
	}
	for _, w := range switchTable(new(client.Settings), &s.values) {
		f.BoolVar(w.attribute, w.flag, false, w.usage)
	}
	f.IntVar(&s.values.Shards, "shards", 1,
		"number of shards, 1 to 32, of a queue with --fifo, --dedup-window or --max-in-flight-per-group; cannot be changed later")
	f.StringVar(&s.DeadLetter, "dead-letter", "", "dead-letter queue, for messages that reach --max-receives or --max-ttl without being deleted")
	f.IntVar(&s.maxReceives, "max-receives", 0, "number of receives after which a message goes to the dead-letter queue, 1 to 1000")
	f.BoolVar(&s.Transactional, "transactional", false, "accept prepared messages, which cannot be received until their producer commits them")
	flagvalue.DurationVar(f, &s.maxTTL, "max-ttl", 0, "age at which a message goes to the dead-letter queue, 5m to 12h")
	s.site.addFlags(f)
}

// Values returns the values of the flags that were given.
func (s *Queue) Values(f *pflag.FlagSet) (out client.Settings, err error) {
	out.Site, err = s.site.mode(f)
	if err != nil {
		return out, err
	}
	set := f.Changed
	for _, n := range numberTable(&out, &s.values, new(QueueNumbersView)) {
		if set(n.describe().Flag) {
			n.fields.setFromAttribute()
		}
	}
	for _, w := range switchTable(&out, &s.values) {
		if set(w.flag) {
			*w.setting = w.attribute
		}
	}
	if set("shards") {
		out.Shards = &s.values.Shards
	}
	if set("transactional") {
		out.Transactional = &s.Transactional
	}
	if set("max-receives") && set("max-ttl") {
		return out, exit.Usagef("--max-receives and --max-ttl cannot be used together")
	}
	if (s.DeadLetter == "") != (!set("max-receives") && !set("max-ttl")) {
		return out, exit.Usagef("--dead-letter NAME must be given together with --max-receives N or --max-ttl TIME")
	}
	if s.DeadLetter != "" {
		out.DeadLetter = &client.DeadLetterPolicy{Queue: s.DeadLetter, ByAge: set("max-ttl"), MaxReceiveCount: s.maxReceives, MaxTimeToLive: s.maxTTL}
	}
	return out, nil
}
