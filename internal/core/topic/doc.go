// Package topic decides which subscriptions of a topic a published message is for: by tags, or by a routing key against
// binding keys, and by its headers, as docs/reference/api/topics.md has it. It is pure and holds nothing but what a subscription asks for; where messages
// then go is decided in broker, its caller.
package topic
