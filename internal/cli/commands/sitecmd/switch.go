package sitecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

const (
	// switchCheckTimeout is how long cmq site switch waits for a failed check that is transient. cmq site return waits without limit
	// by default.
	switchCheckTimeout = 3 * time.Second
	// switchPollInterval is the interval at which a running switch is polled.
	switchPollInterval = 100 * time.Millisecond
)

// switcher runs the commands for switchover, forced failover, failback, standalone operation and the witness.
type switcher struct {
	*app.Operator
	dryRun, yes bool
	lastStatus  string // the last line printed by printStatus
}

func switchFlags(a *app.App, cmd *cobra.Command) *switcher {
	s := &switcher{Operator: a.OperatorFlags(cmd)}
	cmd.Flags().BoolVar(&s.dryRun, "dry-run", false, "only run the checks, and show what would happen")
	cmd.Flags().BoolVar(&s.yes, "yes", false, "do not ask for confirmation")
	return s
}

func oldSiteStoppedFlag(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "old-site-is-stopped", false, "confirm that every node of the other site is stopped; if that is wrong, "+
		"both sites may serve the same queues")
}

func ignoreSettingsFlag(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "ignore-settings", false, "switch over even if the settings of the new site may lose messages or lower security")
}

// subjectFlags adds the flags that select queues and topics, and returns the function that reads them.
func subjectFlags(cmd *cobra.Command) func() []adminapi.Subject {
	queues := cmd.Flags().StringArray("queue", nil, "switch only this `QUEUE`; may be repeated")
	topics := cmd.Flags().StringArray("topic", nil, "switch only this `TOPIC`, with its subscriptions; may be repeated")
	account := cmd.Flags().String("account", "", "`ACCOUNT` that owns the queues and topics, by name or number (default: the first account)")
	return func() (only []adminapi.Subject) {
		for _, name := range *queues {
			only = append(only, adminapi.Subject{Account: *account, Name: name})
		}
		for _, name := range *topics {
			only = append(only, adminapi.Subject{Account: *account, Name: name, Topic: true})
		}
		return only
	}
}

func siteSwitchCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "switch --to SITE", Short: "make a site the active site: a planned switchover, or with --force a failover", Args: cmdline.ExactArgs(),
		Long: "Makes a site active for all queues and topics, or only for those given with --queue and --topic.\n\n" +
			"A planned switchover needs both sites, and you can start it at either site. It runs a list of checks first, and neither loses nor\n" +
			"duplicates messages.\n\n" +
			"Use --force for a failover when the old site is lost. Run it at the site that becomes active. Messages that had not been\n" +
			"replicated are missing there; cmq site reconcile lists them. Without a witness, a failover needs --old-site-is-stopped, except for\n" +
			"queues with the policy \"sync, wait\".\n\n" +
			"The switchover or failover continues if you interrupt the command. See docs/operate/switching.md.\n" +
			"If a site is lost, follow docs/runbooks/site-lost.md.",
		Example: "  cmq site switch --to south --dry-run\n  cmq site switch --to south --queue pay\n  cmq site switch --to south --force",
	}
	s, only := switchFlags(a, cmd), subjectFlags(cmd)
	var c adminapi.SwitchChange
	cmd.Flags().StringVar(&c.To, "to", "", "the `SITE` that becomes active, by name or number")
	cmd.Flags().BoolVar(&c.Force, "force", false, "fail over without the old site; messages that it has not replicated will be missing at the new site")
	oldSiteStoppedFlag(cmd, &c.OperatorConfirmed)
	ignoreSettingsFlag(cmd, &c.IgnoreSettings)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c.Only = only()
		switch {
		case c.To == "":
			return exit.Usagef("name the site that becomes active with --to; cmq site status shows the names")
		case c.OperatorConfirmed && !c.Force:
			return exit.Usagef("--old-site-is-stopped can only be used with --force")
		}
		return s.run(cmd.Context(), c, cmp.Or(a.WaitTimeout, switchCheckTimeout))
	}
	return cmd
}

func siteReturnCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "return", Short: "fail back to the previously active site, as soon as it has caught up", Args: cmdline.ExactArgs(),
		Long: "Fails back to the site that was active before the last switchover or failover. The command waits until that site is reachable, has\n" +
			"completed the reconciliation report, and has caught up. Then it does a planned switchover. Only data that the site is missing is\n" +
			"copied.",
	}
	s, only := switchFlags(a, cmd), subjectFlags(cmd)
	var c adminapi.SwitchChange
	ignoreSettingsFlag(cmd, &c.IgnoreSettings)
	var timeout time.Duration
	flagvalue.LocalDurationVar(cmd.Flags(), &timeout, "timeout", 0,
		"give up if the previously active site is not ready for the failback after this time (default: never)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c.Only = only()
		return s.run(cmd.Context(), c, cmp.Or(timeout, 1<<63-1))
	}
	return cmd
}

// siteStandaloneCommand builds the command that lets this site serve without the other site.
func siteStandaloneCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "standalone", Short: "continue without the other site while it is down, so that synchronous queues stop waiting for it", Args: cmdline.ExactArgs(),
		Long: "Declares that the other site is down. Synchronous queues that are active at this site then acknowledge requests without waiting\n" +
			"for their mirrors (degraded), and nodes that have restarted since the last contact with the other site serve requests again. This\n" +
			"ends automatically when the other site is back. The command needs a witness, or --old-site-is-stopped.\n\n" +
			"This is not a failover: queues that are active at the other site stay there, and the command is refused if this site would\n" +
			"serve no queue. For a failover, see: cmq site switch --force.",
	}
	s := switchFlags(a, cmd)
	var c adminapi.Standalone
	oldSiteStoppedFlag(cmd, &c.OperatorConfirmed)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		p, err := app.Post(ctx, s.Operator, adminapi.DeclareStandalone, &adminapi.Standalone{OperatorConfirmed: c.OperatorConfirmed, DryRun: true})
		if err != nil {
			return err
		}
		proceed, err := s.preview(ctx, &p, standalonePreview(&p, c.OperatorConfirmed), true)
		if !proceed {
			return err
		}
		p, err = app.Post(ctx, s.Operator, adminapi.DeclareStandalone, &c)
		if err != nil {
			return err
		}
		if !p.Started {
			return obstacleError(&p)
		}
		return a.PrintResult(p, p.To+" now continues without "+p.From)
	}
	return cmd
}

// run previews a switch with a dry run, requests it, and waits for its end.
func (s *switcher) run(ctx context.Context, c adminapi.SwitchChange, timeout time.Duration) error {
	ctx, stop := interrupt.Context(ctx)
	defer stop()
	if s.dryRun {
		timeout = 0
	}
	c.DryRun = true
	p, err := s.whenReady(ctx, c, timeout)
	if err != nil {
		return err
	}
	if p.AlreadyActive && p.FirstBlocker() == nil {
		return s.App.PrintResult(p, fmt.Sprintf("%s is active for %s already; nothing was changed", p.To, switchSubjects(p)))
	}
	if proceed, err := s.preview(ctx, p, switchPreview(p), c.Force); !proceed {
		return err
	}
	c.DryRun = false
	if p, err = s.whenReady(ctx, c, timeout); err != nil {
		return fmt.Errorf("%w\ncheck whether the switchover or failover has begun with: cmq site status", err)
	}
	if !p.Started {
		return obstacleError(p)
	}
	if err := s.await(ctx, p); err != nil {
		return err
	}
	return s.App.PrintResult(p, switchResultLines(p)...)
}

