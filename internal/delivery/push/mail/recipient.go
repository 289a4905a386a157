package mail

import (
	"errors"
	"net/textproto"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// errNoRecipient means that the server has permanently rejected the recipient as unknown.
var errNoRecipient = errors.New("the recipient does not exist")

// isUnknownRecipient reports whether the server's reply to RCPT says that the recipient does not exist. Every retry would get the
// same reply, and a server that is asked for an unknown recipient 177 times a day treats the sender as a spammer.
//
// Other failures are retried. A wrong login, a forbidden sender or a server policy blocks all mails, and the operator can fix it
// within the day of retries. The basic reply code does not distinguish the two cases: 550 means both "no such mailbox" and "refused
// by policy" (RFC 5321, 4.2.3). The enhanced status code does (RFC 3463, 3.2). If that code is missing or unspecific, the reply's
// text decides.
func isUnknownRecipient(err error) bool {
	var answer *textproto.Error
	if !errors.As(err, &answer) || answer.Code < 500 {
		return false
	}
	if class, subject, detail, ok := enhanced(answer.Msg); ok && detail != 0 {
		return class == 5 && subject == 1 && slices.Contains(recipientDetails, detail)
	}
	text := strings.ToLower(answer.Msg)
	rule := func(word string) bool { return strings.Contains(text, word) }
	return (answer.Code == 550 || answer.Code == 551) && !slices.ContainsFunc(policyWords, rule)
}

// recipientDetails are the details of the enhanced code X.1 that concern the recipient's address: no such mailbox, no such host, bad
// syntax, mailbox moved, and a host that accepts no mail (RFC 7505). The other details concern the sender's address or are vague.
var recipientDetails = []int{1, 2, 3, 6, 10}

// policyWords occur in rejections that are not about whether the recipient exists: "relay not permitted", "sender rejected", "access
// denied", "authentication required", "blocked using a list".
var policyWords = []string{"relay", "sender", "denied", "permitted", "allowed", "auth", "login", "log in", "policy", "spam", "block", "black", "listed", "reputation", "limit", "quota", "full", "tls"}

// enhanced reads the status code of RFC 3463 at the beginning of an answer, such as 5.1.1.
func enhanced(text string) (class, subject, detail int, ok bool) {
	code, _, _ := strings.Cut(strings.TrimSpace(text), " ")
	parts := strings.Split(code, ".")
	if len(parts) != 3 {
		return 0, 0, 0, false
	}
	var n [3]int
	for i, part := range parts {
		v, err := strconv.ParseUint(part, 10, 10)
		if err != nil {
			return 0, 0, 0, false
		}
		n[i] = int(v)
	}
	return n[0], n[1], n[2], true
}

// refusesToRelay reports whether the reply to RCPT says that the server forwards no mail for this client. Many servers report a missing
// login only at that step.
func refusesToRelay(err error) bool {
	const authenticationRequired = 530
	reply, ok := errors.AsType[*textproto.Error](err)
	return ok && (reply.Code == authenticationRequired || relayRefusal.MatchString(reply.Msg))
}

var relayRefusal = regexp.MustCompile(`(?i)\brelay(ing)? (access )?(denied|not permitted)`)
