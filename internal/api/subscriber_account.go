package api

import "strings"

// An account with which a topic is shared as SubscriberPreset can subscribe its own queues. Such a subscription belongs to the topic's
// account like any other, so Subscription.Owner is that account. Its Endpoint has the form ACCOUNT/QUEUE, which is no valid name of a
// queue, and its dead-letter queue is in ACCOUNT too.

// SubscriberPreset is the name of the preset that allows subscribing.
const SubscriberPreset = "subscriber"

// EndpointInAccount returns the Endpoint for a queue of another account than the topic's.
func EndpointInAccount(account, queue string) string { return account + "/" + queue }

// Queue returns the account that has created the subscription, and for ProtocolQueue the name of the queue in that account.
func (s *Subscription) Queue() (account, name string) {
	account, name, found := strings.Cut(s.Endpoint, "/")
	if found && s.Protocol == ProtocolQueue && strings.Trim(account, "0123456789") == "" {
		return account, name
	}
	return s.Owner, s.Endpoint
}

// Account returns the first result of Queue.
func (s *Subscription) Account() string {
	account, _ := s.Queue()
	return account
}

// QueueName returns the second result of Queue.
func (s *Subscription) QueueName() string {
	_, name := s.Queue()
	return name
}
