package service

import "github.com/opencmq/cmq/internal/api"

// HurryAfter wraps the callback of an api.HurryRetries. An open circuit would keep the messages waiting for up to half
// a minute, so a successful reply closes it.
func (p *Service) HurryAfter(shard api.ShardID, done func(*api.Reply, error)) func(*api.Reply, error) {
	return func(reply *api.Reply, err error) {
		if err == nil && reply.Err == nil {
			p.dispatcher.Hurry(shard)
		}
		done(reply, err)
	}
}
