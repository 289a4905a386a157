package transfer

import (
	"cmp"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// maxSpread limits the messages in one Spread request. Each request costs an outbox two commits, and a client.Producer
// can publish 2,048 messages in each commit. So with a lower limit, the outbox would fall behind.
const maxSpread = api.MaxSlots

// Offer is the messages that an outbox has for a queue that needs copies of them, usually because it is on another set.
type Offer struct {
	From api.ShardID // the outbox
	To   api.ShardID
	List *api.Reply // the reply to a KindTransferList request

	Grouped bool // the queue stores some of the messages in the lanes of groups
	Marked  bool // some of the messages have other attributes than in offers without Marked; see Converted.Marked

	// Form is not empty if Pack must convert the messages for destination. Only offers with the same Form share a request.
	Form        string
	destination *Destination
}

// Batch is the content of one request from several outboxes of a topic to queues on one set.
type Batch struct {
	messages []api.Message // without duplicates
	Parts    []Part
	Deferred []*Offer // offers that wait for the next request
	Unshared []*Offer // offers that end with ErrUnshared; if there are any, Parts is empty and there is no request
}

// Part is the prefix of one offer's messages that a batch includes.
type Part struct {
	Offer   *Offer
	Indexes []uint16 // indexes into Batch.messages
}

// Pack chooses the messages for one request from the offers, which are ordered oldest first. Every outbox lists its messages in
// publishing order, so their ids ascend. Pack takes the messages up to the same id from all offers, so a shared message is sent only
// once:
//
//	offer 1   1 2 3 4 5 6 …   has more        sent: 1 2 3 4 5 6
//	offer 2     2   4         complete to 9           2 4
//	offer 3         4   6 7   complete to 9           4 6       7 is sent with the next offer of 1
//
// An offer may begin after the end of other offers. If those have more messages, it does not wait for them, because they may be a
// million messages behind. It is grouped with the offers that begin near it instead. If the others are complete, their next offers
// will include its messages, so it waits for one round.
func Pack(offers []*Offer) *Batch {
	l := new(Batch)
	now, later := combinable(offers)
	windows, late := windowsOf(now)
	late = append(late, later...)
	oldest := slices.IndexFunc(windows, func(w window) bool { return slices.Contains(w.offers, offers[0]) })
	if oldest > 0 {
		w := windows[oldest]
		windows = slices.Insert(slices.Delete(windows, oldest, oldest+1), 0, w)
	}
	bytes := 0
	for i := range windows {
		if bytes < moveBytes && len(l.messages) < maxSpread {
			bytes = l.add(&windows[i], bytes)
		} else {
			l.Deferred = append(l.Deferred, windows[i].offers...)
		}
	}
	if offers[0].Form != "" && len(l.Parts) > 0 {
		l.convertShared()
	}
	l.Deferred = append(l.Deferred, late...)
	// Keep the deferred offers in their order of arrival.
	slices.SortStableFunc(l.Deferred, func(a, b *Offer) int { return cmp.Compare(slices.Index(offers, a), slices.Index(offers, b)) })
	return l
}

// combinable separates the offers that cannot share a request with older ones. These are the offers that differ from the oldest in Marked
// or Form, and the grouped offers for a shard that an older grouped offer has as its target too. The lane of a group needs its messages in the
// order of their places in the log, and two offers could add the same place to it twice. A converted message has only one substitution
// for each queue, and at most maxSubstitutions.
func combinable(offers []*Offer) (now, later []*Offer) {
	for _, o := range offers {
		sameLanes := func(older *Offer) bool { return older.Grouped && older.To == o.To }
		sameQueue := func(older *Offer) bool { return older.To.Queue() == o.To.Queue() }
		switch {
		case o.Marked != offers[0].Marked, o.Form != offers[0].Form,
			o.Grouped && slices.ContainsFunc(now, sameLanes),
			o.Form != "" && (len(now) == maxSubstitutions || slices.ContainsFunc(now, sameQueue)):
			later = append(later, o)
		default:
			now = append(now, o)
		}
	}
	return now, later
}

// singleOfferBatch returns the batch for one offer. Its ids may be in any order.
func singleOfferBatch(o *Offer) *Batch {
	part := Part{Offer: o}
	for i := range o.List.Messages {
		part.Indexes = append(part.Indexes, uint16(i))
	}
	return &Batch{messages: o.List.Messages, Parts: []Part{part}}
}

// window is a group of offers whose messages are sent up to the same id, limit.
type window struct {
	offers []*Offer
	limit  api.MsgID
}

func (o *Offer) head() api.MsgID { return o.List.Messages[0].ID }

// last returns the highest id in the offer. If the outbox has more messages, nothing is known about higher ids.
func (o *Offer) last() api.MsgID {
	return max(o.head(), o.List.Messages[len(o.List.Messages)-1].ID)
}

// windowsOf groups the offers into windows in ascending order of ids. late are the offers that should wait for the next round.
func windowsOf(offers []*Offer) (windows []window, late []*Offer) {
	horizon := api.MsgID(math.MaxUint64)
	for _, o := range offers {
		if o.List.Upto != 0 {
			horizon = min(horizon, o.List.Upto)
		}
	}
	sorted := slices.Clone(offers)
	slices.SortStableFunc(sorted, func(a, b *Offer) int { return cmp.Compare(a.head(), b.head()) })
	for i, o := range sorted {
		if o.head() > horizon {
			return windows, sorted[i:]
		}
		if n := len(windows); n == 0 || o.head() > windows[n-1].limit {
			windows = append(windows, window{limit: horizon})
		}
		w := &windows[len(windows)-1]
		w.offers = append(w.offers, o)
		if o.List.Upto == 0 {
			w.limit = min(w.limit, o.last())
		}
	}
	return windows, nil
}

// add adds as many of a window's messages to the batch as fit, and always the batch's first message. bytes is the
// size of the messages in the batch so far, and add returns the new size.
func (l *Batch) add(w *window, bytes int) int {
	first := len(l.messages)
	l.messages = append(l.messages, w.messages()...)
	for i := first; i < len(l.messages); i++ {
		bytes += sizeOf(&l.messages[i])
		if i > 0 && (bytes > moveBytes || i >= maxSpread) {
			l.messages, bytes = l.messages[:i], moveBytes
			break
		}
	}
	mine := l.messages[first:]
	for _, o := range w.offers {
		p := Part{Offer: o}
		for i := range o.List.Messages {
			at, found := slices.BinarySearchFunc(mine, o.List.Messages[i].ID, func(m api.Message, id api.MsgID) int { return cmp.Compare(m.ID, id) })
			if !found {
				break
			}
			p.Indexes = append(p.Indexes, uint16(first+at))
		}
		if len(p.Indexes) > 0 {
			l.Parts = append(l.Parts, p)
		} else {
			l.Deferred = append(l.Deferred, o)
		}
	}
	return bytes
}

// messages returns the messages of the window's offers up to its limit, sorted by id and without duplicates.
func (w *window) messages() (list []api.Message) {
	seen := make(map[api.MsgID]bool) // most offers have the same messages, so sorting all of them would take far longer
	for _, o := range w.offers {
		for i := range o.List.Messages {
			if m := &o.List.Messages[i]; m.ID <= w.limit && !seen[m.ID] {
				seen[m.ID] = true
				list = append(list, *m)
			}
		}
	}
	slices.SortFunc(list, func(a, b api.Message) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// Request returns the request that sends the batch.
func (l *Batch) Request() api.Request {
	call := &api.Spread{Attributes: api.ListAttributes(l.messages)}
	for i := range l.messages {
		call.IDs, call.Bodies = append(call.IDs, l.messages[i].ID), append(call.Bodies, l.messages[i].Body)
	}
	for _, p := range l.Parts {
		list := p.Offer.List
		call.Shares = append(call.Shares, api.Share{Shard: p.Offer.To, From: p.Offer.From, Base: list.CompleteBelow, Number: list.FirstTransfer, Indexes: p.Indexes})
	}
	return api.Request{Call: call}
}
