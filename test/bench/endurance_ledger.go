package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// This file checks the messages of the subject "endurance". It needs one bit for each, so a billion fit into memory.

// stream is a sequence of messages that are numbered from 0.
type stream struct {
	name    string
	padding string       // follows the number in each body, and differs from that of other streams
	issued  atomic.Int64 // the numbers below it are being sent, or were sent

	mu         sync.Mutex
	failed     map[int64]bool // sends that were not acknowledged; their messages may arrive or not
	firstError error
}

func newStream(name string, size int) *stream {
	padding := strings.Repeat(name+".", size)[:size-numberDigits]
	return &stream{name: name, padding: padding, failed: map[int64]bool{}}
}

// next returns a new message.
func (s *stream) next() (number int64, body string) {
	number = s.issued.Add(1) - 1
	digits := strconv.FormatInt(number, 10)
	return number, "000000000000"[len(digits):numberDigits] + digits + s.padding
}

// settle records the result of a send.
func (s *stream) settle(number int64, err error) {
	if err == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed[number] = true
	s.firstError = cmp.Or(s.firstError, err)
}

func (s *stream) failures() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(len(s.failed))
}

// numberOf returns the number of a body, or an error if the stream has sent no such body.
func (s *stream) numberOf(body string) (int64, error) {
	digits, ok := strings.CutSuffix(body, s.padding)
	number, err := strconv.ParseInt(digits, 10, 64)
	if !ok || err != nil || len(digits) != numberDigits || number < 0 || number >= s.issued.Load() {
		return 0, fmt.Errorf("the stream %s has not sent the body %.200q", s.name, body)
	}
	return number, nil
}

// bitSet is a set of numbers. The zero value is empty.
type bitSet []uint64

func (b bitSet) word(i int64) uint64 {
	if i >= int64(len(b)) {
		return 0
	}
	return b[i]
}

func (b bitSet) has(n int64) bool { return b.word(n/64)&(1<<(n%64)) != 0 }

// add reports whether n is new.
func (b *bitSet) add(n int64) bool {
	if b.has(n) {
		return false
	}
	for int64(len(*b)) <= n/64 {
		*b = append(*b, 0)
	}
	(*b)[n/64] |= 1 << (n % 64)
	return true
}

// arrivals records which messages of a stream have reached one destination.
type arrivals struct {
	name      string
	of        *stream
	groupSize int64 // so many consecutive messages form a FIFO group; 0 if the order does not matter
	once      bool  // the stream promises to store each message once

	mu       sync.Mutex // is taken before that of the stream
	seen     bitSet
	distinct int64 // the size of seen
	repeats  int64
	wrong    int64 // bodies that were not sent, messages out of order, and copies despite once
	problem  error // the first of those
}

// record notes one delivery. receives is the message's receive count, or 0 if that is unknown.
func (a *arrivals) record(body string, receives int) {
	number, err := a.of.numberOf(body)
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil {
		err = a.checkOrder(number)
		switch {
		case a.seen.add(number):
			a.distinct++
		case a.once && receives == 1:
			err = fmt.Errorf("message %d was stored twice", number)
		default:
			a.repeats++
		}
	}
	if err != nil {
		a.wrong++
		a.problem = cmp.Or(a.problem, err)
	}
}

// checkOrder allows a repeat only until the next message of the group has arrived. A Producer sends nothing to a
// group after a failure, so a failed send excuses no gap.
func (a *arrivals) checkOrder(number int64) error {
	switch {
	case a.groupSize == 0:
	case number%a.groupSize != 0 && !a.seen.has(number-1):
		return fmt.Errorf("message %d has overtaken the previous message of its group", number)
	case (number+1)%a.groupSize != 0 && a.seen.has(number+1):
		return fmt.Errorf("message %d has arrived after the next message of its group", number)
	}
	return nil
}

// backlog estimates the number of messages that have yet to arrive.
func (a *arrivals) backlog() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return max(a.of.issued.Load()-a.of.failures()-a.distinct, 0)
}

// missing counts the numbers in [from, to) that have neither arrived nor failed, and returns the lowest.
func (a *arrivals) missing(from, to int64) (count, lowest int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.of.mu.Lock()
	defer a.of.mu.Unlock()
	for n := to - 1; n >= from; n-- {
		if a.seen.word(n/64) == math.MaxUint64 {
			n -= n % 64
		} else if !a.seen.has(n) && !a.of.failed[n] {
			count++
			lowest = n
		}
	}
	return count, lowest
}

// await waits until no number in [from, to) is missing. It gives up when none has arrived for the time patience.
func (a *arrivals) await(ctx context.Context, from, to int64, patience time.Duration) error {
	least := int64(math.MaxInt64)
	for progress := time.Now(); ; {
		count, lowest := a.missing(from, to)
		if count == 0 {
			return nil
		}
		if count < least {
			least = count
			progress = time.Now()
		}
		if time.Since(progress) >= patience || !pause(ctx, 500*time.Millisecond) {
			err := fmt.Errorf("%s: %d messages are missing, the first is %d", a.name, count, lowest)
			return errors.Join(err, context.Cause(ctx))
		}
	}
}

// verdict returns an error if a wrong message has arrived.
func (a *arrivals) verdict() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.wrong == 0 {
		return nil
	}
	return fmt.Errorf("%s: %d deliveries were wrong; the first: %w", a.name, a.wrong, a.problem)
}
