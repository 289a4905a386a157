package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// pacePeriod is for how many milliseconds a copy must fail to gain on its source before sends are limited.
	pacePeriod = 5000
	// paceLapse is the time in milliseconds without a copied part after which the limit ends. The target set may be down,
	// and that must not stop the source.
	paceLapse = 8000
)

// feedPace makes a move finish although producers write as fast as the feed is copied. Once the copy has stopped gaining,
// the unit accepts one byte of new messages for every two bytes copied. The zero value limits nothing.
type feedPace struct {
	copiedAt      int64 // when the latest part was known to be copied
	periodStart   int64
	copied, added int // bytes that left and entered the feed since periodStart
	limiting      bool
	credit        int // bytes that the unit may still accept while limiting
}

// partCopied records that the copy has stored a part.
func (p *feedPace) partCopied(bytes int, now int64) {
	if now-p.copiedAt > paceLapse {
		*p = feedPace{copiedAt: now, periodStart: now}
		return
	}
	p.copiedAt = now
	p.copied += bytes
	if !p.limiting && now-p.periodStart >= pacePeriod {
		gained := p.copied - p.added
		*p = feedPace{copiedAt: now, periodStart: now, limiting: gained < p.copied/8}
	}
	if p.limiting {
		p.credit += bytes / 2
	}
}

// charge records that the unit has accepted new messages.
func (p *feedPace) charge(bytes int) {
	p.added += bytes
	p.credit -= bytes
}

func (p *feedPace) refuses(now int64) bool {
	return p.limiting && p.credit <= 0 && now-p.copiedAt <= paceLapse
}

// admit reports whether the feeds have room for the messages of a call. If so, it charges the call to them.
func (ex *exporter) admit(c *Call) bool {
	if len(ex.byUnit) == 0 || len(api.BodiesIn(c.req.Call)) == 0 {
		return true
	}
	feeds := ex.feedsOf(c.req)
	if slices.ContainsFunc(feeds, func(f *feed) bool { return f.pace.refuses(ex.now) }) {
		return false
	}
	for _, f := range feeds {
		f.pace.charge(c.size)
	}
	return true
}

// feedsOf returns the feeds of the units in which a request stores messages.
func (ex *exporter) feedsOf(req api.Request) (feeds []*feed) {
	add := func(unit api.ShardID) {
		if f := ex.byUnit[unit]; f != nil && !slices.Contains(feeds, f) {
			feeds = append(feeds, f)
		}
	}
	add(req.Shard)
	if sub := ex.b.Subscriber(req.Shard); sub != nil && req.Call.Kind() == api.KindReplayPage {
		add(sub.Topic)
	}
	if spread, ok := req.Call.(*api.Spread); ok {
		for i := range spread.Shares {
			add(spread.Shares[i].Shard)
		}
	}
	return feeds
}
