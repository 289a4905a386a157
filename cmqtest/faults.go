package cmqtest

import (
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// DeliverTwice makes the queue deliver the next count deleted messages a second time, as a real queue may after a failover. The server
// acknowledges the delete, but makes the message visible again. It deletes a message normally if the message was redelivered after
// this call. The second delivery waits for the queue's retry backoff, and counts toward its maximum receive count.
//
// Like the other faults, it applies to all protocols. The queue must exist; "" means all queues.
func (s *Server) DeliverTwice(queue string, count int) {
	s.t.Helper()
	s.injectCounted(adminapi.FaultDeliverTwice, queue, count)
}

// DropAck makes the server store the next count sends or publishes to the queue or topic, but answer them with an internal error. A
// client that repeats such a request without deduplication stores its messages twice. The Go SDK repeats it in a
// session, and returns the error only with client.WithRetries(0). The name "" means all queues and topics.
func (s *Server) DropAck(name string, count int) {
	s.t.Helper()
	s.injectCounted(adminapi.FaultDropAck, name, count)
}

// Throttle makes the server refuse the next count requests to the queue or topic with a throttling error. It affects sends, publishes,
// receives, deletes and changes of visibility. Most clients retry on their own, and each retry uses one of the count. The name "" means
// all queues and topics.
func (s *Server) Throttle(name string, count int) {
	s.t.Helper()
	s.injectCounted(adminapi.FaultThrottle, name, count)
}

func (s *Server) injectCounted(kind adminapi.FaultKind, name string, count int) {
	s.t.Helper()
	if count < 1 {
		s.t.Fatalf("cmqtest: the count is %d, but must be at least 1", count)
	}
	s.check(s.server.InjectFault(adminapi.Fault{Kind: kind, Queue: name, Count: count}))
}

// Outage closes the connections of all clients, and rejects new connections until d has passed on the server's clock. Advance
// or ClearFaults can end it early. No message is lost, and locks, delays and push deliveries continue.
func (s *Server) Outage(d time.Duration) {
	s.t.Helper()
	s.check(s.server.InjectFault(adminapi.Fault{Kind: adminapi.FaultOutage, Seconds: d.Seconds()}))
}

// ClearFaults ends all faults.
func (s *Server) ClearFaults() { s.server.ClearFaults() }

// PendingFaults returns how many injected faults have yet to happen: the sum of the remaining counts, plus 1 during an outage. Check
// for 0 at the end of a test to confirm that its requests have triggered all counted faults.
func (s *Server) PendingFaults() (pending int) {
	for _, fault := range s.server.Status().Faults {
		pending += max(fault.Count, 1)
	}
	return pending
}
