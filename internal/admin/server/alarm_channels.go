package server

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

// putChannel returns the command that stores a channel. If the cluster encrypts secrets, the address and the signing secret are
// encrypted before they enter the log.
func (h *monitoringHandlers) putChannel(o alarmOwner, c *adminapi.NewChannel) (meta.AlarmCommand, error) {
	if err := alarm.CheckName("channel", c.Name); err != nil {
		return nil, badRequest(err)
	}
	name := o.stored(c.Name)
	old := o.table.AlarmChannel(name)
	if old != nil && c.KeepCriticalOnly {
		c.CriticalOnly = old.CriticalOnly
	}
	if old != nil && c.KeepSecret && old.Kind == c.Kind {
		to, err := h.Destination(old)
		if err != nil {
			return nil, fmt.Errorf("%w; give --signing-secret, or --signing-secret '' for unsigned notifications", err)
		}
		c.Secret = to.Secret
	}
	target, err := h.Sender.Check(&notify.Destination{Kind: c.Kind, Address: c.Address, Secret: c.Secret, OfAccount: o.number != ""})
	if err != nil {
		return nil, badRequest(err)
	}
	if limit := api.AlarmLimitsOf(o.number).Channels; old == nil && len(o.channels()) >= limit {
		return nil, o.errTooMany(limit, "channels")
	}
	if r := o.table.RuleWithChannel(name); r != nil && c.Kind == api.ChannelHeartbeat {
		return nil, badRequest(api.Errorf("rule %s sends to channel %s, and a heartbeat channel receives no alarms; "+
			"choose another name for the heartbeat channel", r.Name, c.Name))
	}
	return &meta.PutAlarmChannel{Channel: api.AlarmChannel{
		Name: name, Kind: c.Kind, Target: target, CriticalOnly: c.CriticalOnly, Secret: h.EncryptChannel(name, c.Address+"\n"+c.Secret),
	}}, nil
}

// testChannel sends a test notification from this node.
func (h *monitoringHandlers) testChannel(ctx context.Context, o alarmOwner, name string) error {
	if err := o.requireChannel(name); err != nil {
		return err
	}
	test := api.Alarm{Rule: "test", Scope: api.ScopeCluster, Severity: api.Warning, Since: h.Clock.Now().UTC()}
	note := &notify.Notification{
		ID: name + "-test-" + randomHex(8), Cluster: h.Cluster, Channel: name, Test: true,
		Events: []*api.AlarmEvent{{Change: api.AlarmFired, Alarm: test}},
	}
	to, err := h.Destination(o.table.AlarmChannel(o.stored(name)))
	if err == nil {
		err = h.Sender.Send(ctx, to, note)
	}
	if err != nil {
		return adminapi.Errorf(adminapi.CodeUpstreamFailed, "the test notification from node %d did not arrive: %v", h.ID, err)
	}
	return nil
}
