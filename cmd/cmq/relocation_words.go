package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
)

func setsOf(shards []adminapi.Shard) []cmq.SetID {
	sets := each(shards, func(s adminapi.Shard) cmq.SetID { return s.Set })
	slices.Sort(sets)
	return slices.Compact(sets)
}

// setList is "1, 2".
func setList(shards []adminapi.Shard) string { return numbers(setsOf(shards)) }

// setNames is "set 1" or "sets 1, 2".
func setNames(shards []adminapi.Shard) string { return namesOfSets(setsOf(shards)) }

func namesOfSets(sets []cmq.SetID) string {
	if len(sets) == 1 {
		return "set " + numbers(sets)
	}
	return "sets " + numbers(slices.Sorted(slices.Values(sets)))
}

// held says how many messages a shard has.
func held(s adminapi.Shard) string {
	switch {
	case s.Load == nil:
		return "messages"
	case s.Load.Messages == 1:
		return "1 message"
	}
	return fmt.Sprintf("%d messages", s.Load.Messages)
}

// headline says in one line what a relocation does.
func headline(r *adminapi.Relocation) string {
	if len(r.To) == 0 {
		return fmt.Sprintf("retire the empty shard of %s %s on %s", r.Kind(), r.Name, setNames(r.From))
	}
	return fmt.Sprintf("%s %s %s from %s to %s, by %s", r.Verb, r.Kind(), r.Name, setNames(r.From), setNames(r.To), r.Way)
}

// preview says what the relocation of a layout is going to do.
func preview(l *adminapi.Layout, c *adminapi.PlacementChange) []string {
	r := l.Relocation
	lines := []string{headline(r) + whyThatWay(l, c)}
	add := func(format string, args ...any) { lines = append(lines, "  "+fmt.Sprintf(format, args...)) }
	switch {
	case r.Topic:
		add("it is copied while it is in use, with its subscriptions and the %s that they have to deliver", held(r.From[0]))
		add("a message that several subscriptions wait for is stored once for each on set %d", r.To[0].Set)
		add("clients: requests wait a moment while it is handed over; nothing is lost, and nobody has to connect again")
	case r.Copies():
		add("shard %d is copied with its %s while it is in use; nothing of it stays on set %d", r.From[0].Ordinal, held(r.From[0]), r.From[0].Set)
		add("clients: requests wait a moment while it is handed over; order, ids, receipt handles, locks and delays stay")
	default:
		for _, line := range fates(l) {
			add("%s", line)
		}
		add("clients: sends wait a moment; a receive finds the messages of all shards, in no certain order; receipt handles stay good")
		if l.MaxInFlight > 0 {
			add("its maxInFlight of %d counts for each shard, also for a sealed one", l.MaxInFlight)
		}
	}
	if l.Pinned {
		add("it is pinned: the controller leaves it there")
	} else {
		add("the controller may change that again when the load asks for it; --pin prevents that")
	}
	for _, why := range r.Waits {
		add("it has to wait: %s", why)
	}
	return lines
}

func whyThatWay(l *adminapi.Layout, c *adminapi.PlacementChange) string {
	switch {
	case c.Way != "" || l.Topic:
		return ""
	case l.Relocation.Copies():
		return ", because it keeps the order of its messages"
	case c.Do == "move":
		return ": no message is copied (--copy does that)"
	}
	return ": no message is copied"
}

// fates says what sealing does to each shard.
func fates(l *adminapi.Layout) (lines []string) {
	has := func(shards []adminapi.Shard, s adminapi.Shard) bool {
		return slices.ContainsFunc(shards, func(o adminapi.Shard) bool { return o.Ordinal == s.Ordinal })
	}
	r := l.Relocation
	for _, s := range r.To {
		fate := "is opened, and takes new messages"
		if has(r.From, s) {
			fate = "goes on taking new messages"
		} else if has(l.Shards, s) {
			fate = "takes new messages again"
		}
		lines = append(lines, fmt.Sprintf("shard %d on set %d %s", s.Ordinal, s.Set, fate))
	}
	for _, s := range r.From {
		switch {
		case has(r.To, s):
		case s.Load != nil && s.Load.Messages == 0:
			lines = append(lines, fmt.Sprintf("shard %d on set %d is sealed, and then retired: no message waits there", s.Ordinal, s.Set))
		default:
			lines = append(lines, fmt.Sprintf("shard %d on set %d is sealed: it keeps its %s for consumers, and is retired when it is empty", s.Ordinal, s.Set, held(s)))
		}
	}
	return lines
}

// whereItIs says that in one line.
func whereItIs(l *adminapi.Layout) string {
	active := slices.DeleteFunc(slices.Clone(l.Shards), func(s adminapi.Shard) bool { return s.Sealed })
	text := fmt.Sprintf("%s %s is on %s", l.Kind(), l.Name, setNames(active))
	if l.Pinned {
		text += ", and pinned"
	}
	for _, s := range l.Shards {
		if s.Sealed && s.Load != nil && s.Load.Messages > 0 {
			text += fmt.Sprintf("; a sealed shard on set %d still has %s", s.Set, held(s))
		}
	}
	return text
}

// progressOf says how far a relocation is that is under way.
func progressOf(r *adminapi.Relocation) string {
	switch {
	case len(r.Waits) > 0:
		return "waits: " + strings.Join(r.Waits, "; ")
	case r.Stage == cmq.Cancelling.String():
		return "being cancelled"
	case r.Stage == cmq.Switched.String():
		return fmt.Sprintf("handed over; %s drops what it had", setNames(r.From))
	case r.Copied > 0:
		return fmt.Sprintf("copying %s, %s so far", held(r.From[0]), adminapi.Size(r.Copied))
	case r.Copies():
		return "copying " + held(r.From[0])
	}
	return r.Way
}

// took is the time from the beginning of a relocation to its end.
func took(r *adminapi.Relocation) string {
	d := r.Ended.Sub(r.Began)
	if d >= time.Second {
		d = d.Round(100 * time.Millisecond)
	}
	return d.String()
}
