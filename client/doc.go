// Package client is the Go SDK of cmq. It speaks both protocols of Tencent CMQ, signed HTTP (API 2.0) and TCP, so it works with any
// CMQ endpoint. It depends only on the standard library.
//
// Create one Client per service and share it between goroutines. Client.Queue and Client.Topic return handles for a queue or topic.
//
//	c, err := client.New("http://10.0.0.1:7670", secretID, secretKey,
//		client.WithEndpoints("http://10.0.0.2:7670", "http://10.0.0.3:7670"), client.WithTCP(),
//		client.WithRepeatUnknown()) // sends survive the failure of a node, but may then be stored twice
//	q := c.Queue("orders")
//	id, err := q.Send(ctx, "hello")        // on the disks of a majority when this returns
//	m, err := q.Receive(ctx, 10*time.Second)
//	err = q.Delete(ctx, m.Handle)
//
// A received message is locked: it is invisible to other consumers until it is deleted or its visibility timeout expires. Features
// that are marked as "an extension of cmq" are not part of the published CMQ API; see Unsupported.
//
// # Which protocol
//
// Queues, topics and subscriptions are managed over HTTP. Messages go over TCP if the Client has a TCP endpoint or the option
// WithTCP, and otherwise over HTTP.
//
//	endpoints        messages go                                           management
//	http             over HTTP                                             over HTTP
//	http, WithTCP    over TCP, to the addresses the service names          over HTTP
//	tcp and http     the same; to the tcp endpoints if it names none       over HTTP
//	tcp              over TCP, to the first endpoint that answers          no: *NeedsEndpointError
//
// TCP needs far less processor time per message, because one connection carries any number of calls and their frames share system
// calls. The Client reconnects after a connection breaks, and sends calls to the next address in the meantime.
//
// Endpoints that begin with https:// or tcps:// use TLS; see WithCAFile and WithTLS.
//
// # Temporary credentials
//
// With WithWebIdentity, the Client exchanges a token of its platform for temporary credentials of a role, and needs no access key.
// WithCredentials takes them from any other source. The Client renews them before they expire.
//
// # Two sites
//
// With endpoints of two linked clusters, the Client measures the round-trip times and prefers the nearer site. It uses the other
// site while the nearer one is unreachable or rejects a queue with ErrSiteDown, and switches back automatically.
//
// # Producers and consumers
//
// A Producer sends in batches, with futures, bounded memory and back-pressure. A Consumer runs a handler for each message, several
// concurrently. It extends the locks of messages while handlers run, deletes processed messages, and makes failed messages visible
// again.
//
// # Groups, deduplication and priorities
//
// SendOptions gives a message a GroupID, a DedupID and a Priority, and Settings says what the queue does with them. A Producer keeps
// the order of each group, and so does a Consumer of a FIFO queue.
//
// # Many requests in flight
//
// Blocking methods need a goroutine for each request in flight. A program with hundreds of them can use StartSend, StartReceive and
// StartDelete of a Queue, which report the result to a callback. Over TCP that needs about half the processor time. The callback
// must not block.
//
// # Errors
//
// When the service rejects a request, the error is an *Error; compare it to the Err values with errors.Is. When no response arrives,
// the error is a *TransportError, whose Sent field says whether the request may have been executed. For any error, OutcomeOf says
// whether the message is stored, is not stored, or the outcome is unknown, and Temporary says whether a retry may succeed.
//
// The Client retries a request only when that is safe:
//
//   - The request was certainly not executed: no connection could be made, the connection broke before the request was written, or
//     the service rejected it because of a rate limit.
//   - The connection broke, and a retry changes nothing more, as for reads and SetQueueAttributes.
//
// By default, a send with an unknown outcome is not retried, because the message might be stored twice. So the failure of a node fails
// some sends. There are two remedies: a Producer with Once retries and stores each message once, and WithRepeatUnknown retries all
// sends and publishes, which may store duplicates. A send whose messages all have a DedupID is stored once in any case, so the Client
// retries it after a broken connection.
//
// # Logs, traces and metrics
//
// WithLogger takes a slog.Logger. WithObserver reports each operation, with the names that OpenTelemetry uses.
package client
