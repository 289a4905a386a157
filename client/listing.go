package client

import (
	"cmp"
	"slices"
)

// Listing joins the pages of Queue.Peek or Topic.Peek, so that they have each message at most once.
//
// A delayed message gets a new position when its delay is changed. If it has a group id or a priority, or shares its
// due time with such a message, it also gets one when it is due. A plain loop over the pages can then have the message
// twice, or not at all. A Listing removes the repeats, and reports when messages may be missing. It keeps the ids of
// the delayed messages that it has listed, and nothing for other messages.
//
//	options := client.PeekOptions{State: client.StateAll}
//	listing := client.NewListing(&options)
//	for more := true; more; {
//		page, err := queue.Peek(ctx, options)
//		if err != nil {
//			return err
//		}
//		more = listing.Advance(page)
//		save(page.Messages)
//	}
//	if listing.MayOmit() {
//		return errors.New("the list may be incomplete")
//	}
type Listing struct {
	options *PeekOptions
	movable map[string]bool // the ids of the listed messages that may still get a new position
	mayOmit bool
}

// NewListing begins a listing with these options, which Advance updates for each next page.
func NewListing(options *PeekOptions) *Listing {
	options.checkpoint = "start"
	options.Max = cmp.Or(options.Max, MaxWide)
	return &Listing{options: options, movable: make(map[string]bool)}
}

// Advance removes from a page the messages that an earlier page had, and sets the options for the next page. It returns
// false after the last page. A message that has left the queue and has come back counts as a new one.
func (l *Listing) Advance(page *PeekPage) (more bool) {
	page.Messages = slices.DeleteFunc(page.Messages, func(m PeekedMessage) bool {
		// The copies of a replay share an id, but they are never delayed, so they are all listed.
		isRepeat := l.movable[m.ID]
		if m.mayMove {
			l.movable[m.ID] = true
		} else {
			delete(l.movable, m.ID)
		}
		return isRepeat
	})
	l.options.checkpoint = cmp.Or(page.checkpoint, l.options.checkpoint)
	l.mayOmit = l.mayOmit || page.mayOmit
	l.options.Position = page.Next
	return page.Next != ""
}

// MayOmit reports whether delayed messages became due or got another delay before the listing had reached them, and
// may be missing from it. Messages that were sent, received or deleted meanwhile do not count.
func (l *Listing) MayOmit() bool { return l.mayOmit }
