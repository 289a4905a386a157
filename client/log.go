package client

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The default logger passes logBurst records with the same text about the same queue in each logInterval.
const (
	logBurst    = 5
	logInterval = time.Minute
)

// defaultLog is the slog.Handler of a Client without WithLogger. It passes warnings and errors to slog.Default, which
// it looks up for each record, because a program may set it after New.
type defaultLog struct {
	mu     sync.Mutex
	begun  time.Time // start of the current interval
	counts map[logKind]logCount
}

// logKind names the records that share a limit.
type logKind struct{ text, queue string }

type logCount struct {
	passed     int // in the current interval
	suppressed int // since the last record that has passed
}

// Enabled implements slog.Handler.
func (l *defaultLog) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && slog.Default().Enabled(ctx, level)
}

// WithAttrs implements slog.Handler. This package gives all attributes with the record.
func (l *defaultLog) WithAttrs([]slog.Attr) slog.Handler { return l }

// WithGroup implements slog.Handler.
func (l *defaultLog) WithGroup(string) slog.Handler { return l }

// Handle implements slog.Handler.
func (l *defaultLog) Handle(ctx context.Context, r slog.Record) error {
	kind := logKind{text: r.Message}
	for a := range r.Attrs {
		if a.Key == "queue" {
			kind.queue = a.Value.String()
		}
	}
	suppressed, passes := l.count(kind, r.Time)
	if !passes {
		return nil
	}
	r = r.Clone()
	r.Message = "cmq: " + r.Message
	if suppressed > 0 {
		r.AddAttrs(slog.Int("suppressed", suppressed))
	}
	return slog.Default().Handler().Handle(ctx, r)
}

// count reports whether a record passes, and how many of its kind were suppressed before it.
func (l *defaultLog) count(kind logKind, now time.Time) (suppressed int, passes bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.begun) >= logInterval {
		l.begun = now
		maps.DeleteFunc(l.counts, func(k logKind, c logCount) bool { return c.passed == 0 && k != kind })
		for k, c := range l.counts {
			l.counts[k] = logCount{suppressed: c.suppressed}
		}
	}
	c := l.counts[kind]
	if c.passed == logBurst {
		c.suppressed++
		l.counts[kind] = c
		return 0, false
	}
	l.counts[kind] = logCount{passed: c.passed + 1}
	return c.suppressed, true
}

func newDefaultLogger() *slog.Logger {
	return slog.New(&defaultLog{counts: make(map[logKind]logCount)})
}

// outage remembers that failures were logged, so that their end is logged too.
type outage struct{ since atomic.Pointer[time.Time] }

func (o *outage) begin() { o.since.CompareAndSwap(nil, new(time.Now())) }

func (o *outage) lasts() bool { return o.since.Load() != nil }

// end logs the end of an outage. That has the level of the failures, so that no logger shows only them.
func (o *outage) end(log *slog.Logger, name string) {
	if !o.lasts() {
		return
	}
	if since := o.since.Swap(nil); since != nil {
		log.Warn("the service responds again", "queue", name, "after", time.Since(*since).Round(time.Millisecond))
	}
}

// quietFailover is how long a Producer's request may fail without a warning. A failover takes less.
const quietFailover = 5 * time.Second

// logOutage logs that the attempts of a request, which began at begun, find no working service, or do so again.
func (p *Producer) logOutage(begun time.Time, err error) {
	if err == nil {
		p.outage.end(p.c.log, p.name)
		return
	}
	refused, _ := errors.AsType[*Error](err)
	isDown := errors.As(err, new(*TransportError)) || (refused != nil && refused.Code == codeServerFailed)
	if isDown && p.ctx.Err() == nil && time.Since(begun) >= quietFailover {
		p.outage.begin()
		p.c.log.Warn("a producer cannot reach the service", "queue", p.name, "error", err)
	}
}

// minHiddenBytes is the length from which a body is recognized in a text without quotes. A shorter one may be an
// ordinary word of the text.
const minHiddenBytes = 8

// handlerText is the error or panic of a handler in a log record. It hides the message's body and receipt handle,
// which errors such as those of strconv quote.
type handlerText struct {
	value        any
	body, handle string
}

// LogValue implements slog.LogValuer, so a suppressed record costs no search.
func (h handlerText) LogValue() slog.Value {
	text := slog.AnyValue(h.value).Resolve().String()
	hidden := strings.ReplaceAll(text, strconv.Quote(h.body), "[body]")
	if len(h.body) >= minHiddenBytes {
		hidden = strings.ReplaceAll(hidden, h.body, "[body]")
	}
	if len(h.handle) >= minHiddenBytes {
		hidden = strings.ReplaceAll(hidden, h.handle, "[handle]")
	}
	if hidden == text {
		return slog.AnyValue(h.value) // the program's slog.Handler may examine the error
	}
	return slog.StringValue(hidden)
}
