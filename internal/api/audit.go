package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
)

// Actor identifies the user who requests a change, and the origin of the request.
type Actor struct {
	Account string `json:"account,omitempty"`
	User    string `json:"user,omitempty"`
	Key     string `json:"key,omitempty"` // id of the access key; empty for an unsigned request on the node's machine, and for an SNS link
	Address string `json:"address,omitempty"`
	Request string `json:"request,omitempty"` // the request's id
}

type actorKey struct{}

// WithActor returns a context whose changes are attributed to the actor by.
func WithActor(ctx context.Context, by Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, by)
}

// ActorOf returns the actor that WithActor has set. The zero value means that the cluster makes the change on its own.
func ActorOf(ctx context.Context) Actor {
	by, _ := ctx.Value(actorKey{}).(Actor)
	return by
}

// Audited is a record of AuditLedger, stored as one line of JSON. Replicas of all releases must write the same bytes, so new fields
// must be added at the end and omitted when empty.
type Audited struct {
	Number   uint64 `json:"number"`   // one more than the number of the previous record, except after cmq recover
	Previous string `json:"previous"` // SHA-256 of the previous record, in hex; empty in the first record
	Time     string `json:"time"`
	Actor
	Action string `json:"action"`
	On     string `json:"on,omitempty"` // the resource that was changed

	Refused string `json:"refused,omitempty"` // the reason if the request was refused; then nothing was changed
	Times   uint64 `json:"times,omitempty"`   // number of such requests in ten seconds (see AuditCount); 0 for a change

	// Old records may lack the following fields. Names are those at the time of the record.

	AccountName string `json:"accountName,omitempty"` // of the caller's account
	UserName    string `json:"userName,omitempty"`    // of the caller
	Owner       string `json:"owner,omitempty"`       // number of the account that the resource belongs to; empty for the cluster's resources
	OwnerName   string `json:"ownerName,omitempty"`
	TargetUser  string `json:"targetUser,omitempty"` // name of the user that was changed, or whose key was changed

	Changes []ValueChange `json:"changes,omitempty"`

	AuditedMessage

	// Subject is the person or workload that has used or requested temporary credentials. Old records may lack it.
	Subject string `json:"subject,omitempty"`
}

// exchangeActions have the subject as the first quoted text of Audited.On, because it has no temporary key yet.
var exchangeActions = []string{"AssumeRole", "AssumeRoleWithWebIdentity", "ListRolesForWebIdentity", "ConsoleSignIn"}

// DeriveSubject computes Subject from the other fields. The result is replicated state.
func (r *Audited) DeriveSubject() string {
	if id, ok := ParseTemporaryID(r.Key); ok {
		return id.Subject
	}
	start := strings.IndexByte(r.On, '"')
	if start < 0 || !slices.Contains(exchangeActions, r.Action) {
		return ""
	}
	quoted, _ := strconv.QuotedPrefix(r.On[start:]) // both return "" for a malformed text
	subject, _ := strconv.Unquote(quoted)
	return subject
}

// AuditedMessage is the message that a request has named by its id. It is recorded from level 5 on.
type AuditedMessage struct {
	MsgID        string `json:"msgId,omitempty"`
	Subscription string `json:"subscription,omitempty"` // the subscription that has the message, if On is a topic
}

// ValueChange has the old and the new value of one setting. A secret is shown as Mask, and a very long value ends with "…".
type ValueChange struct {
	Field string `json:"field"`
	Old   string `json:"old,omitempty"` // empty if the resource was created, or the setting had no value
	New   string `json:"new,omitempty"` // empty if the resource was deleted, or the setting has no value
}

// The categories of audit records.
const (
	AuditChanges  = "changes"
	AuditRefusals = "refusals"
	AuditMessages = "messages" // aggregated requests that were allowed
)

// AuditCategories lists them all.
var AuditCategories = []string{AuditChanges, AuditRefusals, AuditMessages}

// Category returns one of AuditCategories.
func (r *Audited) Category() string {
	switch {
	case r.Refused != "":
		return AuditRefusals
	case r.Times > 0:
		return AuditMessages
	}
	return AuditChanges
}

// AuditCount counts similar requests, which a node reports together instead of in one record each. It is used for refused requests
// and for requests about messages.
type AuditCount struct {
	Actor
	Action  string
	On      string
	Refusal string // why the requests were refused; empty if they were allowed
	Times   uint64
	AuditedMessage

	ReplayFrom string // the start time of a replay; it is recorded from level 8 on
}

// Compare defines a sort order. It ignores Times.
func (r AuditCount) Compare(other AuditCount) int {
	a := [...]string{r.Account, r.User, r.Key, r.Address, r.Request, r.Action, r.On, r.Refusal, r.ReplayFrom}
	b := [...]string{
		other.Account, other.User, other.Key, other.Address, other.Request, other.Action, other.On, other.Refusal,
		other.ReplayFrom,
	}
	byMessage := cmp.Or(cmp.Compare(r.Subscription, other.Subscription), cmp.Compare(r.MsgID, other.MsgID))
	return cmp.Or(slices.Compare(a[:], b[:]), byMessage)
}
