// Package httpcall has the part of a request's life that is the same for every HTTP protocol on the client port: limits on connections
// and memory, quotas, waiting for the Backend without a goroutine, and undoing a receive whose response reached no client.
//
// A front end (cmqhttp, awscall) embeds Call in the state of its requests. It parses the request, verifies the signature with the Port's
// Verifier, calls Admit, and starts the work with Start or StartReceive. Package http1 reads and writes HTTP.
package httpcall
