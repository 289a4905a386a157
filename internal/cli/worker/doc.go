// Package worker implements cmq receive --follow with a handler. There are three kinds of handlers:
//
//   - A shell command runs for each message, under a client.Consumer. Its exit code deletes, retries or dead-letters the message.
//   - A Lambda handler gets batches through Lambda's Runtime API, which package lambda implements.
//   - An HTTP service gets each message as a POST.
//
// The last two can be down while the worker runs, so a dispatcher drives them. Unlike a Consumer, it receives a message only when the
// handler can take it. All three pause by the rules of package pacing. Their concurrency is the fixed --concurrency.
package worker
