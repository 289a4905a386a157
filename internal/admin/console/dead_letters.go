package console

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// deadLettersPage shows the dead letters that a queue holds, and those that it has sent to its own dead-letter queue.
type deadLettersPage struct {
	Sources []api.TraceLocation // the queues and subscriptions that have this queue as their dead-letter queue
	Held    *heldDeadLetters    // nil if the queue is not a dead-letter queue, or the user may not peek at it
	Found   scanResult          // this queue's messages in its dead-letter queue
	Why     string              // why the messages for Found cannot be shown
}

// heldDeadLetters is the part of a dead-letter queue that matches the page's filter.
type heldDeadLetters struct {
	Failed bool // they are the failed messages of a subscription instead

	scanResult            // the newest messages
	Filter     url.Values // the parameters of the filter, for the forms that act on all matches
	Groups     []deadLetterGroup
	Total      int64
	Partial    bool // the queue is too long to be grouped in one request, so the counts are too low
	Omitted    bool // see api.DeadLetterSummary.ErrorsOmitted
}

// deadLetterGroup is a row of the table of groups.
type deadLetterGroup struct {
	api.DeadLetterGroup
	From    api.TraceLocation
	NoError bool // the group has only the messages that a consumer dead-lettered without an error text
	// LastError is the latest delivery error of the source, if that is a subscription whose dead letters have no error text.
	LastError string
}

// Times returns when the first and the last message were dead-lettered.
func (g deadLetterGroup) Times() []time.Time {
	return []time.Time{time.UnixMilli(g.First), time.UnixMilli(g.Last)}
}

// filterParameters are the parameters that pageRequest.filter reads.
var filterParameters = []string{"search", "json", "header", "id", "since", "until", "from", "cause", "error", "noError"}

// filterValues returns the filterParameters that the request has.
func (v *pageRequest) filterValues() url.Values {
	values := url.Values{}
	for _, name := range filterParameters {
		if value := v.r.FormValue(name); value != "" {
			values.Set(name, value)
		}
	}
	return values
}

// FiltersDeadLetters reports whether the page's time filters apply to dead letters, which they select by the time of
// dead-lettering.
func (v *pageRequest) FiltersDeadLetters() bool {
	_, listsDeadLetters := v.Data.(*deadLettersPage)
	q, ofQueue := v.Head.(*queueHead)
	return listsDeadLetters || (ofQueue && v.IsDeadLetterQueue(q.Queue))
}

// deadLetterFilter adds the filters for dead letters to look.
func (v *pageRequest) deadLetterFilter(look *api.Peek) error {
	dead := api.DeadLetterFilter{Cause: api.Cause(v.formValue("cause"))}
	source, known := api.ParseSourceID(v.formValue("from"))
	knownCause := dead.Cause.OfDeadLetter()
	if v.r.PathValue("subscription") != "" {
		knownCause = dead.Cause.OfFailedMessage()
	}
	if (v.formValue("from") != "" && !known) || (dead.Cause != "" && !knownCause) {
		return v.localizedError("dead.badGroup")
	}
	dead.Source = source
	if text := v.formValue("error"); text != "" || v.formValue("noError") != "" {
		dead.Error = &text
	}
	if dead != (api.DeadLetterFilter{}) || v.formValue("dead") != "" {
		look.Dead = &dead
	}
	return nil
}

// sourceName returns the names of the source of a dead letter in the queue. They are empty if the user may not see them.
func (v *pageRequest) sourceName(queue string, id api.QueueID) api.TraceLocation {
	caller := *v.caller
	caller.Audit = nil
	to, denied := v.config.Backend.Authorize(&caller, frontend.PeekMessage, queue, "")
	if denied != nil {
		return api.TraceLocation{Shard: id.Shard(0)}
	}
	return v.config.Backend.SourceName(to, id)
}

// sourcesOf lists the queues and subscriptions that have q as their dead-letter queue, as far as the user may see them.
func (v *pageRequest) sourcesOf(q *queueHead) (list []api.TraceLocation) {
	for _, source := range v.deadLetterSources(q) {
		list = append(list, api.TraceLocation{Shard: source.ID.Shard(0), Queue: source.Name})
	}
	if v.Denied("ListDeadLetterSourceQueues", q.Name) == "" {
		_ = v.authorizedCall(frontend.ListDeadLetterSourceQueues, q.Name, func(_ context.Context, to frontend.Target) error {
			for _, source := range firstOf(v.config.Backend.DeadLetterSubscriptions(to), pageSize) {
				source.Destination = v.config.Backend.SourceName(to, source.Shard.Queue()).Destination
				list = append(list, source)
			}
			return nil
		}) // the permission is checked above
	}
	return list
}

