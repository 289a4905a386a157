package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"
)

// DeadLetterFilter selects dead letters. A message must match all fields that are set. The zero value matches every dead letter.
type DeadLetterFilter struct {
	SourceID string  // Origin.QueueID, or the id of a subscription
	Reason   string  // ReasonReceives, ReasonAge or ReasonConsumer; in a subscription, a PeekedMessage.FailureReason
	Error    *string // the consumer's whole error text, or the pattern in DeadLetterGroup.Error
}

func (f *DeadLetterFilter) appendTo(params []Param) []Param {
	if f == nil {
		return params
	}
	params = append(params, Param{"deadLettersOnly", "true"})
	if f.SourceID != "" {
		params = append(params, Param{"originalQueueId", f.SourceID})
	}
	if f.Reason != "" {
		params = append(params, Param{"originalDeadLetterReason", f.Reason})
	}
	if f.Error != nil {
		params = append(params, Param{"originalDeadLetterError", *f.Error})
	}
	return params
}

// ErrFiltersIgnored means that the server does not know the filters PeekOptions.IDs and PeekOptions.Dead.
var ErrFiltersIgnored = errors.New(
	"the server cannot select messages by a list of ids, or dead letters by source, reason or error")

// DeadLetterGroup counts the dead letters that have the same source and reason, and similar errors.
type DeadLetterGroup struct {
	SourceID string // see DeadLetterFilter
	Source   Place  // zero if the source was deleted, or the caller may not see it
	Reason   string
	// Error is the first line of the consumer's error text, with an asterisk in place of each word that contains a digit.
	Error       string
	Count       int64
	First, Last time.Time // when the oldest and the newest message were dead-lettered, to the second
}

// DeadLetterSummary describes the ready dead letters of a queue.
type DeadLetterSummary struct {
	Groups []DeadLetterGroup // the largest first
	// ErrorsOmitted is set if there were too many different errors. Each group then has all dead letters with its source and reason.
	ErrorsOmitted bool
	// ByError is set by Topic.FailedGroups. It splits Groups by the result of the last attempt, such
	// as "status 500". Error is empty for the messages whose result the service does not know.
	ByError []DeadLetterGroup
}

// DeadLetterGroups groups the queue's ready dead letters that match the filters of o. It reads the whole queue, with several requests
// if necessary, and changes nothing. It is an extension of cmq and needs HTTP; other services reject it: see Unsupported.
func (q *Queue) DeadLetterGroups(ctx context.Context, o PeekOptions) (*DeadLetterSummary, error) {
	if o.GroupID != nil {
		return nil, errors.New("dead letters cannot be counted by group id")
	}
	return q.c.summarize(ctx, "ListDeadLetterGroups", o, []Param{{"queueName", q.name}})
}

// summarize reads all pages of groups. of has the parameters that are not in o.
func (c *Client) summarize(ctx context.Context, action string, o PeekOptions, of []Param) (*DeadLetterSummary, error) {
	var all, byError DeadLetterSummary
	for more := true; more; {
		var page struct {
			Groups        []wireDeadLetterGroup `json:"groupList"`
			ByError       []wireDeadLetterGroup `json:"errorGroupList"`
			ErrorsOmitted bool                  `json:"errorsOmitted"`
			Next          string                `json:"nextPosition"`
		}
		if err := c.call(ctx, action, o.appendTo(slices.Clone(of)), always, &page); err != nil {
			return nil, err
		}
		all.Groups, byError.Groups = appendGroups(all.Groups, page.Groups), appendGroups(byError.Groups, page.ByError)
		all.ErrorsOmitted = all.ErrorsOmitted || page.ErrorsOmitted
		o.Position, more = page.Next, page.Next != ""
	}
	all.merge()
	byError.merge()
	all.ByError = byError.Groups
	return &all, nil
}

// merge combines the groups that several responses have in common, and sorts the result.
func (s *DeadLetterSummary) merge() {
	var merged []DeadLetterGroup
	index := make(map[[3]string]int)
	for _, g := range s.Groups {
		if s.ErrorsOmitted {
			g.Error = ""
		}
		key := [3]string{g.SourceID, g.Reason, g.Error}
		i, known := index[key]
		if !known {
			index[key], merged = len(merged), append(merged, g)
			continue
		}
		merged[i].Count += g.Count
		if g.First.Before(merged[i].First) {
			merged[i].First = g.First
		}
		if g.Last.After(merged[i].Last) {
			merged[i].Last = g.Last
		}
	}
	slices.SortStableFunc(merged, func(a, b DeadLetterGroup) int { return cmp.Compare(b.Count, a.Count) })
	s.Groups = merged
}

