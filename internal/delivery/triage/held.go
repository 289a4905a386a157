package triage

import (
	"slices"
	"time"
)

const (
	// HoldLock is the duration for which a held message is locked, again and again. If the consumer crashes, the lock ends.
	// The receive then counts, unless the consumer has set api.ChangeVisibility.Uncounted.
	HoldLock   = 30 * time.Second
	renewAfter = HoldLock / 3
	choreSize  = 64 // handles
)

type heldMessage[H comparable] struct {
	handle H
	locked time.Time // when its lock was last set
}

// Hold takes over a message that Failed has excused, and that the caller has just locked for HoldLock.
func (t *Triage[ID, H]) Hold(now time.Time, handle H) {
	if t.outage.began.IsZero() {
		t.freed = append(t.freed, heldMessage[H]{handle, now})
	} else {
		t.holding = append(t.holding, heldMessage[H]{handle, now})
	}
}

// IsHolding reports whether there are or will be chores. The caller must then call NextChore about once a second.
func (t *Triage[ID, H]) IsHolding() bool { return !t.outage.began.IsZero() || len(t.freed) > 0 }

// EndSearch makes all held messages due for their release.
func (t *Triage[ID, H]) EndSearch() {
	t.freed, t.holding = append(t.freed, t.holding...), nil
	t.outage.began, t.outage.deadline, t.outage.held = time.Time{}, time.Time{}, 0
}

// Chore is a request that held messages need.
type Chore[H comparable] struct {
	Handles []H
	Release bool // false: lock them for HoldLock

	messages []heldMessage[H]
}

// NextChore returns a request that is due, or nil. The caller makes the request, and then calls EndChore.
func (t *Triage[ID, H]) NextChore(now time.Time) *Chore[H] {
	if !t.outage.began.IsZero() && !now.Before(t.outage.deadline) {
		t.EndSearch()
		if t.Shared {
			t.Rest(now.Add(sharedRest))
		}
	}
	list, release := &t.holding, len(t.freed) > 0
	if release {
		list = &t.freed
	}
	var handles []H
	for _, m := range (*list)[:min(len(*list), choreSize)] {
		if !release && now.Sub(m.locked) < renewAfter {
			break
		}
		handles = append(handles, m.handle)
	}
	if len(handles) == 0 {
		return nil
	}
	chore := &Chore[H]{Handles: handles, Release: release, messages: slices.Clone((*list)[:len(handles)])}
	*list = (*list)[len(handles):]
	return chore
}

// EndChore takes the result of a chore. If the cluster has not answered, the messages whose locks may still hold are released
// next, which is safer than holding them on.
func (t *Triage[ID, H]) EndChore(now time.Time, chore *Chore[H], answered bool) {
	for _, m := range chore.messages {
		switch {
		case !answered && now.Sub(m.locked) < HoldLock:
			t.freed = append(t.freed, m)
		case answered && !chore.Release:
			t.Hold(now, m.handle)
		}
	}
}
