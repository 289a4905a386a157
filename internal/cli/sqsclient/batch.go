package sqsclient

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

type successfulEntry struct {
	ID string `json:"Id"`

	MD5OfMessageBody, MD5OfMessageAttributes, MD5OfMessageSystemAttributes string
	DeadLetterQueueSourceArn                                               string // only cmq returns it

	duplicates int64 // batchResult.DuplicateCount of the response
}

type batchResult struct {
	Successful []successfulEntry
	Failed     []struct {
		ID            string `json:"Id"`
		Code, Message string
		SenderFault   bool
	}
	DuplicateCount int64 // only cmq returns it; an int would make awswire use its slow decoder
}

// batch performs a batch action with one entry for each message, and returns a result for each. It retries only the entries that have
// failed temporarily. check, if not nil, can turn a successful entry into a failure.
//
// err is not nil if a request has failed as a whole or the retries are exhausted. It is then also the result of each unfinished entry.
func (c *Client) batch(ctx context.Context, action, url string, messages []*Message,
	entryOf func(*Message) object, check func(*Message, *successfulEntry) error,
) (results []error, err error) {
	if len(messages) == 0 {
		return nil, nil
	}
	results = make([]error, len(messages))
	pending := make(map[string]int) // maps the id of an entry to the index of its message
	for i := range messages {
		pending[strconv.Itoa(i)] = i
	}
	err = c.retry(ctx, action, func(endpoint string) error {
		var entries []object
		for _, i := range slices.Sorted(maps.Values(pending)) {
			entry := entryOf(messages[i])
			entry["Id"] = strconv.Itoa(i)
			entries = append(entries, entry)
		}
		var response batchResult
		if err := c.callOnce(ctx, endpoint, action, object{"QueueUrl": url, "Entries": entries}, &response); err != nil {
			return err
		}
		for _, entry := range response.Successful {
			if i, ok := pending[entry.ID]; ok && check != nil {
				entry.duplicates = response.DuplicateCount
				results[i] = check(messages[i], &entry)
			}
			delete(pending, entry.ID)
		}
		var temporary error
		for _, entry := range response.Failed {
			failure := &Error{entry.Code, entry.Message, !entry.SenderFault}
			if IsTemporary(failure) {
				temporary = failure
			} else if i, ok := pending[entry.ID]; ok {
				results[i] = fmt.Errorf("%s at %s: %w", action, c.config.Name, failure)
				delete(pending, entry.ID)
			}
		}
		switch {
		case len(pending) == 0:
			return nil
		case temporary != nil:
			return temporary
		}
		return fmt.Errorf("the response has no result for %d of %d entries", len(pending), len(entries))
	})
	for _, i := range pending {
		results[i] = err
	}
	return results, err
}

// CheckPermission returns an error if the key may not perform a batch action on a queue. It sends an empty batch, which changes nothing,
// and which a service refuses for that reason only after it has checked the permission.
func (c *Client) CheckPermission(ctx context.Context, action, url string) error {
	err := c.callOnce(ctx, c.endpoint(), action, object{"QueueUrl": url, "Entries": []object{}}, new(struct{}))
	if IsDenied(err) {
		return fmt.Errorf("%s at %s: %w", action, c.config.Name, err)
	}
	return nil
}
