// Package cmqhttp is the HTTP front end. It implements CMQ's API 2.0 as the published clients use it, and the management API 3.0.
// Its Server, which package node starts, parses a request, verifies the signature, calls the frontend.Backend and renders the
// response. It makes no decisions about queues and topics.
//
// The Server accepts every path, exactly as sent. Responses have status 200 and a JSON body, whose field "code" tells whether the
// call succeeded. The exception is status 503, which sends the client to another node. A request that seems to be
// a mistaken plain POST is passed on before it is answered; see PlainPost.
//
// The checks run in this order, and the first failure is reported:
//
//  1. size and framing of the body (10420), method GET or POST (10410)
//  2. syntax of the parameters (10420), their number (10110), names (10310), duplicates (10330)
//  3. Action is given (10280); Timestamp, Nonce, SecretId and Signature are given (10390), and the numbers are valid (10360, 10350)
//  4. timestamp and signature (10030), key (10270, 10080)
//  5. the action exists (10430)
//  6. the action's parameters, in the order in which the API documents them
//  7. the checks of the Backend
//
// A GET has its parameters in the query. A POST has them in the body, whatever its Content-Type, and may have more in the query. A
// duplicate name is refused wherever it occurs. Unknown names are ignored.
//
// The files are handler.go (checks and dispatch), call.go (the life of a request), server.go (the HTTP server), form.go and params.go
// (parameters to values), reply.go and json.go (values to bytes), api3*.go (API 3.0), wide.go (large batches of the
// Go SDK), and one file per action or group of actions.
// Package httpcall waits for the Backend and limits connections, and package http1 reads and writes HTTP.
package cmqhttp
