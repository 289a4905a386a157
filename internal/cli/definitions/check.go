package definitions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// checkAtServer runs the steps as dry runs, and sets the blocker of each step that the server would refuse: because of an invalid
// value, a setting that its release lacks, an address that the server does not deliver to, a missing permission, or a
// limit of the account. It changes nothing in the cluster.
func (p *Plan) checkAtServer(ctx context.Context, current *Set) error {
	steps := slices.DeleteFunc(p.steps(), func(s *planStep) bool { return s.blocker != "" })
	if len(steps) == 0 {
		return nil
	}
	dry, err := p.config.NewDryRunClient()
	if err != nil {
		return err
	}
	defer dry.Close()
	var limits countLimits
	err = dry.Call(ctx, "Limits", nil, &limits)
	if client.Unsupported(err) {
		fmt.Fprintln(p.config.Stderr, "cmq: this server cannot check changes in advance, so it may still refuse some of them")
		return nil
	}
	if err != nil {
		return err
	}
	for some := range slices.Chunk(steps, maxConcurrentRequests) {
		for i, err := range runSteps(ctx, dry, some) {
			switch {
			case err == nil:
				some[i].accepted = true
			case advice.IsServiceError(err, api.ErrNoAction): // the SDK's error for a setting that the server ignored
				some[i].blocker = p.refusalText(some[i], err) + "\nupgrade the cluster, or remove the setting"
			case client.Unsupported(err) && !advice.HasReason(err, api.ErrUpgradePending):
				// During an upgrade, another node may lack the action.
			case errors.As(err, new(*client.Error)) && !client.Temporary(err):
				some[i].blocker = p.refusalText(some[i], err)
			default:
				return err
			}
		}
	}
	limits.check(p, current)
	return nil
}

// checkRanges reports the values that are out of range for this release, unless the server has accepted their step.
func (p *Plan) checkRanges() error {
	var problems []string
	for _, s := range p.steps() {
		if s.accepted || len(s.def.outOfRange) == 0 {
			continue
		}
		problems = append(problems, s.def.outOfRange...)
		if s.blocker != "" { // a later release may have another reason; the rest of the text repeats the range
			reason, _, _ := strings.Cut(s.blocker, "\n")
			problems = append(problems, "  "+s.subject()+": "+reason)
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return exit.Usagef("nothing was done, because of these problems:\n%s", strings.Join(problems, "\n"))
}

// countLimits is the response of the action CheckLimits.
type countLimits struct{ MaxQueues, MaxTopics, MaxSubscriptions int }

// check sets the blocker of the steps that would create more objects than the limits allow.
func (l *countLimits) check(p *Plan, current *Set) {
	type group struct{ kind, topic string }
	counts := map[group]int{{kind: "queue"}: len(current.queues), {kind: "topic"}: len(current.topics) - current.countShared()}
	for name, t := range current.topics {
		counts[group{"subscription", name}] = len(t.subscriptions)
	}
	for _, s := range p.steps() {
		if s.verb != "create" {
			continue
		}
		limit, owner, raise := l.MaxSubscriptions, "a topic", "limits.subscriptions_per_topic"
		switch s.kind {
		case "queue":
			limit, owner, raise = l.MaxQueues, "the account", "cmq account limit --max-queues"
		case "topic":
			limit, owner, raise = l.MaxTopics, "the account", "cmq account limit --max-topics"
		}
		in := group{s.kind, api.FoldName(s.topic)}
		counts[in]++
		if counts[in] <= limit || s.blocker != "" {
			continue
		}
		s.blocker = fmt.Sprintf("%s may have %d %ss, and creating this one would bring the total to %d; delete some first, or ask an operator to raise the limit with %s",
			owner, limit, s.kind, counts[in], raise)
		if p.config.Prune {
			s.blocker += "\n--prune deletes only after everything is created, so its deletions do not free room for the new entries"
		}
	}
}
