package frontend

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
)

// A client that sets KmsMasterKeyId believes that its messages are encrypted on disk, but only the nodes' storage keys
// do that. So a cluster without them refuses the attribute. It accepts a value that is already stored, because tools
// repeat all attributes when they change one.

const kmsKeyAttribute = "KmsMasterKeyId"

// ErrNoStorageKey refuses KmsMasterKeyId. It has the numbers of other errors, so a front end compares the pointer.
var ErrNoStorageKey = api.ErrUnsupported("KmsMasterKeyId asks for encryption, but not every node has a storage key; " +
	"omit the attribute, or ask an operator to set storage.key_file or storage.key_command on every node")

// checkKMSKey checks a change of the stored attributes of the target, which is a queue or a topic. change may be nil.
func (b *Backend) checkKMSKey(ctx context.Context, t *Target, change *api.MapChange) error {
	if b.Encrypts == nil || change == nil {
		return nil
	}
	key := change.Set.Map()[kmsKeyAttribute]
	if key == "" {
		return nil
	}
	stored, err := b.storedAttributes(ctx, t)
	if err != nil && !errors.Is(err, api.ErrQueueNotExist) && !errors.Is(err, api.ErrTopicNotExist) {
		return err
	}
	if stored.Map()[kmsKeyAttribute] == key || b.Encrypts(ctx) {
		return nil
	}
	return ErrNoStorageKey
}

func (b *Backend) storedAttributes(ctx context.Context, t *Target) (api.TextMap, error) {
	if t.action.isOnTopic() {
		topic, err := b.unguardedFor(t).FindTopic(ctx, t.owner, t.name)
		if err != nil {
			return "", err
		}
		return topic.SNS.Stored, nil
	}
	q, err := b.unguardedFor(t).FindQueue(ctx, t.owner, t.name)
	if err != nil {
		return "", err
	}
	return q.Attributes.SQS.Stored, nil
}
