package clustercmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/output"
)

func setsOf(shards []adminapi.Shard) []api.SetID {
	sets := output.Map(shards, func(s adminapi.Shard) api.SetID { return s.Set })
	slices.Sort(sets)
	return slices.Compact(sets)
}

// setList formats the replica sets of the shards as "1, 2".
func setList(shards []adminapi.Shard) string { return api.JoinIDs(setsOf(shards)) }

// setNames formats the replica sets of the shards as "set 1" or "sets 1, 2".
func setNames(shards []adminapi.Shard) string { return namesOfSets(setsOf(shards)) }

func namesOfSets(sets []api.SetID) string {
	return api.NameSets(slices.Sorted(slices.Values(sets)))
}

// subjectName names a queue or topic, with its account if the cluster has several.
func subjectName(s adminapi.Subject, accountName string, severalAccounts bool) string {
	if severalAccounts {
		return fmt.Sprintf("%s %s of account %s", s.Kind(), s.Name, cmp.Or(accountName, s.Account))
	}
	return s.Kind() + " " + s.Name
}

// totalLoad adds up the message counts of the shards. known is false if the counts of any shard are unknown.
func totalLoad(shards ...adminapi.Shard) (sum adminapi.ShardLoad, known bool) {
	for _, s := range shards {
		if s.Load == nil {
			return sum, false
		}
		sum.Messages += s.Load.Messages
		sum.Prepared += s.Load.Prepared
		sum.Rewindable += s.Load.Rewindable
	}
	return sum, true
}

// shardsAreEmpty reports whether the shards are known to have no message of any kind.
func shardsAreEmpty(shards ...adminapi.Shard) bool {
	sum, known := totalLoad(shards...)
	return known && sum == adminapi.ShardLoad{}
}

// messageCountText says how many messages of each kind the shards have.
func messageCountText(shards ...adminapi.Shard) string {
	sum, known := totalLoad(shards...)
	if !known {
		return "messages"
	}
	var parts []string
	add := func(n int64, one, many string) {
		if n == 1 {
			parts = append(parts, "1 "+one)
		} else if n > 1 {
			parts = append(parts, fmt.Sprint(n, " ", many))
		}
	}
	add(sum.Messages, "message", "messages")
	add(sum.Prepared, "prepared message", "prepared messages")
	add(sum.Rewindable, "deleted message kept for rewind", "deleted messages kept for rewind")
	return cmp.Or(strings.Join(parts, " and "), "0 messages")
}

// copiedText is messageCountText for the shard that a relocation copies. It omits the rewind window of a topic, whose
// messages are not deleted ones.
func copiedText(r *adminapi.Relocation) string {
	shard := r.From[0]
	if r.Topic && shard.Load != nil {
		shard.Load = &adminapi.ShardLoad{Messages: shard.Load.Messages}
	}
	return messageCountText(shard)
}

// retireAfterJobsNote explains why an empty sealed shard may not be retired yet.
const retireAfterJobsNote = "not earlier than one hour after the queue's last job (such as a redrive) began"

// relocationSummary describes the relocation of a layout in one line.
func relocationSummary(l *adminapi.Layout) string {
	r, name := l.Relocation, subjectName(l.Subject, l.AccountName, l.SeveralAccounts)
	if len(r.To) == 0 {
		return fmt.Sprintf("retire the empty shard of %s on %s", name, setNames(r.From))
	}
	return fmt.Sprintf("%s %s from %s to %s, by %s", r.Verb, name, setNames(slices.Concat(r.From, l.Remaining)), setNames(r.To), r.Method)
}

// remainingShardsText returns an extra line for a move that must copy several shards, of which only one has begun. Otherwise it
// returns "".
func remainingShardsText(l *adminapi.Layout) string {
	if len(l.Remaining) == 0 {
		return ""
	}
	return fmt.Sprintf("\nonly shard %d is being copied; to copy the other %d on %s, repeat the command", l.Relocation.From[0].Ordinal,
		len(l.Remaining), setNames(l.Remaining))
}

// relocationPreview describes what the relocation of a layout will do, and how it affects clients.
func relocationPreview(l *adminapi.Layout, c *adminapi.PlacementChange) []string {
	r := l.Relocation
	lines := []string{relocationSummary(l) + methodReason(l, c)}
	add := func(format string, args ...any) { lines = append(lines, "  "+fmt.Sprintf(format, args...)) }
	switch {
	case r.Topic:
		add("the topic stays in use, and is copied with its subscriptions and the %s that they have to deliver",
			copiedText(r))
		if sum, _ := totalLoad(r.From[0]); sum.Rewindable > 0 {
			add("its rewind window is copied too; messages in it: %d", sum.Rewindable)
		}
		add("effect on clients: requests pause briefly during the switch to the new replica set; no message is lost, and no client has to reconnect")
	case r.Copies():
		shards := slices.Concat(r.From, l.Remaining)
		for _, s := range shards {
			add("shard %d on set %d is copied with its %s while it is in use", s.Ordinal, s.Set, messageCountText(s))
		}
		if c.Do == "move" {
			add("afterwards the queue has no data on %s", setNames(shards))
		}
		add("effect on clients: requests pause briefly during the switch to the new set; order, ids, receipt handles, visibility timeouts and delays are kept")
	default:
		for _, line := range shardOutcomes(l) {
			add("%s", line)
		}
		add("effect on clients: sends pause briefly; a receive returns messages of all shards, in no guaranteed order; receipt handles stay valid")
		if l.MaxInFlight > 0 {
			add("the queue's maxInFlight of %d applies to each shard separately, including sealed shards", l.MaxInFlight)
		}
	}
	if l.Pinned {
		add("pinned: the cluster does not move, split or merge this queue or topic automatically")
	} else {
		add("the cluster may later move, split or merge this queue or topic automatically because of load; --pin prevents that")
	}
	for _, why := range r.Waits {
		add("the move, split or merge has to wait: %s", why)
	}
	return lines
}

