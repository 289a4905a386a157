package sitecmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// reconciler is one run of cmq site reconcile, which shows and settles the reconciliation report after a forced failover.
//
// JSON and the admin API call the report's entries "lines". "There" is the old site, "here" is the promoted site,
// and --restore restores messages.
type reconciler struct {
	*app.Operator
	cmd   *cobra.Command
	query api.Reconcile
	sites []reportSite // the sites that respond, the local site first

	missingIDs api.MissingIDs // of the pages that eachPage has visited

	kinds, ids             []string
	restore, drop, dismiss bool
	all                    bool
	export, match          string
	idColumn               string
}

// reportSite is one of the two sites. remote is set for the site that is reached through the link.
type reportSite struct {
	adminapi.ReconcileSite
	remote bool
}

func siteReconcile(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "reconcile", Short: "list and resolve the messages whose state may differ between the sites after a forced failover", Args: cmdline.ExactArgs(),
		Long: "Shows the reconciliation report. When the old site is back after a forced failover, the report gets an entry for each message with\n" +
			"changes that had not been replicated to the new site. \"There\" always means the old site, and \"here\" the new site, at whichever\n" +
			"site you run the command. The kind of an entry says what happened at the old site:\n\n" +
			"    only-there       missing    the message was stored and is still there; the new site never received it\n" +
			"    done-there       completed  the message was stored, and then deleted, expired or moved\n" +
			"    deleted-there    deleted    the message was deleted; the new site may deliver it again, or already has\n" +
			"    delivered-there  delivered  a consumer received the message, and did not delete it\n" +
			"    decided-there    decided    a transaction was committed or rolled back; at the new site it was still prepared at the failover\n" +
			"    gone-there       removed    the message expired, was cleared, was moved or about to be moved, or is gone for an unknown reason\n" +
			"    prepared-there   prepared   a transaction was prepared, and neither committed nor rolled back\n\n" +
			"The output has the first name of a kind, and --kind accepts both.\n" +
			"Settle entries with --restore, --drop or --dismiss. Until the old site is back, the command shows for each queue the time and the\n" +
			"message ids from which nothing was replicated, and --match checks a file of message ids against that.",
		Example: "  cmq site reconcile --summary\n  cmq site reconcile -o csv > uncertain.csv\n  cmq site reconcile --restore --queue pay --dry-run\n" +
			"  cmq site reconcile --drop --kind deleted-there\n  cmq site reconcile --match orders.csv --queue pay",
		Annotations: map[string]string{app.WritesCSV: "yes"},
	}
	r := &reconciler{Operator: a.OperatorFlags(cmd), cmd: cmd}
	f := cmd.Flags()
	f.BoolVar(&r.query.Summary, "summary", false, "show only how many entries of each kind the reconciliation report has")
	f.StringSliceVar(&r.kinds, "kind", nil, "only entries of this `KIND`")
	f.StringSliceVar(&r.query.Resources, "queue", nil, "only report entries of the queue, topic or TOPIC/SUBSCRIPTION with this `NAME`")
	f.StringVar(&r.query.Account, "account", "", "only report entries of this account, by name or number")
	f.StringSliceVar(&r.ids, "id", nil, "only report entries of the message with this `ID`")
	f.BoolVar(&r.restore, "restore", false, "restore missing messages, or repeat the old site's commit or rollback; without --kind and --id, applies to entries of the kind only-there")
	f.BoolVar(&r.query.OutOfOrder, "out-of-order", false, "with --restore: also restore messages of FIFO queues whose groups are then out of order")
	f.BoolVar(&r.drop, "drop", false, "delete the messages at the new site, unless they are in flight; without --kind and --id, applies to entries of the kind deleted-there")
	f.BoolVar(&r.dismiss, "dismiss", false, "permanently remove the entries from the report, with their saved message bodies")
	f.BoolVar(&r.all, "all", false, "with --dismiss: all entries")
	f.StringVar(&r.export, "export", "", "write the report entries that are not settled yet to a new `FILE` as JSON, with their messages; - is standard output")
	f.StringVar(&r.match, "match", "", "check which message ids in `FILE` (a list or a table) never reached the new site; - is standard input")
	f.StringVar(&r.idColumn, "id-column", "", "with --match: the `NAME` of the column with the ids")
	f.BoolVar(&r.query.DryRun, "dry-run", false, "show what would be done, and change nothing")
	cmd.RunE = func(*cobra.Command, []string) error {
		if err := r.readFlags(); err != nil {
			return err
		}
		closeConnections := r.KeepConnections()
		defer closeConnections()
		return r.run()
	}
	return cmd
}

