package api

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// Trust has the conditions of a trust rule: who may get temporary credentials for the rule's user. A rule trusts either the tokens of an
// issuer or the keys of this cluster. See internal/iam/roles/DESIGN.md.
type Trust struct {
	Issuer   string // a name in the setting auth.issuers
	Audience string
	Claims   TextMap // the token must have all of them

	FromAccount string // number of the account whose keys may call AssumeRole
	FromUser    string // number of the only user of FromAccount who may; empty for all its users
	ExternalID  string // if not empty, the caller must send it
}

// IsRule reports whether the key is a trust rule. The secret of a rule is never shown and signs no request; the secrets of temporary keys
// are derived from it.
func (k *AccessKey) IsRule() bool { return k.Trust != Trust{} }

// IsTemporary reports whether the key was derived from a trust rule.
func (k *AccessKey) IsTemporary() bool { return IsTemporaryID(k.ID) }

// OperatorRoleARN names the role that the rules of Operators give.
const OperatorRoleARN = "arn:aws:iam::" + Operators + ":role/" + Operators

// RoleARN names a user as a role. account is a result of AccountNumbers.AWSNumber.
func RoleARN(account, user string) string { return "arn:aws:iam::" + account + ":role/" + user }

// RulePrefix begins the id of a trust rule. 16 hexadecimal digits follow.
const RulePrefix = "RULE"

// ValidRuleID reports whether id has the form of a trust rule's id.
func ValidRuleID(id string) bool {
	digits, ok := strings.CutPrefix(id, RulePrefix)
	return ok && len(digits) == 16 && strings.Trim(digits, "0123456789abcdef") == ""
}

// TemporaryID is the content of a temporary key's id. Nothing else is stored about such a key, so its id also names the person or workload
// in audit records and traces:
//
//	0      4      20        28    44
//	"ASIA" rule   expires   MAC   "_" { source "~" } subject
//
// The rule without RulePrefix, the expiry and the MAC are hexadecimal. Sources and subject are percent-encoded. The MAC covers all other
// characters. An id with a Fingerprint has another tail, whose sources are rules without RulePrefix, so that it has room
// for as many of them:
//
//	"_~" fingerprint (8)  generation (2, in base 36)  "~" { source "~" } subject
type TemporaryID struct {
	Rule    string
	Expires int64 // Unix seconds
	MAC     string
	// Sources are the stored keys and rules through which the caller of AssumeRole has authenticated, the most recent first.
	Sources []string
	Subject string // shortened in the middle if the id would be longer than MaxTemporaryID

	// These need a chain of roles that began with a token.
	Fingerprint string // SubjectFingerprint of the claim sub; may be empty if that claim is the Subject and Generation is 0
	Generation  uint64 // grows with each block of the subject that was removed before the key was issued
}

// Origin returns the stored key or rule with which the chain of roles began.
func (t *TemporaryID) Origin() string {
	if len(t.Sources) == 0 {
		return t.Rule
	}
	return t.Sources[len(t.Sources)-1]
}

// Limits of a TemporaryID.
const (
	MaxTemporaryID = 128 // characters, as for AWS's key ids
	MACDigits      = 16
	MaxGeneration  = 36*36 - 1

	temporaryPrefix = "ASIA" // tools recognize temporary keys by it
	temporaryHeader = len(temporaryPrefix) + 16 + 8 + MACDigits
	minSubject      = 20 // characters that the sources must leave
)

// IsTemporaryID reports whether id has the form of a temporary key's id. It is cheap. AWS's own temporary ids are shorter.
func IsTemporaryID(id string) bool {
	return len(id) > temporaryHeader && id[temporaryHeader] == '_' && strings.HasPrefix(id, temporaryPrefix)
}

