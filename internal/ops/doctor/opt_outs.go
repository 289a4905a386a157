package doctor

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// noticeOptOuts lists the queues and subscriptions that lack a safe default, with the commands that give it to them.
// The metadata does not say whether their owners have chosen that.
func noticeOptOuts(states []*adminapi.State) (list []Finding) {
	s := newestMetadata(states, func(*adminapi.State) bool { return true })
	if s == nil {
		return nil
	}
	for _, v := range s.SkippedDelays.First {
		name := v.Topic + " " + v.Subscription
		list = append(list, Finding{Notice, fmt.Sprintf("account %s, subscription %s", v.Account, name),
			"it skips the delay of queue " + v.Queue, "Its messages can be received at once.",
			"To delay them, run with a key of that account: cmq subscription set " + name + " --queue-delay"})
	}
	list = append(list, noticeUnlisted(s.SkippedDelays, "subscription skips", "subscriptions skip", "a delay")...)
	for _, v := range s.FIFOWithoutWindow.First {
		// Without --dedup-id-optional, SQS would refuse the sends that have no id.
		command := "cmq queue set " + v.Queue + " --dedup-window 5m --dedup-id-optional"
		if v.Shards > 1 {
			command += " --dedup-per-group"
		}
		list = append(list, Finding{Notice, fmt.Sprintf("account %s, queue %s", v.Account, v.Queue),
			"this FIFO queue does not deduplicate", "A repeated send is stored again, even with the same id.",
			"Unless its senders reuse ids for different messages, run with a key of that account: " + command})
	}
	return append(list, noticeUnlisted(s.FIFOWithoutWindow, "FIFO queue has", "FIFO queues have", "no window")...)
}

// noticeUnlisted counts the entries for which the list had no room.
func noticeUnlisted(l adminapi.OptOuts, one, many, what string) []Finding {
	more := l.Count - len(l.First)
	if more == 0 {
		return nil
	}
	return []Finding{{Notice, "cluster", countNoun(more, "more "+one, "more "+many) + " " + what,
		"The list above is not complete.", "See the settings of all with: cmq export"}}
}
