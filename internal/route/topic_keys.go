package route

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
)

// prepareForTopic checks that the topic supports the keys of each message, and returns the call to send to the topic's
// set. It does not modify publish, because a later attempt may find a topic with other settings.
//
// Clients repeat a publish that has deduplication ids, so a topic that cannot use an id refuses it.
func (r *Router) prepareForTopic(t *api.Topic, by api.Caller, publish *api.Publish) (*api.Publish, error) {
	if !t.Groups.FIFO && !publish.HasDedupID() {
		return publish, nil
	}
	prepared := *publish
	hasLevel := r.SharedLevel() >= api.FeatureTopicDedup
	switch {
	case t.Groups.FIFO:
		prepared.FIFO, prepared.DedupPerGroup = true, t.Groups.DedupPerGroup
		prepared.DedupWindow = t.Dedup.Window
	case !hasLevel:
		return nil, api.ErrUnsupported("only a FIFO topic accepts a deduplication id until the upgrade is finalized; " +
			"run cmq cluster version --finalize, also at a linked site")
	case t.DedupWindow() == 0:
		return nil, api.ErrUnsupported("the message has a deduplication id, but the topic does not deduplicate; " +
			"set dedupWindowSeconds of the topic")
	default:
		prepared.DedupWindow = t.DedupWindow()
	}
	var scope string
	if account := homeAccount(r.cfg.Meta.Table(), by.Info()); hasLevel && account != t.Owner {
		scope = account
	}
	prepared.Attributes = make([]api.PackedAttributes, len(publish.Bodies))
	copy(prepared.Attributes, publish.Attributes)
	for i, body := range publish.Bodies {
		keys := prepared.Attributes[i].Keys()
		if err := CheckFIFOKeys(t, keys); err != nil {
			return nil, err
		}
		if keys.DedupID == "" && t.Groups.DedupByContent {
			keys.DedupID = api.ContentDedupID(body)
		}
		if keys.DedupID != "" {
			keys.DedupScope = scope
		}
		prepared.Attributes[i] = prepared.Attributes[i].WithKeys(keys)
	}
	return &prepared, nil
}

// homeAccount returns the account that a publisher comes from, which owns its deduplication ids. That is a guest's own
// account, and for a role the account of the key or the trust rule with which the chain of roles began.
//
// If the table lacks that key or its user, the result is the id of the key or the user. No account has such a number,
// so a doubt never drops the message of another account.
func homeAccount(table Table, by api.CallerInfo) string {
	account, user := by.Account, by.User
	if temporary, ok := api.ParseTemporaryID(by.Key); ok {
		origin := table.Key(temporary.Origin())
		if origin == nil {
			return temporary.Origin()
		}
		account, user = origin.Owner, origin.User
	}
	if user == "" {
		return account
	}
	if u := table.User(user); u != nil {
		return cmp.Or(u.HomeAccount, account)
	}
	return user
}

// CheckFIFOKeys refuses the keys of a message if the topic is FIFO and does not support them.
func CheckFIFOKeys(t *api.Topic, keys api.MessageKeys) error {
	switch {
	case !t.Groups.FIFO:
	case keys.GroupID == "":
		return api.ErrUnsupported("a FIFO topic needs a group id for each message")
	case keys.Priority != api.PriorityNormal:
		return api.ErrUnsupported("a FIFO topic does not accept a message with a priority")
	case keys.DedupID == "" && !t.Groups.DedupByContent:
		return api.ErrUnsupported(
			"a FIFO topic needs a deduplication id for each message, unless it deduplicates by content")
	}
	return nil
}
