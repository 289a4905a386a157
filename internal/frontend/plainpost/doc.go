// Package plainpost is the front end for programs that cannot sign a request, such as the senders of webhooks. It
// stores the body of a POST as one message:
//
//	POST /queues/NAME/messages?delay=SECONDS&group=ID&keep=HEADER
//	POST /topics/NAME/messages?tag=TAG&routing-key=KEY&group=ID&keep=HEADER&unmatched=refuse
//	Authorization: Basic BASE64(ID:SECRET), or Bearer ID:SECRET
//
// Such a program reads only the status. So 200 means that the message is stored or rejected by every filter,
// 429 and 503 that nothing was stored and the request should be repeated, 500 that the outcome is unknown, and any
// other status that the request must be corrected. The secret crosses the network and is kept in other people's
// systems, so only the keys of senders are accepted; see policy.Sender.
//
// The other protocols on the port accept any path, and ignore an Authorization header that a gateway has added. So
// neither the path nor the header alone selects this front end; recognize.go has the rules. Package cmqhttp calls it.
//
// The checks run in this order, and the first failure is reported: path, method, browser, transport, key, quotas of
// the account, permission, body, options, and the checks of the Backend.
package plainpost
