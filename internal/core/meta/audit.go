package meta

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// WithActor wraps a command with the actor who requested it, for the audit log. Its result is the result of the wrapped command.
type WithActor struct {
	Actor   api.Actor
	Command Command
}

func (c *WithActor) fields(f *form) {
	names(f, &c.Actor.Account, &c.Actor.User, &c.Actor.Key, &c.Actor.Address, &c.Actor.Request)
	if f.Writes {
		f.Out = append(f.Out, Encode(c.Command)...)
		return
	}
	command, err := Decode(f.Rest())
	if _, nested := command.(*WithActor); err != nil || nested {
		f.fail("command inside WithActor")
		return
	}
	c.Command = command
}

// RecordRequests appends audit records for requests that a node has refused or allowed. It changes nothing else.
type RecordRequests struct {
	List         []api.AuditCount
	WithMessages bool // the encoding includes each api.AuditedMessage
	WithReplays  bool // it also includes each ReplayFrom; this needs WithMessages
}

func (c *RecordRequests) fields(f *form) {
	for i := range codec.List(&f.Form, &c.List, 9) {
		r := &c.List[i]
		names(f, &r.Account, &r.User, &r.Key, &r.Address, &r.Request, &r.Action, &r.On, &r.Refusal)
		unsigned(f, &r.Times)
		if c.WithMessages {
			names(f, &r.MsgID, &r.Subscription)
		}
		if c.WithReplays {
			names(f, &r.ReplayFrom)
		}
	}
}

func (c *RecordRequests) execute(s *State) Result {
	for i := range c.List {
		r := &c.List[i]
		record := api.Audited{
			Actor: r.Actor, Action: r.Action, On: r.On, Refused: r.Refusal, Times: r.Times, Owner: s.ownerOfRequested(r),
			AuditedMessage: r.AuditedMessage,
		}
		if r.ReplayFrom != "" {
			record.Changes = []api.ValueChange{{Field: "replayFrom", New: r.ReplayFrom}}
		}
		s.appendAudit(record)
	}
	return Result{}
}

// ownerOfRequested returns the account that the requests concern, for Audited.Owner. For a wrong signature, it is the account of the key.
func (s *State) ownerOfRequested(r *api.AuditCount) string {
	if s.level < featureAuditDetails {
		return ""
	}
	id := choose(s.level >= featureTrustRulesInMetadata, api.StoredKeyID(r.Key), r.Key)
	if key, known := sortedmap.Get(s.keys, id); known && r.Account == "" {
		return accountOfKey(key)
	}
	_, name, _ := strings.Cut(r.On, " ")
	if owner, _, qualified := strings.Cut(name, "/"); qualified && r.Refusal == "" { // a refusal may have any name that the client has sent
		return owner
	}
	return r.Account
}

// execute applies the wrapped command on behalf of the actor.
func (c *WithActor) execute(s *State) Result {
	s.actor = c.Actor
	defer func() { s.actor = api.Actor{} }()
	return s.Apply(c.Command, s.now)
}

// audit appends the audit record of a command that has changed the state. Both happen in the same Apply, so there is no change
// without a record and no record without a change. old is the result of auditedResource before the command.
func (s *State) audit(c Command, old *auditedResource) {
	if action, on := describeForAudit(c); action != "" {
		now := s.auditedResource(c)
		r := withChanges(api.Audited{Actor: s.actor, Action: action, On: on}, old, now)
		switch c := c.(type) {
		case *DropShare: // the command has only the name in the receiving account
			if old != nil {
				r.Action = choose(old.setting("offered").value == "true", "EndShareOffer", action)
				r.On = resourcePrefix(c.Topic) + old.owner + "/" + old.setting(choose(c.Topic, "topic", "queue")).value + " with " + c.With
			}
		case *PutShare: // the receiving account finds its records by this value, so a change of the preset has it too
			if old != nil && now != nil {
				r.Changes = append(r.Changes, api.ValueChange{Field: "with", New: c.Share.With})
			}
		}
		s.appendAudit(r)
	}
}

// appendAudit appends a record to the audit outbox, if the audit ledger exists. Each record contains the SHA-256 of the previous
// record, so the records form a hash chain.
func (s *State) appendAudit(r api.Audited) {
	if s.ledger(api.AuditLedger) == nil {
		return
	}
	r.Time = s.wallTime().Format("2006-01-02T15:04:05.000Z")
	if s.level >= featureAuditDetails {
		r.AccountName, r.UserName, r.OwnerName = s.AccountName(r.Account), s.UserName(r.User), s.AccountName(r.Owner)
	}
	if s.level >= featureAuditedSubjects {
		r.Subject = r.DeriveSubject()
	}
	s.chainAudit(s.now, &r)
}

// chainAudit gives a record the next number and the hash of its predecessor, and adds it to the outbox.
func (s *State) chainAudit(created int64, r *api.Audited) {
	r.Number, r.Previous = s.auditRecords.Next(), s.lastAuditHash
	record := encodeAuditRecord(r)
	sum := sha256.Sum256(record)
	s.lastAuditHash = hex.EncodeToString(sum[:])
	s.auditRecords.Add(created, record)
}

// describeRuleForAudit lists every field that determines whether a rule fires and which channels are notified. The text is
// replicated state, so it does not format values with units: a later release may change that formatting.
func describeRuleForAudit(r *api.AlarmRule) string {
	state, sign := string(r.Severity), ">"
	if r.Below {
		sign = "<"
	}
	if r.Disabled {
		state = "disabled"
	}
	text := fmt.Sprintf("rule %s (%s): %s %s %s for %ds, clears at %s for %ds, to %s, on %v %s/%s", r.Name, state, r.Metric, sign, api.FloatBits{Of: &r.Threshold}, r.ForSeconds,
		api.FloatBits{Of: cmp.Or(r.Clear, &r.Threshold)}, r.ClearForSeconds, cmp.Or(strings.Join(r.Channels, ","), "all"),
		r.Scopes, cmp.Or(r.Account, "*"), cmp.Or(r.Match, "*"))
	if r.Except != "" {
		text += " except " + r.Except
	}
	return text
}
