package api

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// SubjectBlock ends the temporary keys of one person or workload, and refuses its tokens.
type SubjectBlock struct {
	Account string // number of the account whose roles are blocked; empty for all accounts and the operator's role
	Issuer  string // empty for all issuers
	Subject string // the name of a token, or its claim sub
}

// MaxBlockedSubject is the maximum length of SubjectBlock.Subject in bytes.
const MaxBlockedSubject = 512

// fingerprintLength is the number of characters in a result of SubjectFingerprint.
const fingerprintLength = 8

// SubjectFingerprint returns a hash of 48 bits, for TemporaryID.Fingerprint.
func SubjectFingerprint(subject string) string {
	sum := sha256.Sum256([]byte(subject))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

// MayBeShortened reports whether Subject may be only a part of the subject's name.
func (t *TemporaryID) MayBeShortened() bool { return strings.Contains(t.Subject, "..") }

// BelongsTo reports whether the key was issued to a subject, given by its full name or its claim sub.
func (t *TemporaryID) BelongsTo(subject string) bool {
	return t.HasName(subject) || t.Fingerprint == SubjectFingerprint(subject)
}

// HasName reports whether Subject is this name, or was shortened from exactly this name. Case matters only in a claim sub
// that is not an address: two subjects may differ in nothing else.
func (t *TemporaryID) HasName(name string) bool {
	if strings.EqualFold(t.Subject, name) {
		isSub := t.Fingerprint == "" || t.Fingerprint == SubjectFingerprint(t.Subject)
		return t.Subject == name || !isSub || strings.Contains(name, "@")
	}
	if !t.MayBeShortened() {
		return false
	}
	if !strings.HasPrefix(name, t.Subject[:strings.IndexAny(t.Subject, ".%")]) {
		return false
	}
	// Each role of a chain shortens the name again. The room depends on the first role whose id had a fingerprint.
	for firstMarked := range len(t.Sources) + 2 {
		link := TemporaryID{Subject: name}
		for n := range len(t.Sources) + 1 {
			link.Sources = t.Sources[len(t.Sources)-n:]
			if n == firstMarked {
				link.Fingerprint = t.Fingerprint
			}
			tail, _ := link.tail()
			link.Subject = unescapeIDPart(tail[strings.LastIndexByte(tail, '~')+1:])
			if link.Subject == t.Subject {
				return true
			}
		}
	}
	return false
}

// KeyCreator is the person or workload that has created a stored key or rule, directly or with another key that it created.
type KeyCreator struct {
	Issuer string
	Key    string // the id of its temporary key
}

// Is reports whether the creator is the subject of a block.
func (c KeyCreator) Is(b SubjectBlock) bool {
	t, ok := ParseTemporaryID(c.Key)
	return ok && (b.Issuer == "" || b.Issuer == c.Issuer) && t.BelongsTo(b.Subject)
}