// kindAliases has a plain name for each kind of report entry.
var kindAliases = map[string]api.DiscrepancyKind{
	"missing": api.OnlyAtOldSite, "completed": api.DoneAtOldSite, "deleted": api.DeletedAtOldSite, "delivered": api.DeliveredAtOldSite,
	"decided": api.DecidedAtOldSite, "removed": api.GoneAtOldSite, "prepared": api.PreparedAtOldSite,
}

func (r *reconciler) readFlags() error {
	actions := slices.DeleteFunc([]string{"summary", "restore", "drop", "dismiss", "export", "match"}, func(name string) bool {
		return !r.cmd.Flags().Changed(name)
	})
	if len(actions) > 1 {
		return exit.Usagef("--%s and --%s cannot be combined; run the command once for each", actions[0], actions[1])
	}
	for _, name := range r.kinds {
		kind := cmp.Or(kindAliases[name], api.DiscrepancyKind(name))
		if !kind.Valid() {
			return exit.Usagef("there is no kind %q of report entry; --kind takes %s", name,
				strings.Join(output.Map(api.DiscrepancyKinds(), func(d api.DiscrepancyKind) string { return string(d) }), ", "))
		}
		r.query.Kinds = append(r.query.Kinds, kind)
	}
	for _, text := range r.ids {
		id, ok := api.ParseMsgID(strings.TrimSpace(text))
		if !ok || id == 0 {
			return exit.Usagef("--id %q is not a message id; give the number from the column MSG ID, or the UUID that an SQS or SNS client got", text)
		}
		r.query.IDs = append(r.query.IDs, id)
	}
	for _, name := range []string{"kind", "queue", "account", "id"} {
		if flag := r.cmd.Flags().Lookup(name); flag.Changed && strings.Trim(flag.Value.String(), "[]") == "" {
			return exit.Usagef("--%s is empty; leave it out to select all entries of the reconciliation report", name)
		}
	}
	return r.readSettlement()
}

func (r *reconciler) readSettlement() error {
	usual, named := api.DiscrepancyKind(""), len(r.query.Kinds)+len(r.query.IDs) > 0
	switch {
	case r.all && !r.dismiss:
		return exit.Usagef("--all can only be used with --dismiss")
	case r.query.OutOfOrder && !r.restore:
		return exit.Usagef("--out-of-order can only be used with --restore")
	case r.idColumn != "" && r.match == "":
		return exit.Usagef("--id-column can only be used with --match")
	case r.match != "" && named:
		return exit.Usagef("--match reads its ids from the file, and cannot be combined with --id or --kind")
	case r.restore:
		r.query.Settle, usual = api.Restored, api.OnlyAtOldSite
	case r.drop:
		r.query.Settle, usual = api.Dropped, api.DeletedAtOldSite
	case r.dismiss && !named && len(r.query.Resources) == 0 && r.query.Account == "" && !r.all:
		return exit.Usagef("--dismiss cannot be undone; select the entries with --kind, --queue or --id, or give --all")
	case r.dismiss:
		r.query.Settle = api.Dismissed
	}
	if usual != "" && !named {
		r.query.Kinds = []api.DiscrepancyKind{usual}
	}
	return nil
}

func (r *reconciler) run() error {
	defer r.warnOfMissingIDs()
	if r.match != "" {
		return r.matchFile()
	}
	switch err := r.findSites(); {
	case err != nil:
		return err
	case r.query.Settle != "":
		return r.settle()
	case r.export != "":
		return r.exportEntries()
	}
	return r.list()
}

func (r *reconciler) post(ask *adminapi.Reconcile) (adminapi.Reconciled, error) {
	answer, err := app.Change(r.cmd, r.Operator, adminapi.ReconcileSites, ask)
	if errors.Is(err, app.ErrChangeInterrupted) {
		err = errors.New("interrupted; you can safely repeat the command, because it settles no entry twice")
	}
	return answer, err
}

