package broker

import (
	"math"
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

const (
	minute = int64(60_000)
	day    = 24 * 60 * minute
)

func TestSinceExcludesDowntime(t *testing.T) {
	away := Downtimes{{From: 10 * day, Until: 12 * day}, {From: 13 * day, Until: 20 * day}}
	for _, c := range []struct {
		name                      string
		now, long, since, changes int64
	}{
		{"it was there all the time", 25 * day, 5 * day, 20 * day, math.MaxInt64},
		{"a moment more", 25*day - 1, 5 * day, 13*day - 1, 25 * day},
		{"back into the day between both", 21 * day, 2*day - 1, 12*day + 1, 25*day - 1 - 3*day},
		{"behind both", 21 * day, 4 * day, 8 * day, 23 * day},
		{"just come back", 20 * day, 0, 20 * day, math.MaxInt64},
	} {
		since, changes := away.Since(c.now, c.long)
		if since != c.since || changes != c.changes {
			t.Errorf("%s: since %d and until %d, not %d and %d", c.name, since, changes, c.since, c.changes)
		}
	}
	for now := 20 * day; now < 40*day; now += day / 8 { // an expired message stays expired, and changes says when expiry resumes
		since, changes := away.Since(now, 4*day)
		next, _ := away.Since(now+day/8, 4*day)
		if next < since || next > since+day/8 && changes > now+day/8 {
			t.Errorf("at %d since %d, then %d; it was to change at %d", now, since, next, changes)
		}
	}
}

// TestGapInTheLogIsDowntime checks that a gap counts as downtime from featureDowntimeExclusion on, and that snapshots keep it.
func TestGapInTheLogIsDowntime(t *testing.T) {
	r := newRig(t)
	touch := func(at int64) { r.one(at, command.Op{Shard: 1, Call: &command.Expire{}}) }
	touch(start)
	touch(start + day)
	if len(r.b.downtimes) != 0 {
		t.Fatal("at level 1")
	}
	r.one(start+2*day, command.Op{Call: &api.RaiseLevel{Level: featureDowntimeExclusion}})
	now := start + 2*day
	for range 100 {
		now += minDowntime - 1
		touch(now)
	}
	if len(r.b.downtimes) != 0 {
		t.Fatalf("downtime despite keep-alive batches: %v", r.b.downtimes)
	}
	if got := r.b.Downtimes(now + day); len(got) != 1 || len(r.b.downtimes) != 0 {
		t.Fatalf("before it is written: %v", got)
	}
	touch(now + day)
	touch(now + day + minute)
	want := Downtimes{{From: now, Until: now + day}, {From: now + day, Until: now + day + minute}}
	b, err := Decode(r.b.set, r.b.Encode())
	if err != nil || len(b.downtimes) != 2 || b.downtimes[0] != want[0] || b.downtimes[1] != want[1] || b.Digest() != r.b.Digest() {
		t.Fatalf("%v, %v from the snapshot", b.downtimes, err)
	}
	now += day + minute
	for range MaxRetention/minDowntime + 2 {
		now += minDowntime - 1
		touch(now)
	}
	touch(now + minute)
	if len(r.b.downtimes) != 1 {
		t.Fatalf("downtime older than any retention is kept: %v", r.b.downtimes)
	}
}

func TestManyDowntimesKeepTheirLength(t *testing.T) {
	var some, all Downtimes
	now := start
	for i := range int64(10 * maxDowntimes) {
		x := Downtime{From: now + minute, Until: now + minute + (1+i%7)*minute}
		some, all, now = some.with(x.From, x.Until), append(all, x), x.Until
	}
	if len(some) != maxDowntimes {
		t.Fatal(len(some))
	}
	for long := int64(0); long < 12*60*minute; long += minute / 2 {
		got, _ := some.Since(now, long)
		exact, _ := all.Since(now, long)
		if got > exact {
			t.Fatalf("what came at %d is over too early, after %d", exact, long)
		}
	}
	got, _ := some.Since(now, 12*60*minute)
	exact, _ := all.Since(now, 12*60*minute)
	if got != exact {
		t.Fatalf("what was there before all of them is over at %d, not %d", got, exact)
	}
}