func methodReason(l *adminapi.Layout, c *adminapi.PlacementChange) string {
	switch {
	case c.Method != "" || l.Topic:
		return ""
	case l.Relocation.Copies():
		return ", because the queue keeps the order of its messages"
	case c.Do == "move":
		return ": no message is copied (--copy does that)"
	}
	return ": no message is copied"
}

// shardOutcomes describes what a relocation by sealing does to each shard.
func shardOutcomes(l *adminapi.Layout) (lines []string) {
	has := func(shards []adminapi.Shard, s adminapi.Shard) bool {
		return slices.ContainsFunc(shards, func(o adminapi.Shard) bool { return o.Ordinal == s.Ordinal })
	}
	r := l.Relocation
	for _, s := range r.To {
		outcome := "is created, and receives new messages"
		if has(r.From, s) {
			outcome = "continues to receive new messages"
		} else if has(l.Shards, s) {
			outcome = "receives new messages again"
		}
		lines = append(lines, fmt.Sprintf("shard %d on set %d %s", s.Ordinal, s.Set, outcome))
	}
	for _, s := range r.From {
		switch {
		case has(r.To, s):
		case s.Stays:
			lines = append(lines, fmt.Sprintf("shard %d on set %d is sealed (gets no more sends): it keeps its %s",
				s.Ordinal, s.Set, messageCountText(s)))
		case shardsAreEmpty(s):
			lines = append(lines, fmt.Sprintf("shard %d on set %d is sealed (accepts no more sends); "+
				"it is empty and will be retired, but %s", s.Ordinal, s.Set, retireAfterJobsNote))
		default:
			lines = append(lines, fmt.Sprintf("shard %d on set %d is sealed (accepts no more sends): it keeps its %s, "+
				"and is retired when it is empty", s.Ordinal, s.Set, messageCountText(s)))
		}
	}
	return lines
}

// placementSummary says in one line on which replica sets a queue or topic is.
func placementSummary(l *adminapi.Layout) string {
	active := slices.DeleteFunc(slices.Clone(l.Shards), func(s adminapi.Shard) bool { return s.Sealed })
	var text strings.Builder
	text.WriteString(fmt.Sprintf("%s is on %s", subjectName(l.Subject, l.AccountName, l.SeveralAccounts), setNames(active)))
	if l.Pinned {
		text.WriteString(", and pinned")
	}
	for _, shards := range sealedBySet(l) {
		if !shardsAreEmpty(shards...) {
			text.WriteString("; " + sealedShardsText(shards))
		}
	}
	return text.String()
}

// spareText describes a move that adds a spare shard.
func spareText(l *adminapi.Layout, dry bool) string {
	goes := "go"
	if dry {
		goes = "would go"
	}
	return fmt.Sprintf("the replica set of %s is lost; until it returns, new messages %s to a spare shard on set %d",
		subjectName(l.Subject, l.AccountName, l.SeveralAccounts), goes, l.SpareOn)
}

// sealedBySet groups the sealed shards by replica set.
func sealedBySet(l *adminapi.Layout) (groups [][]adminapi.Shard) {
	for _, set := range l.OnSets() {
		if shards := slices.DeleteFunc(slices.Clone(l.Shards), func(s adminapi.Shard) bool { return !s.Sealed || s.Set != set }); len(shards) > 0 {
			groups = append(groups, shards)
		}
	}
	return groups
}

// sealedShardsText says why the sealed shards of one replica set are not retired yet.
func sealedShardsText(shards []adminapi.Shard) string {
	if len(shards) == 1 && shards[0].Spare {
		return "a spare shard on " + setNames(shards) + " takes the new messages while a replica set of the queue is lost"
	}
	who, has, is := "a sealed shard on "+setNames(shards), "has", "is"
	if len(shards) > 1 {
		who, has, is = fmt.Sprintf("%d sealed shards on %s", len(shards), setNames(shards)), "have", "are"
	}
	if _, known := totalLoad(shards...); !known {
		return who + " may still have messages"
	}
	if shards[0].Stays {
		return fmt.Sprintf("%s %s %s", who, has, messageCountText(shards...))
	}
	if shardsAreEmpty(shards...) {
		return fmt.Sprintf("%s %s empty, and will be retired, but %s", who, is, retireAfterJobsNote)
	}
	return fmt.Sprintf("%s still %s %s", who, has, messageCountText(shards...))
}

// relocationProgress describes the progress of a running relocation.
func relocationProgress(r *adminapi.Relocation) string {
	switch {
	case len(r.Waits) > 0:
		return "waiting: " + strings.Join(r.Waits, "; ")
	case r.Stage == api.Cancelling.String():
		return "being cancelled"
	case r.Stage == api.Switched.String():
		return fmt.Sprintf("the new replica set has taken over; deleting the old copy on %s", setNames(r.From))
	case r.Copied > 0:
		return fmt.Sprintf("copying %s, %s so far", copiedText(r), adminapi.Size(r.Copied))
	case r.Copies():
		return "copying " + copiedText(r)
	}
	return r.Method
}

// relocationDuration formats the time from the start of a relocation to its end.
func relocationDuration(r *adminapi.Relocation) string {
	d := r.Ended.Sub(r.Began)
	if d >= time.Second {
		d = d.Round(100 * time.Millisecond)
	}
	return d.String()
}