// findSites fetches the descriptions of both sites. If the other site is unreachable, only the local site's part of the report is
// used. That is an error if the local site has never been promoted by a forced failover.
func (r *reconciler) findSites() error {
	here, err := r.post(&adminapi.Reconcile{Account: r.query.Account, Names: output.Map(r.query.Resources, unitName)})
	if err != nil || here.Site == nil {
		return cmp.Or(err, r.NotAdminError())
	}
	for _, name := range here.Site.Missing {
		if r.match != "" {
			return fmt.Errorf("there is no queue or topic %q", name)
		}
		fmt.Fprintf(r.App.Stderr, "cmq: there is no queue or topic %q now; it may have been deleted, or the name may be misspelled\n", name)
	}
	for _, text := range r.ids {
		if err := here.Site.IDSalts.CheckOrigin(strings.TrimSpace(text)); err != nil {
			return exit.Usagef("--id %s is the id of a message of another cluster; nothing was done", text)
		}
	}
	r.sites = []reportSite{{*here.Site, false}}
	if here.Site.Other == "" {
		return nil
	}
	there, err := r.post(&adminapi.Reconcile{OtherSite: true})
	switch {
	case err == nil && there.Site != nil:
		r.sites = append(r.sites, reportSite{*there.Site, true})
	case !here.Site.Forced:
		return fmt.Errorf("this site has never done a forced failover, so it has no reconciliation report; %s may have one, "+
			"but does not answer: %w", here.Site.Other, err)
	default:
		fmt.Fprintf(r.App.Stderr, "cmq: %s does not answer; showing only the information that this site has\n", here.Site.Other)
	}
	return nil
}

// eachPage visits the pages of unsettled entries from all sites that have a report. If settled is set, it then visits the settled
// entries.
func (r *reconciler) eachPage(ask api.Reconcile, settled bool, visit func(*api.ReportPage) error) error {
	for _, ask.Settled = range slices.Compact([]bool{false, settled}) {
		for _, s := range r.sites {
			for next := new(api.Position); next != nil && s.Forced; {
				ask.From = *next
				answer, err := r.post(&adminapi.Reconcile{OtherSite: s.remote, Entries: &ask, Account: ask.Account})
				if err != nil {
					return err
				}
				r.missingIDs = r.missingIDs.Plus(answer.Page.MissingIDs)
				if err := visit(&answer.Page); err != nil {
					return err
				}
				next = answer.Page.Next
			}
		}
	}
	return nil
}

// settlement is the result of --restore, --drop or --dismiss.
type settlement struct {
	Settled  api.Settlement    `json:"settled"`
	Messages uint64            `json:"messages"`
	Skipped  map[string]uint64 `json:"skipped"`
	DryRun   bool              `json:"dry_run"`

	Unverified uint64 `json:"unverified,omitempty"` // see api.ReportPage

	MissingIDs api.MissingIDs `json:"missing_ids,omitzero"`
}

func (r *reconciler) settle() error {
	s := settlement{Settled: r.query.Settle, Skipped: map[string]uint64{}, DryRun: r.query.DryRun}
	err := r.eachPage(r.query, false, func(page *api.ReportPage) error {
		s.Messages += page.Done
		s.Unverified += page.Unverified
		for why, n := range page.Skipped {
			s.Skipped[why] += n
		}
		return nil
	})
	if s.Settled == api.Restored && isDiskFull(err) {
		return r.restoreStoppedError()
	}
	if err != nil {
		return fmt.Errorf("%w\nat least %d messages were %s; you can safely repeat the command, because it settles no entry twice", err, s.Messages, s.Settled)
	}
	if s.Messages == 0 && len(s.Skipped) == 0 && len(r.query.IDs) > 0 {
		fmt.Fprintf(r.App.Stderr, "cmq: no unsettled entry %s\n", r.idFilterText())
	}
	if s.Unverified > 0 {
		fmt.Fprintf(r.App.Stderr, "cmq: for %d messages, the order of groups and the deduplication ids were checked only against what the new site "+
			"still has; its consumers may already have deleted a newer message of the same group, or a repetition\n", s.Unverified)
	}
	s.MissingIDs = r.missingIDs
	if s.Settled == api.Restored {
		_ = r.warnOfGaps() // the messages are restored, even if this query fails
	}
	return r.showSettlement(&s)
}

func isDiskFull(err error) bool {
	refusal, ok := errors.AsType[*adminapi.Error](err)
	return ok && refusal.Details != nil && refusal.Details.Reason == api.ErrDiskFull.Reason
}

// restoreStoppedError counts the selected entries that a restore has left for lack of disk space.
func (r *reconciler) restoreStoppedError() error {
	const advice = "run the consumers at the new site or add disk space, and then repeat the command; " +
		"consumed messages leave the disks after a minute or two"
	ask := r.query
	ask.Settle = ""
	ask.Summary = true
	r.missingIDs = api.MissingIDs{} // the pages are visited again
	var left uint64
	err := r.eachPage(ask, false, func(page *api.ReportPage) error {
		for _, counts := range page.Kinds {
			left += counts.Open
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("the restore has stopped to leave disk space for sends\n%s", advice)
	}
	return fmt.Errorf("the restore has stopped to leave disk space for sends; entries left: %d\n%s", left, advice)
}
