// Package console is the web console: pages for browsers, which every node serves at its address for clients.
//
//	browser ──► access/httpapi ── a path of the console ──► Console ──► Guard, Backend   as the key that signed in
//	                                                           └──────► admin handler    in memory, signed with the operator's key
//
// It has no data and no rights of its own. Who signs in shows an access key, like any client, and all that he sees or does goes through the
// access.Guard as this key. What is about the cluster is asked of the node's own admin handler, in requests that are signed with the
// operator's key which signed in.
//
// Pages are made by the server (pages/*.html), and work without script; the one script there is (static/console.js) keeps numbers fresh.
// All links are relative to the page they are on, so that a proxy may serve the console below another path. Texts are in words/*.json,
// one file a language.
//
// The files: console.go (what is where, and what every answer has), session.go (who signed in), visit.go (one request), view.go and
// words.go (values to text), operate.go (questions to the admin handler), and one file per page or family of pages.
package console
