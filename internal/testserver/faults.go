package testserver

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
)

// maxFaults limits the faults that are not over, because each request searches them.
const maxFaults = 1000

// faults holds the injected faults of one node that are not over. It is safe for concurrent use.
type faults struct {
	clock clock.Clock

	mu        sync.Mutex
	counted   []*adminapi.Fault // in the order of injection; each Count is positive
	outageEnd time.Duration     // by the clock's Mono
	// repeats holds the redeliveries that clients have received while a deliver-twice fault was pending.
	repeats map[delivery]bool
}

// delivery identifies one delivery of a message.
type delivery struct {
	owner, queue string
	handle       api.Handle
}

func newFaults(c clock.Clock) *faults { return &faults{clock: c, repeats: map[delivery]bool{}} }

// checkFault returns an error for an invalid fault.
func checkFault(f *adminapi.Fault) error {
	switch f.Kind {
	case adminapi.FaultOutage:
		if f.Queue != "" || f.Count != 0 {
			return invalid("an outage affects all requests, so it takes no queue and no count")
		}
		if d := fromSeconds(f.Seconds); d <= 0 || d > maxAhead {
			return invalid("an outage needs a duration of more than 0 seconds and at most %d days", days(maxAhead))
		}
	case adminapi.FaultDeliverTwice, adminapi.FaultDropAck, adminapi.FaultThrottle:
		if f.Seconds != 0 {
			return invalid("the fault %s takes a count; only an outage has a duration", f.Kind)
		}
		if f.Count < 0 {
			return invalid("the count is %d; it must be at least 1, or be left out", f.Count)
		}
	default:
		return invalid("%q is not a kind of fault; the kinds are %s, %s, %s and %s", f.Kind,
			adminapi.FaultDeliverTwice, adminapi.FaultDropAck, adminapi.FaultThrottle, adminapi.FaultOutage)
	}
	return nil
}

// add adds a fault that checkFault has accepted. An outage can only lengthen the current outage.
func (f *faults) add(fault adminapi.Fault) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case fault.Kind == adminapi.FaultOutage:
		f.outageEnd = max(f.outageEnd, f.clock.Mono()+fromSeconds(fault.Seconds))
	case len(f.counted) >= maxFaults:
		return invalid("%d faults are waiting, which is the limit; clear them, or give one fault a higher count", maxFaults)
	default:
		fault.Count = cmp.Or(fault.Count, 1)
		f.counted = append(f.counted, &fault)
	}
	return nil
}

func (f *faults) clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.counted, f.outageEnd = nil, 0
	clear(f.repeats)
}

func (f *faults) inOutage() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.clock.Mono() < f.outageEnd
}

// list returns the faults that are not over, with what remains of each.
func (f *faults) list() []adminapi.Fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := []adminapi.Fault{}
	for _, fault := range f.counted {
		all = append(all, *fault)
	}
	if left := f.outageEnd - f.clock.Mono(); left > 0 {
		all = append(all, adminapi.Fault{Kind: adminapi.FaultOutage, Seconds: left.Seconds()})
	}
	return all
}

// indexLocked returns the position of the oldest fault of this kind that affects the queue or topic, or -1.
func (f *faults) indexLocked(kind adminapi.FaultKind, name string) int {
	return slices.IndexFunc(f.counted, func(fault *adminapi.Fault) bool {
		return fault.Kind == kind && (fault.Queue == "" || api.FoldName(fault.Queue) == api.FoldName(name))
	})
}

// take counts one occurrence of a fault of this kind for the queue or topic. It returns that fault, or nil if none is waiting.
func (f *faults) take(kind adminapi.FaultKind, name string) *adminapi.Fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := f.indexLocked(kind, name)
	if i < 0 {
		return nil
	}
	fault := f.counted[i]
	fault.Count--
	if fault.Count == 0 {
		f.counted = slices.Delete(f.counted, i, i+1)
	}
	return fault
}

// giveBack undoes a take.
func (f *faults) giveBack(fault *adminapi.Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fault.Count++
	if fault.Count == 1 {
		f.counted = slices.Insert(f.counted, 0, fault)
	}
}

// noteRepeats remembers which of the received messages were delivered before. The fault deliver-twice skips those, so that a count of
// 2 affects two messages, and not one message twice.
func (f *faults) noteRepeats(owner, queue string, messages []api.Message) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.indexLocked(adminapi.FaultDeliverTwice, queue) < 0 {
		return
	}
	for i := range messages {
		if messages[i].DequeueCount > 1 {
			f.repeats[delivery{owner, api.FoldName(queue), messages[i].Handle}] = true
		}
	}
}

// forgetRepeat reports whether noteRepeats has remembered the delivery, and forgets it.
func (f *faults) forgetRepeat(owner, queue string, handle api.Handle) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := delivery{owner, api.FoldName(queue), handle}
	repeat := f.repeats[key]
	delete(f.repeats, key)
	return repeat
}
