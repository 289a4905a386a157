package sqs

import (
	"errors"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// finalized reports whether the cluster, and its linked site, have api.FeatureSQS. Until then, the front end offers what the queues of
// release 0.2.0 can do.
func (c call) finalized() bool { return c.Backend().SharedLevel() >= api.FeatureSQS }

// needsUpgrade refuses a feature below api.FeatureSQS.
func needsUpgrade(format string, args ...any) *awscall.Error {
	return unsupported.With("This cluster cannot use %s until its upgrade is finalized. When all nodes run release %s or later, run "+
		"cmq cluster version --finalize, also at a linked site.", fmt.Sprintf(format, args...), api.Level(api.FeatureSQS).Release())
}

// explainRestriction replaces the errors for CMQ's restrictions on dead-letter queues, which apply to SQS clients only below
// api.FeatureSQS. It returns other errors unchanged.
func (c call) explainRestriction(err error) error {
	switch {
	case c.finalized():
	case errors.Is(err, api.ErrDeadLetterNest):
		return needsUpgrade("chains of dead-letter queues")
	case errors.Is(err, api.ErrDeadLetterBinds):
		return needsUpgrade("a dead-letter queue for more than %d source queues", c.Limits().SourcesPerDeadLetterQueue)
	case errors.Is(err, api.ErrDeadLetterInUse):
		return needsUpgrade("DeleteQueue on the dead-letter queue of another queue")
	}
	return err
}
