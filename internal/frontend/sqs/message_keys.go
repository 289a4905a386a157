package sqs

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// checkKey checks an optional parameter that has the syntax of a group id.
func checkKey(parameter string, value *string) error {
	if value != nil && !api.ValidKey(*value) {
		return invalidParameter.With("%s must have 1 to %d ASCII letters, digits or punctuation marks.", parameter, api.MaxKeyLength)
	}
	return nil
}

// missingKey returns an error if a message for a FIFO queue lacks an id that the queue requires.
func (in *messageInput) missingKey(a *api.QueueAttributes) *awscall.Error {
	switch {
	case !a.Groups.FIFO:
	case in.GroupID == nil:
		return missing("MessageGroupId")
	case in.DeduplicationID == nil && a.Dedup.Window > 0 && !a.Dedup.ByContent && !a.DedupIDOptional:
		return invalidParameter.With("The message must have a MessageDeduplicationId, because the queue does not have ContentBasedDeduplication.")
	}
	return nil
}

// ensureDeduplication turns deduplication on if a message has an id, and an earlier release has created its queue NAME.fifo without a
// window.
func (c call) ensureDeduplication(q *queue, in *messageInput) error {
	if in.DeduplicationID == nil || q.Attributes.Dedup.Window > 0 || !api.HasFIFOSuffix(q.Name) {
		return nil
	}
	ctx, cancel := c.Context()
	defer cancel()
	changed, err := c.Backend().StartDeduplication(ctx, q.target)
	if err == nil {
		q.Queue = changed
	}
	return err
}

// keys validates the group id and the deduplication id of a message for a queue with these attributes.
func (in *messageInput) keys(a *api.QueueAttributes) (keys api.MessageKeys, _ error) {
	if err := in.missingKey(a); err != nil {
		return keys, err
	}
	if in.DeduplicationID != nil {
		if err := checkDeduplicationID(a); err != nil {
			return keys, err
		}
	}
	if in.GroupID != nil {
		keys.GroupID = *in.GroupID
	}
	// A FIFO queue whose name does not end with .fifo may have turned its window off, and then refuses ids.
	// Many clients always send an id.
	if in.DeduplicationID != nil && a.Dedup.Window > 0 {
		keys.DedupID = *in.DeduplicationID
	}
	return keys, cmp.Or(checkKey("MessageGroupId", in.GroupID), checkKey("MessageDeduplicationId", in.DeduplicationID))
}

// defaultGroup is shown as the group of the messages in a FIFO queue that have no group id. Only CMQ clients can send them.
const defaultGroup = "cmq.default"

// addFIFOAttributes adds the system attributes that each message of a FIFO queue has. As in SQS, the deduplication id of a queue's dead
// letter is its message id. The same applies to a message that was sent without an id.
func (c call) addFIFOAttributes(all map[string]string, n numbering, m *api.Message, keys api.MessageKeys) {
	if keys.DedupID == "" || m.Source != nil && m.Source.Queue != 0 && !c.Backend().IsFromSubscription(m) {
		keys.DedupID = m.UUID(c.Backend().IDSalts().Of(m.ID))
	}
	all["MessageGroupId"] = cmp.Or(keys.GroupID, defaultGroup)
	all["MessageDeduplicationId"] = keys.DedupID
	all["SequenceNumber"] = c.sequenceNumber(n, arrival{m.ID, m.Handle.Ordinal(), m.Receipt.Seq, m.Order})
}
