package load

import (
	"math/rand/v2"
	"strconv"
	"time"
)

// StampSize is the length of the timestamp with which a body may begin: the Unix time in nanoseconds, as 16 hexadecimal digits.
const StampSize = 16

// bodyOffsets is the number of places in Run.text at which a body may begin.
const bodyOffsets = 4096

// randomText returns text that needs no escaping in any protocol, so that the encoding does not affect the measurement.
func randomText(size int) string {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	text := make([]byte, size)
	for i := range text {
		text[i] = letters[rand.IntN(len(letters))]
	}
	return string(text)
}

// newBody allocates only for a body with a timestamp.
func (r *Run) newBody(planned time.Time) string {
	body := r.text[rand.IntN(bodyOffsets):][:r.spec.Size]
	if !r.spec.Stamp {
		return body
	}
	sent := planned
	if !r.spec.StampPlanned {
		sent = time.Now()
	}
	stamp := strconv.FormatInt(sent.UnixNano(), 16)
	return "0000000000000000"[len(stamp):] + stamp + body[StampSize:]
}

// agesOf returns the time since each message was sent. It omits messages without a timestamp, which other programs have sent.
func agesOf(b Batch, now time.Time) []time.Duration {
	ages := make([]time.Duration, 0, b.Len())
	for i := range b.Len() {
		body := b.Body(i)
		if len(body) < StampSize {
			continue
		}
		if sent, err := strconv.ParseInt(body[:StampSize], 16, 64); err == nil {
			ages = append(ages, time.Duration(now.UnixNano()-sent))
		}
	}
	return ages
}
