package broker

import (
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// TestDisplayedTimes covers a machine that slept for 8 hours at hour 10, and whose clock was set back by 2 hours at hour 20.
func TestDisplayedTimes(t *testing.T) {
	const hour = 60 * minute
	s := DisplayClock(nil).with(10*hour, 8*hour).with(20*hour, 6*hour)
	for _, c := range []struct{ cluster, shown int64 }{
		{9 * hour, 9 * hour}, {10*hour - 1, 10*hour - 1}, {10 * hour, 18 * hour}, {20*hour - 1, 28*hour - 1}, {20 * hour, 26 * hour}, {30 * hour, 36 * hour},
	} {
		if got := s.At(c.cluster); got != c.shown {
			t.Errorf("%d is shown as %d, not %d", c.cluster, got, c.shown)
		}
	}
	for _, c := range []struct{ shown, first int64 }{
		{9 * hour, 9 * hour}, {10*hour - 1, 10*hour - 1}, {10 * hour, 10 * hour}, {17 * hour, 10 * hour}, {18*hour + 1, 10*hour + 1},
		{27 * hour, 19 * hour}, {28 * hour, 22 * hour}, {40 * hour, 34 * hour},
	} {
		if got := s.Since(c.shown); got != c.first {
			t.Errorf("%d is shown since %d, not %d", c.shown, got, c.first)
		}
	}
	for at := int64(0); at < 40*hour; at += hour / 4 {
		if first := s.Since(s.At(at)); first > at {
			t.Errorf("a rewind to what a message shows begins %d behind it", first-at)
		}
	}
}

func TestManyJumpsOfClocks(t *testing.T) {
	var s DisplayClock
	for i := range int64(3 * maxPeriods) {
		s = s.with(i*minute, i*i)
	}
	if last := int64(3*maxPeriods - 1); len(s) != maxPeriods || s.At(last*minute) != last*minute+last*last || s.At(minute) == minute {
		t.Errorf("%d periods, %+v", len(s), s[:2])
	}
}

// TestClockIsPartOfTheState checks that the display clock is replicated state from featureWallClockTimes on.
func TestClockIsPartOfTheState(t *testing.T) {
	r := newRig(t)
	r.one(start, command.Op{Call: &command.SetClock{Ahead: -5}})
	if r.b.DisplayClock().Ahead() != 0 {
		t.Fatal("at level 1")
	}
	r.one(start+1, command.Op{Call: &api.RaiseLevel{Level: featureWallClockTimes}})
	r.one(start+2, command.Op{Call: &command.SetClock{Ahead: 7}})
	r.one(start+2, command.Op{Call: &command.SetClock{Ahead: -5}})
	r.one(start+9, command.Op{Call: &command.SetClock{Ahead: -5}})
	b, err := Decode(r.b.set, r.b.Encode())
	if err != nil || len(b.DisplayClock()) != 1 || b.DisplayClock().At(start+1) != start+1 || b.DisplayClock().At(start+2) != start-3 || b.Digest() != r.b.Digest() {
		t.Fatalf("%+v, %v from the snapshot", b.DisplayClock(), err)
	}
}
