package queuecmd

import (
	"cmp"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
)

// topicDedup is the deduplication that is in effect in a topic, whether or not its window was set.
type topicDedup struct {
	DedupWindowSeconds int64 `json:"dedupWindowSeconds"`
	UsesIdempotencyKey bool  `json:"usesIdempotencyKey"`

	isDefault bool // the window was never set
}

func dedupOfTopic(at *client.TopicAttributes) topicDedup {
	window := *cmp.Or(at.DedupWindow, new(api.TopicDedupWindow))
	return topicDedup{
		DedupWindowSeconds: int64(window / time.Second),
		UsesIdempotencyKey: at.UsesIdempotencyKey || at.FIFO, // release 0.9 does not report it
		isDefault:          at.DedupWindow == nil,
	}
}

func (d topicDedup) rows() [][]string {
	window, header := (time.Duration(d.DedupWindowSeconds) * time.Second).String(), "ignored"
	switch {
	case d.isDefault && d.UsesIdempotencyKey:
		window += " (default)"
	case d.isDefault:
		window += " (default, from feature level 10)"
		header = "ignored until --dedup-window is set"
	}
	if d.UsesIdempotencyKey {
		header = "used as the deduplication id"
	}
	return [][]string{{"dedup window", window}, {"Idempotency-Key", header}}
}
