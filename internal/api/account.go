package api

import "strings"

// FirstAccount is the number of the account that a new cluster has.
const FirstAccount = "1"

// Account owns queues and topics. Other accounts do not see them, and may use the same names.
type Account struct {
	Number  string // decimal digits; its root user has the same number
	Name    string
	Enabled bool
	Quotas  AccountQuotas

	AuditsMessages bool // requests about its messages are also recorded in AuditLedger
}

// AccountQuotas are the limits of one account. 0 means that the cluster's limit applies, if there is one.
type AccountQuotas struct {
	Queues        int
	Topics        int
	Connections   int
	Requests      int64 // per second
	QueueRequests int64 // per second, for each queue or topic
	Bytes         int64 // per second
	Backlog       int64 // messages in all queues and subscriptions, and in the rewind windows of topics
}

// User is an identity that signs requests. An account's root user is not stored: it has the account's number, and all permissions in
// that account.
type User struct {
	Number      string // decimal digits; unique among all users and accounts
	Account     string // the account in which the user has permissions
	Name        string // unique within the account
	HomeAccount string // for a guest: the other account whose root user this is; empty for a user of Account
	Enabled     bool
	Grants      []Grant // ascending
}

// Root reports whether the user is the root user of its account.
func (u *User) Root() bool { return u.Number == u.Account }

// Grant is a policy that is attached to a user.
type Grant struct {
	Policy string // the policy's name
	Preset bool   // the policy is built in; otherwise it belongs to the user's account
	Queue  string // limits a preset to some queues, as Topic does for topics; see policy.Scope
	Topic  string
}

// Policy is a document that says what users may do. Package policy parses it.
type Policy struct {
	Account  string
	Name     string // unique within the account
	Document string // as the user submitted it
	Lenient  bool   // statements about other services are ignored
	Version  uint64 // starts at 1, and increases with each change
}

// maxUserNameLength is the maximum length of the name of an account, a user or a policy, in bytes.
const maxUserNameLength = 64

// ValidUserName reports whether name is valid for an account, a user or a policy. As in the published API, it has 1 to 64 letters,
// digits and characters of "+=,.@_-". It must not consist only of digits, because it would look like the number of an account or
// user.
func ValidUserName(name string) bool {
	for i := range len(name) {
		if c := name[i]; !isLetter(c) && (c < '0' || c > '9') && strings.IndexByte("+=,.@_-", c) < 0 {
			return false
		}
	}
	return len(name) <= maxUserNameLength && strings.Trim(name, "0123456789") != ""
}

// ValidAccountNumber reports whether number is valid for an account or a user.
func ValidAccountNumber(number string) bool {
	return number != "" && len(number) <= 20 && number[0] != '0' && strings.Trim(number, "0123456789") == ""
}
