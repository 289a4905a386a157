package frontend

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// Advise adds what to do to a refusal for full disks or for an account's quota of messages. It returns any other
// refusal, and nil, unchanged. to is the target of the refused request, or zero.
func (b *Backend) Advise(to Target, refusal *api.Error) *api.Error {
	if to.caller == nil || refusal == nil {
		return refusal
	}
	switch {
	case refusal.Equal(api.ErrDiskFull) && len(refusal.Args) == 0: // it has no advice yet
		advice := []api.Phrase{api.Fixed(
			"deleting messages frees space; an operator can add space, or see what uses it with: cmq cluster status")}
		advice = b.addFailedAdvice(advice, to.caller, api.Fixed("cmq cluster status shows that they fill the disks"))
		return refusal.Variant(refusal.Reason, refusal.Then(api.JoinPhrases(advice, "; ")))
	case quota.IsBacklogQuota(refusal):
		parts := []api.Phrase{
			refusal.Phrase, api.Fixed("delete messages, or have an operator raise the quota with: cmq account limit"),
		}
		if !to.isForeign() { // otherwise the caller's own messages do not count towards this quota
			parts = b.addFailedAdvice(parts, to.caller, api.Fixed("that brings the account below its quota"))
		}
		return refusal.Variant(refusal.Reason, api.JoinPhrases(parts, "; "))
	}
	return refusal
}

// addFailedAdvice names the subscription with the most failed messages in the caller's own account, if the caller may
// see it. No consumer frees those messages. They need not have caused the refusal, so the advice gives both counts, and
// the condition under which their deletion helps.
func (b *Backend) addFailedAdvice(advice []api.Phrase, by *Caller, condition api.Phrase) []api.Phrase {
	if b.FailedBacklog == nil {
		return advice
	}
	f := b.FailedBacklog(by.Principal.Account())
	if f.Failed == 0 || !b.isAllowed(by, GetSubscriptionAttributes, f.Topic, f.Subscription) {
		return advice
	}
	name := f.Topic + " " + f.Subscription
	return append(advice, api.Phrasef("%d of your account's %d messages have failed in subscription %s of topic %s; "+
		"repair its destination and run: cmq subscription redrive %s; "+
		"only if %s, delete them with: cmq subscription delete-messages %s",
		f.Failed, f.Stored, f.Subscription, f.Topic, name, condition, name))
}