// whenReady repeats a request for up to timeout, as long as all failed checks are transient.
func (s *switcher) whenReady(ctx context.Context, c adminapi.SwitchChange, timeout time.Duration) (*adminapi.SwitchPlan, error) {
	for began := time.Now(); ; {
		p, err := app.Post(ctx, s.Operator, adminapi.StartSwitch, &c)
		if err != nil {
			return nil, err
		}
		if p.FirstBlocker() == nil || !onlyTransientObstacles(&p) || time.Since(began) >= timeout {
			return &p, nil
		}
		if time.Since(began) > time.Second {
			blocker := p.FirstBlocker()
			s.printStatus(fmt.Sprintf("waiting for the check %q: %s%s", checkLabel(blocker.Name), blocker.Problem, remainingLagText(p.Lag)))
		}
		if err := interrupt.Sleep(ctx, min(time.Second, switchPollInterval+time.Since(began)/10)); err != nil {
			return nil, fmt.Errorf("nothing was done: %w", err)
		}
	}
}

// onlyTransientObstacles reports whether every failed check can pass without the operator's action.
func onlyTransientObstacles(p *adminapi.SwitchPlan) bool {
	for _, c := range p.Checks {
		if c.Problem != "" && !c.Warning && !c.Transient {
			return false
		}
	}
	return true
}

// preview shows a plan, and reports whether to proceed. If asks is set and --yes is not, the operator must confirm. The plan is then
// shown on standard error even with -o json.
func (s *switcher) preview(ctx context.Context, p *adminapi.SwitchPlan, lines []string, asks bool) (proceed bool, err error) {
	lines = append(checkList(p), lines...)
	switch {
	case p.FirstBlocker() != nil:
		return false, errors.Join(s.App.PrintResult(p, lines...), obstacleError(p))
	case s.dryRun:
		return false, s.App.PrintResult(p, append(lines, "dry run: nothing was changed; to do this, run the command without --dry-run")...)
	}
	asks = asks && !s.yes
	if asks || s.App.Output != "json" {
		for _, line := range lines {
			fmt.Fprintln(s.App.Stderr, line)
		}
	}
	if asks {
		err = s.App.ConfirmWord(ctx, "Type "+p.To+" to continue: ", p.To)
	}
	return err == nil, err
}

func obstacleError(p *adminapi.SwitchPlan) error {
	return fmt.Errorf("nothing was done, because the check %q failed: %s", checkLabel(p.FirstBlocker().Name), p.FirstBlocker().Problem)
}

// await polls until the switch has ended, and stores its final state in p. It returns an error if the switch was aborted.
func (s *switcher) await(ctx context.Context, p *adminapi.SwitchPlan) error {
	const goesOn = "the switchover or failover continues without this command; see its result with: cmq site status"
	query := url.Values{"order": {fmt.Sprintf("%d", p.Switch.SwitchID)}}
	for began, answered := time.Now(), time.Now(); p.Switch.InProgress(); {
		if interrupt.Sleep(ctx, switchPollInterval) != nil {
			s.printStatus(goesOn)
			return exit.Silent(exit.Interrupted)
		}
		now, err := app.Get(ctx, s.Operator, adminapi.GetSwitch, query)
		switch {
		case err == nil && (now == nil || now.SwitchID != p.Switch.SwitchID):
			return errors.New("another switchover or failover has been started since; see: cmq site status")
		case err == nil:
			p.Switch, answered = *now, time.Now()
		case adminapi.CodeOf(err) == adminapi.CodeForbidden || time.Since(answered) > cmp.Or(s.App.WaitTimeout, app.OutageTimeout):
			return fmt.Errorf("%w\n%s", err, goesOn)
		}
		if p.Switch.InProgress() && time.Since(began) > time.Second {
			s.printStatus(switchProgress(p))
		}
	}
	if p.Switch.AbortReason != "" {
		return fmt.Errorf("the switch to %s was aborted: %s\nsee where each queue and topic is active with: cmq site status --queues", p.To, p.Switch.AbortReason)
	}
	return nil
}

// printStatus prints a status line on standard error, unless it equals the previous line.
func (s *switcher) printStatus(line string) {
	if line != s.lastStatus {
		s.lastStatus = line
		fmt.Fprintln(s.App.Stderr, "cmq: "+line)
	}
}
