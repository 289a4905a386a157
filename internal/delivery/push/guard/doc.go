// Package guard protects against server-side request forgery (SSRF). Every user who may subscribe chooses an address that the server
// connects to. Without a guard, that could be a service on a node's machine, a neighbour or the metadata service
// of its cloud.
//
//	endpoint ──► Endpoint: form of the URL ──► name ──► DNS ──► address ──► Guard.Control ──► connect
//	                                                                          │
//	                                                     the decisive check: the address that is really
//	                                                     dialled, for every connection
//
// Checking only the name would be useless, because its DNS record may change between the check and the connection. So Endpoint only
// rejects malformed or suspicious URLs early. Everything else is decided on the address, in a hook that runs between socket and
// connect.
//
// The package is not a firewall for clients, and knows nothing about messages. Package web makes every connection through
// Guard.Dial.
package guard
