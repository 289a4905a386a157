// Package console is the web console. Every node serves it at its HTTP address for clients: package node creates the Console and
// passes it to the HTTP front end.
//
//	browser ──► frontend/cmqhttp ── console path ──► Console ──► frontend.Backend   as the signed-in key
//	                                                    └──────► admin handler      in process, signed with the operator's key
//
// The console has no data and no permissions of its own. A user signs in with an access key, like any client, or gets a
// temporary key through single sign-on (single_sign_on.go). frontend.Backend authorizes every read and every action for that key.
// Requests about the cluster go to the node's admin handler, signed with the operator's key that signed in.
//
// The server renders the pages (pages/*.html), including charts, and they work without JavaScript. The modules in static refresh the
// numbers and add keyboard and pointer support and local time. All links are relative, so a proxy can serve the console under
// another path. The texts are in words/*.json, one file per language; server_texts.go and terms.go translate the
// texts that other packages write in English.
//
// Start with routes.go, which lists the pages. The shared code is in session.go (authentication), page_request.go (one request),
// admin_client.go (calls to the admin handler), input.go (parsing), view.go, catalog.go and chart.go (formatting), form.go (settings
// forms with a review step), confirm.go and review.go (confirmation pages). submission.go lets every form act only
// once, and kept_input.go keeps what was typed into it. Most other files implement one page or a group of pages.
package console
