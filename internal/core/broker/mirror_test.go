package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// A topic without subscriptions can move between sets at either site. Its first subscription may arrive during that move.
func TestMovingTopicBecomesActiveOnlyAtItsHome(t *testing.T) {
	for name, c := range map[string]struct {
		home    api.SiteID
		refusal *api.Error
		role    api.MirrorRole
		move    api.Progress
	}{
		"at its home": {home: api.FirstSite, role: api.MirrorActive, move: api.ProgressCommitted},
		"at the other site": {
			home: api.LastSite, refusal: api.ErrOtherSite, role: api.MirrorUninitialized, move: api.ProgressObsolete,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, topic := newTopicRig(t), theTopic.Shard()
			step := func(s api.HandoverStep) *api.Error {
				return r.one(start, command.Op{Shard: topic, Call: &api.Handover{Step: s, Epoch: 2, Topic: true}}).Err
			}
			r.one(start, command.Op{Call: &api.RaiseLevel{Level: api.NewestLevel}})
			require.Nil(t, step(api.StepAllowExport))

			shard := r.subscribe(1, func(_ *api.Subscriber, a *api.ShardAttributes) { a.Site.Home = c.home })
			require.Equal(t, c.role, r.b.MirrorStatus(topic).Role)
			require.Equal(t, c.refusal, r.out.Results[0].Err)
			require.Equal(t, c.refusal == nil, r.b.Has(shard))
			require.Nil(t, step(api.StepHandOver))
			require.Equal(t, c.move, api.Progress(r.out.Results[0].Number))
		})
	}
}