// ParseTemporaryID splits an id. It does not check the MAC.
func ParseTemporaryID(id string) (t TemporaryID, ok bool) {
	if !IsTemporaryID(id) || len(id) > MaxTemporaryID {
		return t, false
	}
	expires, err := strconv.ParseUint(id[20:28], 16, 32)
	parts := strings.Split(id[temporaryHeader+1:], "~")
	for i, part := range parts {
		parts[i] = unescapeIDPart(part)
	}
	last := len(parts) - 1
	t = TemporaryID{Rule: RulePrefix + id[4:20], Expires: int64(expires), MAC: id[28:temporaryHeader], Sources: parts[:last], Subject: parts[last]}
	if err == nil && last >= 2 && parts[0] == "" && len(parts[1]) == fingerprintLength+2 {
		t.Fingerprint, t.Sources = parts[1][:fingerprintLength], t.Sources[2:]
		t.Generation, err = strconv.ParseUint(parts[1][fingerprintLength:], 36, 64)
		for i, source := range t.Sources {
			t.Sources[i] = RulePrefix + source
		}
	}
	return t, err == nil
}

func unescapeIDPart(part string) string {
	if plain, err := url.PathUnescape(part); err == nil { // shortening may have cut an escape sequence
		return plain
	}
	return part
}

// Format returns the id with the MAC that sign computes for the other characters. It fails if the sources leave no room for a subject.
func (t *TemporaryID) Format(sign func(text string) (mac string)) (id string, ok bool) {
	head := fmt.Sprintf("%s%s%08x", temporaryPrefix, strings.TrimPrefix(t.Rule, RulePrefix), t.Expires)
	tail, ok := t.tail()
	if !ok {
		return "", false
	}
	return head + sign(head+"_"+tail) + "_" + tail, true
}

// tail returns the part of the id after "_".
func (t *TemporaryID) tail() (tail string, ok bool) {
	omitted := ""
	if t.Fingerprint != "" {
		generation := strconv.FormatUint(t.Generation/36, 36) + strconv.FormatUint(t.Generation%36, 36)
		tail, omitted = "~"+t.Fingerprint+generation+"~", RulePrefix
	}
	for _, source := range t.Sources {
		tail += escapeIDPart(strings.TrimPrefix(source, omitted)) + "~"
	}
	room := MaxTemporaryID - temporaryHeader - len("_") - len(tail)
	if room < minSubject {
		return "", false
	}
	return tail + shortenSubject(escapeIDPart(t.Subject), room), true
}

// WithoutMAC returns the characters of a temporary key's id that its MAC covers.
func WithoutMAC(id string) string { return id[:temporaryHeader-MACDigits] + id[temporaryHeader:] }

// escapeIDPart keeps only characters that have no meaning in an Authorization header, a form or a shell.
func escapeIDPart(text string) string {
	var escaped []byte
	for _, c := range []byte(text) {
		if isLetter(c) || '0' <= c && c <= '9' || strings.IndexByte("-_.:@", c) >= 0 {
			escaped = append(escaped, c)
		} else {
			escaped = fmt.Appendf(escaped, "%%%02X", c)
		}
	}
	return string(escaped)
}

// shortenSubject replaces the middle of a long subject by a hash, so that different subjects stay different.
func shortenSubject(subject string, room int) string {
	if len(subject) <= room {
		return subject
	}
	sum := sha256.Sum256([]byte(subject))
	middle := ".." + hex.EncodeToString(sum[:4]) + ".."
	keep := (room - len(middle)) / 2
	return subject[:keep] + middle + subject[len(subject)-keep:]
}

// StoredKeyID returns the id under which the metadata has a key: the rule's id for a temporary key, and otherwise id itself.
func StoredKeyID(id string) string {
	if t, ok := ParseTemporaryID(id); ok {
		return t.Rule
	}
	return id
}

// DescribeKey returns the id of a key for people. For a temporary key, that is its subject and its rule.
func DescribeKey(id string) string {
	t, ok := ParseTemporaryID(id)
	if !ok || strconv.Quote(t.Subject) != `"`+t.Subject+`"` { // a subject must not bring control characters to a terminal
		return id
	}
	return t.Subject + " (" + t.Rule + ")"
}