// wireSource has the names of a dead letter's source.
type wireSource struct {
	Queue        string `json:"originalQueueName"`
	Topic        string `json:"originalTopicName"`
	Subscription string `json:"originalSubscriptionName"`
	Destination  string `json:"originalDestination"`
}

func (w wireSource) place() Place { return Place(w) }

// ResendOptions has the edits for Resend. The zero value sends an unchanged copy, and deletes the dead letter.
type ResendOptions struct {
	Body     *string           // nil: unchanged
	Headers  map[string]string // replace all headers; nil: unchanged
	Keep     bool              // do not delete the dead letter
	Position string            // PeekedMessage.Position, so that the server need not search the whole queue; may be empty

	// SourceID is the dead letter's Origin.QueueID. It or Position is required if dead letters of several sources have the same id.
	SourceID string
	// RemoveAttributes has the names of attributes to remove. Headers cannot remove an attribute that is not valid as a header.
	RemoveAttributes []string
	// Attributes are added last. Each replaces the attribute or header with its name.
	Attributes []MessageAttribute
	// RemoveEnvelope replaces an SNS envelope by the message and the attributes in it. Otherwise the copy keeps the
	// envelope, and the edits apply inside it.
	RemoveEnvelope bool
}

// Resent is the result of Resend.
type Resent struct {
	ID      string // of the copy
	To      Place  // zero if the caller may not see the name
	Deleted bool   // the dead letter was deleted; false with Keep, or if the deletion failed after the copy was stored

	SourceID string // the id of To
	// AlreadyRemoved is set if another request resent, redrove or deleted the dead letter at the same time. To may then get the message twice.
	AlreadyRemoved bool
	// EnvelopeKept is set if the copy is in the dead letter's SNS envelope.
	EnvelopeKept bool
}

// Resend sends a copy of the dead letter with this id to the queue or subscription that it came from, and then deletes the dead letter.
// The copy has a new id, and its trace names the dead letter. As with Send, repeating the call after an unknown outcome may store a second
// copy. It is an extension of cmq and needs HTTP; other services reject it: see Unsupported.
func (q *Queue) Resend(ctx context.Context, id string, o ResendOptions) (*Resent, error) {
	params := []Param{{"queueName", q.name}, {"msgId", id}}
	if o.Body != nil {
		params = append(params, Param{"msgBody", *o.Body})
	}
	if o.Headers != nil {
		text, _ := json.Marshal(o.Headers) // a map of strings always has a JSON form
		params = append(params, Param{"msgHeaders", string(text)})
	}
	if o.SourceID != "" {
		params = append(params, Param{"originalQueueId", o.SourceID})
	}
	if len(o.RemoveAttributes) > 0 {
		params = append(params, Param{"removeAttributes", strings.Join(o.RemoveAttributes, ",")})
	}
	if len(o.Attributes) > 0 {
		params[0].Name = "queueNameWithAttributes" // a server must not ignore them, and send the copy
		params = append(params, Param{"msgAttributes", jsonText(exactAttributes(o.Attributes))})
	}
	if o.RemoveEnvelope {
		params[0].Name = "queueNameWithRemoveEnvelope" // a server must not ignore it, and delete the dead letter
		params = append(params, Param{"removeEnvelope", "true"})
	}
	if o.Keep {
		params = append(params, Param{"keepOriginal", "true"})
	}
	if o.Position != "" {
		params = append(params, Param{"position", o.Position})
	}
	var out struct {
		wireSource
		ID       string `json:"msgId"`
		Deleted  bool   `json:"originalDeleted"`
		Removed  bool   `json:"originalAlreadyRemoved"`
		SourceID string `json:"originalQueueId"`
		Envelope bool   `json:"envelopeKept"`
	}
	err := q.c.call(ctx, "ResendMessage", params, onlyUnsent, &out)
	if err != nil {
		return nil, err
	}
	return &Resent{
		ID: out.ID, To: out.place(), Deleted: out.Deleted, SourceID: out.SourceID, AlreadyRemoved: out.Removed,
		EnvelopeKept: out.Envelope,
	}, nil
}

// wireDeadLetterGroup is a DeadLetterGroup in a response.
type wireDeadLetterGroup struct {
	wireSource
	SourceID string `json:"originalQueueId"`
	Reason   string `json:"originalDeadLetterReason"`
	Error    string `json:"originalDeadLetterError"`
	Count    int64  `json:"msgNum"`
	First    int64  `json:"firstTime"`
	Last     int64  `json:"lastTime"`
}

func appendGroups(to []DeadLetterGroup, groups []wireDeadLetterGroup) []DeadLetterGroup {
	for _, g := range groups {
		first, last := time.Unix(g.First, 0), time.Unix(g.Last, 0)
		to = append(to, DeadLetterGroup{g.SourceID, g.place(), g.Reason, g.Error, g.Count, first, last})
	}
	return to
}
