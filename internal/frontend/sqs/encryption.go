package sqs

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// withDefaultEncryption returns the stored attributes of a new queue. As in SQS, SqsManagedSseEnabled is true unless the
// request has chosen otherwise, but only if the cluster does encrypt. The value is stored, so that every node reports the
// same, and cmq doctor warns if it stops being true. given may be nil, and is not changed.
func (c call) withDefaultEncryption(ctx context.Context, given *api.MapChange) *api.MapChange {
	values := make(map[string]string)
	if given != nil {
		values = given.Values()
	}
	_, chosen := values[managedSSEAttribute] // a KMS key turns it off
	if chosen || !c.ClusterEncrypts(ctx) {
		return given
	}
	values[managedSSEAttribute] = "true"
	return awscall.ChangeOfAttributes(values)
}

// asAttributeError gives a refused KmsMasterKeyId the code of a Policy that cmq cannot enforce.
func asAttributeError(err error) error {
	if refusal, _ := errors.AsType[*api.Error](err); refusal == frontend.ErrNoStorageKey {
		return invalidAttributeValue.With("%s.", refusal.Text)
	}
	return err
}
