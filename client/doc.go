// Package client is the Go SDK of cmq. It speaks both protocols of Tencent CMQ, signed HTTP (API 2.0) and TCP, so it
// works with any CMQ endpoint. It depends only on the standard library.
//
// Create one Client for a service, and share it between goroutines:
//
//	c, err := client.NewFromEnv() // CMQ_ENDPOINT, CMQ_SECRET_ID, CMQ_SECRET_KEY; or client.New
//	defer c.Close()
//	q := c.Queue("orders")
//
// # Sending
//
//	id, err := q.Send(ctx, "order 4711")
//
// When Send returns nil, the message is on the disks of a majority. If a node fails meanwhile, the Client repeats the
// request, and cmq stores the message once. After an error, [OutcomeOf] says whether the message may be stored.
//
// [Topic.Publish] does the same for a topic. To send thousands of messages per second, use a batching [Producer].
//
// # Consuming
//
//	err := q.Consume(ctx, func(ctx context.Context, m *client.Message) error {
//		return ship(ctx, m.Body)
//	}, client.ConsumerOptions{})
//
// Consume runs 16 handlers at once until ctx ends. A message is locked while its handler runs, and is deleted if the
// handler returns nil. After an error or a panic it is delivered again, unless the handler returns [GiveUp]. A message
// can also arrive twice after a crash, so make handlers idempotent. A handler is cancelled after 30 minutes; see
// [ConsumerOptions].
//
// # Errors
//
// When the service rejects a request, the error is an [*Error]; compare it to the Err values with errors.Is. When no
// response arrives, it is a [*TransportError]. [Temporary] says whether a retry may succeed. The Client retries a
// request by itself only if that is safe: the request was not executed, it is idempotent, or the service
// can recognize the repeat. Features that are marked as "an extension of cmq" are not part of the published CMQ API;
// see [Unsupported].
//
// # Endpoints
//
// Give the addresses of all nodes, separated by commas. The Client fails over between them, and prefers the nearer of
// two sites. Addresses with https:// or tcps:// use TLS; see [WithCAFile]. [WithWebIdentity] and [WithCredentials]
// replace the access key with temporary credentials.
//
// Queues, topics and subscriptions are managed over HTTP; without an HTTP endpoint these calls return a
// [*NeedsEndpointError]. Messages go over TCP if the Client has a tcp:// endpoint or [WithTCP], and otherwise over
// HTTP. TCP needs less processor time, because one connection carries any number of calls.
//
// # Logs and traces
//
// Warnings and errors go to slog.Default; see [WithLogger]. [WithPropagation] continues a sender's trace in the
// handler, and [WithObserver] reports each operation, with the names that OpenTelemetry uses.
package client
