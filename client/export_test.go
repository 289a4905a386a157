package client

import "time"

// WithoutSessions makes a Client behave as after the queue "q" and the topic "t" have refused timed sessions.
func WithoutSessions() Option {
	return func(c *Client) error {
		for _, to := range []destination{{name: "q"}, {name: "t", isTopic: true}} {
			c.sessions.poolOf(to).suspend(time.Now().Add(24 * time.Hour))
		}
		return nil
	}
}
