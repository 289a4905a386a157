package route

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// presenceTimeout limits the request that counts an agent's connected processes. The count is not worth a longer wait.
const presenceTimeout = 2 * time.Second

// AgentSubscriptions lists, from up-to-date metadata, the subscriptions that the agent delivers at its level. It also records that one of the agent's
// processes is connected, and returns the number of such processes, or -1 if that is unknown. A failure to record is not an error,
// because the agent's next call repeats it.
func (r *Router) AgentSubscriptions(ctx context.Context, owner, agent string, p api.Presence) ([]api.AgentSubscription, int, error) {
	if err := r.syncForList(ctx); err != nil {
		return nil, 0, err
	}
	var list []api.AgentSubscription
	table := r.cfg.Meta.Table()
	for _, s := range table.AgentSubscriptions() {
		if s.Owner != owner || !belongsToAgent(s, agent) || s.Push.AgentLevel() > p.Level {
			continue
		}
		if t := table.TopicByID(s.Topic); t != nil {
			list = append(list, api.AgentSubscription{Topic: t, Subscription: r.namedSubscription(s)})
		}
	}
	return list, r.reportPresence(ctx, owner, agent, p), nil
}

// belongsToAgent reports whether the named agent delivers the subscription.
func belongsToAgent(s *api.Subscription, agent string) bool {
	return s.ByAgent() && api.FoldName(s.Push.Agent) == api.FoldName(agent)
}

// reportPresence tells set 0 that a process of the agent is connected; without a member it only asks for those
// of at least p.Level. It returns the number of connected processes, or -1 if that is unknown.
func (r *Router) reportPresence(ctx context.Context, owner, agent string, p api.Presence) int {
	ctx, cancel := context.WithTimeout(ctx, presenceTimeout)
	defer cancel()
	heartbeat := &api.AgentHeartbeat{Group: api.AgentGroup(owner, agent), Member: p.Member, TTL: p.TTL, Level: p.Level}
	reply, err := api.RefusalToError(r.Do(ctx, api.ControllerSet, api.Request{Call: heartbeat}))
	switch {
	case err != nil:
		r.log.Debug("the connected agents could not be listed", "agent", agent, "err", err)
		return -1
	case !reply.MembersComplete:
		return -1
	}
	return int(reply.Members)
}

// agentProblems returns a function that says why no agent delivers a subscription, or "". It asks set 0 once for each
// agent and level.
func (r *Router) agentProblems(ctx context.Context) func(*api.Subscription) api.Problem {
	type group struct {
		owner, agent string
		level        api.SharedLevel
	}
	counts := make(map[group]int)
	isEmpty := func(g group) bool {
		if _, asked := counts[g]; !asked {
			counts[g] = r.reportPresence(ctx, g.owner, g.agent, api.Presence{Level: g.level})
		}
		return counts[g] == 0
	}
	return func(s *api.Subscription) api.Problem {
		switch {
		case isEmpty(group{s.Owner, s.Push.Agent, 0}):
			return api.ProblemNoAgent
		case isEmpty(group{s.Owner, s.Push.Agent, s.Push.AgentLevel()}):
			return api.ProblemOldAgent
		}
		return ""
	}
}

// SubscriptionNames returns the topic name and subscription name of the owner's subscription with this id.
func (r *Router) SubscriptionNames(ctx context.Context, owner string, id api.SubscriptionID) (topic, subscription string, err error) {
	t, err := r.findSupply(ctx, owner, "", id, api.KindDelete)
	if err != nil {
		return "", "", err
	}
	s := r.cfg.Meta.Table().SubscriptionByShard(id.Shard())
	if s == nil {
		return "", "", api.ErrSubscriptionNotExist
	}
	return t.Name, s.Name, nil
}

// StartForAgent executes an agent's call on the undelivered messages of a subscription.
func (r *Router) StartForAgent(by api.Caller, owner, agent string, id api.SubscriptionID, call api.Call, done func(*api.Reply, error)) api.Pending {
	return api.Background(func(ctx context.Context) (*api.Reply, error) { return r.supply(ctx, by, owner, agent, id, call) }, done)
}

func (r *Router) supply(ctx context.Context, by api.Caller, owner, agent string, id api.SubscriptionID, call api.Call) (*api.Reply, error) {
	topic, err := r.findSupply(ctx, owner, agent, id, call.Kind())
	if err != nil {
		return nil, err
	}
	reply, err := r.newRetrier(layout.OfTopic(topic)).atTopic(ctx, api.Request{Shard: id.Shard(), Call: call, By: by})
	if errors.Is(err, api.ErrQueueNotExist) {
		err = api.ErrSubscriptionNotExist
	}
	return reply, err
}

// findSupply returns the topic of a subscription on which the agent may make a call of this kind. If the current table does not
// allow the call, it synchronizes the table and checks once more.
func (r *Router) findSupply(ctx context.Context, owner, agent string, id api.SubscriptionID, kind api.Kind) (*api.Topic, error) {
	for fresh := false; ; fresh = true {
		table := r.cfg.Meta.Table()
		s := table.SubscriptionByShard(id.Shard())
		if s != nil && s.Owner == owner && (kind != api.KindReceive || belongsToAgent(s, agent)) {
			if t := table.TopicByID(s.Topic); t != nil {
				return t, nil
			}
		}
		if fresh {
			return nil, api.ErrSubscriptionNotExist
		}
		if err := r.sync(ctx); err != nil {
			return nil, err
		}
	}
}
