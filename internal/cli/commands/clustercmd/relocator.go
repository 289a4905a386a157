package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
)

// relocator requests a move, split or merge, and waits for its end. All its requests are idempotent, and can be retried at any node.
type relocator struct {
	*app.Operator
	fallbackAdmins []string // admin addresses of other nodes, used when the first address fails
	reachedCluster bool     // a request has succeeded, so later failures are not caused by a wrong address
	multiAccount   bool     // the cluster has several accounts
	lastStatus     string   // the last line printed by printStatus
}

const (
	// retryInterval is the pause before a request is retried.
	retryInterval = 200 * time.Millisecond
	// progressInterval is the interval between progress messages.
	progressInterval = 5 * time.Second
)

// run runs a move, split or merge command. It always begins with a dry run at the server.
func (r *relocator) run(ctx context.Context, c adminapi.PlacementChange, dry, wait bool) error {
	c.DryRun = true
	l, err := r.change(ctx, c)
	if err != nil {
		return err
	}
	planned := l.Relocation != nil && l.Relocation.Stage == adminapi.Planned
	if planned && dry {
		return r.App.PrintResult(l, append(relocationPreview(l, &c), "dry run: nothing was changed; to do this, run the command without --dry-run")...)
	}
	if !dry {
		if l, err = r.begin(ctx, &c, l); err != nil {
			return err
		}
	}
	switch {
	case l.SpareOn != 0:
		return r.App.PrintResult(l, spareText(l, dry))
	case l.Relocation == nil:
		return r.App.PrintResult(l, "nothing to do: "+placementSummary(l))
	case dry || !wait:
		return r.App.PrintResult(l, "in progress: "+relocationSummary(l)+remainingShardsText(l), "see its progress with: cmq cluster moves"+r.flags(""))
	case !planned:
		r.printStatus("already in progress: " + relocationSummary(l))
	}
	return r.finish(ctx, c, l)
}

// begin requests the change whose dry run returned tried, and prints its effects once the cluster has accepted it.
func (r *relocator) begin(ctx context.Context, c *adminapi.PlacementChange, tried *adminapi.Layout) (*adminapi.Layout, error) {
	plan := tried.Relocation
	planned := plan != nil && plan.Stage == adminapi.Planned
	c.DryRun = false
	if planned && len(c.To) == 0 { // fix the target sets, so that a retry does not choose others
		c.To, c.Shards = setsOf(plan.To), 0
	}
	l, err := r.change(ctx, *c)
	switch {
	case err != nil:
		return nil, r.unknownOutcomeError(ctx, err)
	case !planned || l.Relocation == nil:
	case l.Relocation.Epoch == plan.Epoch && slices.Equal(setsOf(l.Relocation.To), setsOf(plan.To)):
		r.printLines(relocationPreview(tried, c)) // the same relocation, but the dry run has the message counts
	default:
		r.printLines(relocationPreview(l, c))
	}
	return l, nil
}

// finish waits for the end of the change, and prints the result and the new placement.
func (r *relocator) finish(ctx context.Context, c adminapi.PlacementChange, l *adminapi.Layout) error {
	last, err := r.awaitAll(ctx, c, l)
	if err != nil {
		return err
	}
	whole := *last
	if len(l.Remaining) > 0 {
		whole.Began = l.Relocation.Began
	}
	now, err := getWithRetry(ctx, r, adminapi.GetPlacement, placementQuery(l.Subject))
	if err != nil { // the queue or topic may have been deleted
		l.Relocation, l.Remaining = last, nil
		return r.App.PrintResult(l, "finished in "+relocationDuration(&whole))
	}
	now.Relocation = last
	return r.App.PrintResult(now, fmt.Sprintf("finished in %s: %s", relocationDuration(&whole), placementSummary(now)))
}

// awaitAll repeats the change for each shard that remains to be copied, and returns the last relocation when it has finished.
func (r *relocator) awaitAll(ctx context.Context, c adminapi.PlacementChange, l *adminapi.Layout) (last *adminapi.Relocation, err error) {
	for l.Relocation != nil {
		if last, err = r.awaitSuccess(ctx, l.Relocation); err == nil && len(l.Remaining) == 0 {
			break
		}
		left := len(l.Remaining)
		if err == nil {
			r.printStatus(fmt.Sprintf("shard %d is on %s; %d more shard(s) to copy", last.To[0].Ordinal, setNames(last.To), left))
			l, err = r.change(ctx, c)
		}
		if err != nil {
			if left > 0 {
				r.printStatus("not all shards are copied; repeat the command to copy the rest")
			}
			return nil, err
		}
	}
	return last, nil
}

// awaitSuccess waits for a relocation to end. It returns an error if the relocation was aborted.
func (r *relocator) awaitSuccess(ctx context.Context, m *adminapi.Relocation) (*adminapi.Relocation, error) {
	m, err := r.await(ctx, m)
	if err != nil || m.Stage != api.Aborted.String() {
		return m, err
	}
	text := fmt.Sprintf("the %s of %s was aborted: %s", m.Verb, subjectName(m.Subject, m.AccountName, r.multiAccount), m.Why)
	if m.Why != api.AbortedByDeletion {
		text += "; it is still on " + setNames(m.From)
	}
	return nil, errors.New(text)
}