// summarize groups the dead letters that match look.
func (v *pageRequest) summarize(queue string, look api.Peek) (found api.PeekResult, err error) {
	err = v.authorizedCall(frontend.ListDeadLetterGroups, queue, func(ctx context.Context, to frontend.Target) error {
		found, err = v.config.Backend.SummarizeDeadLetters(ctx, to, look)
		return err
	})
	return found, err
}

func (v *pageRequest) deadLetters(q *queueHead) error {
	if err := v.requireViewPermission(q); err != nil {
		return err
	}
	data := &deadLettersPage{Sources: v.sourcesOf(q)}
	v.Commands = []string{"cmq queue show " + q.Name}
	var err error
	if v.Denied("PeekMessage", q.Name) == "" && (len(data.Sources) > 0 || v.beginsWithDeadLetters(q)) {
		data.Held, err = v.heldDeadLetters(q)
		if err != nil {
			return err
		}
	}
	if dead := q.DeadLetterName; dead != "" {
		v.Commands = []string{"cmq queue peek " + dead + " --tail", "cmq queue redrive " + dead + " --from " + q.Name}
		data.Why = v.Denied("PeekMessage", dead)
		if data.Why == "" {
			diedHere := func(m *peekedMessage) bool { return m.Source != nil && m.Source.Queue == q.ID }
			data.Found, err = v.scan(dead, api.Peek{State: api.StateReady, Back: true}, pageSize, diedHere)
			if err != nil {
				return err
			}
		}
	}
	return v.renderPage("dead-letters", q.Name, data)
}

// beginsWithDeadLetters reports whether one of the first messages is a dead letter, although the queue is no longer a dead-letter queue.
func (v *pageRequest) beginsWithDeadLetters(q *queueHead) bool {
	head, _ := v.scan(q.Name, api.Peek{}, v.config.Limits.BatchEntries, nil) // the page works without this part
	return slices.ContainsFunc(head.Messages, func(m peekedMessage) bool { return m.Source != nil })
}

func (v *pageRequest) heldDeadLetters(q *queueHead) (*heldDeadLetters, error) {
	held := &heldDeadLetters{Filter: v.filterValues()}
	v.Commands = []string{"cmq queue dead-letters " + q.Name + v.filterFlags(), "cmq queue peek " + q.Name + v.filterFlags() + " --tail"}
	v.Curl = v.curl(frontend.ListDeadLetterGroups, "queueName="+q.Name)
	look, badFilter := v.filter()
	from, badPosition := v.position()
	if err := cmp.Or(badFilter, badPosition); err != nil {
		v.Bad = cmp.Or(v.Bad, v.errorText(err))
		return held, nil
	}
	found, err := v.summarize(q.Name, look)
	if err != nil {
		return nil, err
	}
	look.Dead = cmp.Or(look.Dead, new(api.DeadLetterFilter))
	held.Total, held.Partial, held.Omitted = found.Summary.Total(), found.Next != nil, found.Summary.ErrorsOmitted
	for _, g := range found.Summary.Groups {
		noError := g.Cause == api.CauseConsumer && g.Error == "" && !held.Omitted
		row := deadLetterGroup{DeadLetterGroup: g, From: v.sourceName(q.Name, g.Source), NoError: noError}
		if g.Error == "" {
			row.LastError = v.lastDeliveryError(row.From)
		}
		held.Groups = append(held.Groups, row)
	}
	look.Back, look.From = true, from
	held.scanResult, err = v.scan(q.Name, look, pageSize, func(m *peekedMessage) bool { return m.State == api.StateReady && m.Source != nil })
	return held, err
}

// lastDeliveryError returns the latest error of a subscription. It is empty for other sources, and if the user may not read it.
func (v *pageRequest) lastDeliveryError(source api.TraceLocation) (text string) {
	name := source.Topic + "/" + source.Subscription
	if source.Topic == "" || v.Denied("GetSubscriptionAttributes", name) != "" {
		return ""
	}
	_ = v.authorizedCall(frontend.GetSubscriptionAttributes, name, func(ctx context.Context, to frontend.Target) error {
		s, _, err := v.config.Backend.SubscriptionAttributes(ctx, to)
		if err == nil {
			text = s.Push.Status.LastError
		}
		return err
	}) // the page works without the error
	return text
}

// changeDeadLetters redrives, deletes or downloads the selected dead letters, or all that match the filter.
func (v *pageRequest) changeDeadLetters(q *queueHead) error {
	switch v.formValue("do") {
	case "download":
		return v.downloadMessages(q)
	case "redrive", "delete":
		return v.startJob(q)
	}
	return api.ErrParameters
}