// unknownOutcomeError adds advice to the error of a change whose response may have been lost. Other errors are returned unchanged.
func (r *relocator) unknownOutcomeError(ctx context.Context, err error) error {
	if ctx.Err() == nil && !errors.As(err, new(exit.UnreachableError)) {
		return err
	}
	return fmt.Errorf("%w\nthe move, split or merge may have begun anyway; repeat the command, or check with: cmq cluster moves%s", err, r.flags(""))
}

// await polls a relocation until it has ended, and returns its final state.
func (r *relocator) await(ctx context.Context, m *adminapi.Relocation) (*adminapi.Relocation, error) {
	query := url.Values{"id": {fmt.Sprintf("%d", m.ID)}, "epoch": {fmt.Sprint(m.Epoch)}}
	for shown := time.Now(); !m.Over(); {
		now, err := getWithRetry(ctx, r, adminapi.AwaitRelocation, query)
		switch {
		case ctx.Err() != nil:
			fmt.Fprintf(r.App.Stderr, "cmq: the %s continues in the background\n"+
				"     status:  cmq cluster moves%s\n"+
				"     cancel:  %s\n", m.Verb, r.flags(""), r.cancelCommand(m.Subject))
			return nil, exit.Silent(exit.Interrupted)
		case err != nil:
			return nil, fmt.Errorf("%w\nthe %s continues without this command; see its result with: cmq cluster moves%s", err, m.Verb, r.flags(""))
		}
		m = now
		switch {
		case m.Over():
		case len(m.Waits) > 0:
			r.printStatus(relocationProgress(m))
		case time.Since(shown) >= progressInterval:
			shown = time.Now()
			r.printStatus(fmt.Sprintf("%s, after %s", relocationProgress(m), time.Since(m.Began).Round(time.Second)))
		}
	}
	return m, nil
}

func (r *relocator) cancelCommand(s adminapi.Subject) string {
	command := "cmq cluster moves cancel " + s.Name
	if s.Topic {
		command += " --topic"
	}
	return command + r.flags(s.Account)
}

// flags returns the flags that a suggested command needs to reach the same cluster and account. It omits credentials.
func (r *relocator) flags(account string) (flags string) {
	if account != "" && account != api.FirstAccount {
		flags = " --account " + account
	}
	if r.App.CurrentCmd.Flags().Changed("admin") {
		flags += " --admin " + output.ShellQuoteIfNeeded(r.Admin)
	}
	if ca := r.App.Target.CA; ca != "" {
		flags += " --server-ca " + output.ShellQuoteIfNeeded(ca)
	}
	return flags
}

// printStatus prints a status line on standard error, unless it equals the previous line.
func (r *relocator) printStatus(line string) {
	if line != r.lastStatus {
		r.lastStatus = line
		fmt.Fprintln(r.App.Stderr, "cmq: "+line)
	}
}

// printLines prints lines on standard output, except with -o json.
func (r *relocator) printLines(lines []string) {
	if r.App.Output != "json" {
		_ = r.App.PrintResult(nil, lines...) // if the output is broken, printing the final result reports the error
	}
}

func (r *relocator) change(ctx context.Context, c adminapi.PlacementChange) (*adminapi.Layout, error) {
	l := new(adminapi.Layout)
	err := r.withRetry(ctx, func(o *app.Operator) (err error) {
		*l, err = app.Post(ctx, o, adminapi.ChangePlacement, &c)
		return err
	})
	if err != nil {
		return nil, err
	}
	r.fallbackAdmins, r.multiAccount, l.Admins = l.Admins, l.SeveralAccounts, nil
	return l, nil
}

// getWithRetry calls an endpoint that reads, and retries as withRetry does.
func getWithRetry[Response any](ctx context.Context, r *relocator, endpoint adminapi.Get[Response], query url.Values) (*Response, error) {
	response := new(Response)
	err := r.withRetry(ctx, func(o *app.Operator) (err error) {
		*response, err = app.Get(ctx, o, endpoint, query)
		return err
	})
	return response, err
}

// withRetry sends a request. It retries for up to app.OutageTimeout while the change must wait (adminapi.CodeBusy), or while a cluster that
// has responded before is unavailable.
func (r *relocator) withRetry(ctx context.Context, request func(*app.Operator) error) error {
	for end := time.Now().Add(cmp.Or(r.App.WaitTimeout, app.OutageTimeout)); ; {
		err := request(r.Operator)
		code := adminapi.CodeOf(err)
		failed := r.reachedCluster && err != nil && (code == "" || code == adminapi.CodeUnavailable)
		r.reachedCluster = r.reachedCluster || err == nil
		if failed && r.tryFallbacks(request) {
			return nil
		}
		switch {
		case err != nil && ctx.Err() != nil:
			return ctx.Err()
		case !failed && code != adminapi.CodeBusy:
			return err
		case time.Now().After(end) && failed:
			return exit.UnreachableError{Err: err}
		case time.Now().After(end):
			return err
		case failed:
			r.printStatus("waiting: the cluster does not answer; retrying")
		case time.Until(end) < cmp.Or(r.App.WaitTimeout, app.OutageTimeout)-time.Second: // most waits end within a second, and are not worth a message
			r.printStatus("waiting: " + err.Error())
		}
		interrupt.Sleep(ctx, retryInterval)
	}
}

// tryFallbacks sends the request to the other nodes, and reports whether it succeeded at one of them. Their errors are ignored,
// because this machine may have no permissions there.
func (r *relocator) tryFallbacks(request func(*app.Operator) error) bool {
	for _, admin := range r.fallbackAdmins {
		if request(r.At(admin)) == nil {
			return true
		}
	}
	return false
}
