package sitecmd

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/settings"
)

func siteStatusCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "show both sites, the link between them, and the replication lag", Args: cmdline.ExactArgs(),
		Long: "Shows for each site how many queues and topics are active there, and their replication lag: the messages that the other site does\n" +
			"not have yet, their size, and the age of the oldest missing change. A * marks the site that you asked. The last lines say what is\n" +
			"wrong and what to do. The command returns within seconds, even if the other site or a replica set does not answer.\n\n" +
			"Exit codes: 0 healthy, or the cluster is not linked; 1 a site refuses requests, or messages have less protection than their\n" +
			"policies promise; 4 the node cannot be reached. Unsettled entries of the reconciliation report do not change the exit code.",
	}
	o := a.OperatorFlags(cmd)
	queues := cmd.Flags().Bool("queues", false, "add a row for each queue and topic")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		all, err := app.Fetch(cmd, o, adminapi.GetSiteStatus, url.Values{"queues": {strconv.FormatBool(*queues)}})
		switch {
		case err != nil:
			return err
		case len(all.Sites) == 0:
			return o.NotAdminError()
		case a.Output == "json":
			err = a.Show(all, nil, nil)
		case !all.Linked:
			return a.PrintResult(all, fmt.Sprintf("this is %s (site number %d), and it is not linked with another site; see: cmq site link --help", all.Sites[0].Name,
				all.Sites[0].Number))
		default:
			err = printSites(a, &all)
		}
		if err == nil && all.Degraded() {
			return exit.Silent(exit.Failure)
		}
		return err
	}
	return cmd
}

func printSites(a *app.App, all *adminapi.SitesStatus) error {
	rows := output.Map(all.Sites, siteRow)
	rows[0][0] += "*"
	if err := output.Table(a.Stdout, []string{"SITE", "ACTIVE QUEUES", "LINK", "LAG (ASYNC)", "LAG (SYNC)"}, rows); err != nil {
		return err
	}
	if len(all.Queues) > 0 {
		fmt.Fprintln(a.Stdout)
		if err := output.Table(a.Stdout, []string{"ACCOUNT", "NAME", "ACTIVE AT", "POLICY", "LAG", "STATE"}, output.Map(all.Queues, queueAtSitesRow)); err != nil {
			return err
		}
	}
	lines := append([]string{""}, siteSummaryLines(all)...)
	for _, t := range all.Troubles {
		lines = append(lines, "", fmt.Sprintf("! %s: %s", t.Site, t.What), "  "+t.Means, "  "+t.Do)
	}
	return a.PrintResult(all, lines...)
}

func siteRow(s adminapi.SiteStatus) []string {
	if !s.Answers {
		return []string{s.Name, "?", "no answer: " + s.Why, "?", "?"}
	}
	active := strconv.Itoa(s.Active)
	if len(s.SilentSets) > 0 {
		active += " or more"
	}
	return []string{s.Name, active, linkCell(&s.Link), lagCell(s.AsyncBehind), lagCell(s.SyncBehind)}
}

func linkCell(l *adminapi.LinkHealth) string {
	text := fmt.Sprintf("up, %s round trip, %d connections", api.UnitSeconds.Format(l.RoundTripSeconds), l.Connections)
	if l.NeverUp {
		text = "not up yet, trying to connect for " + api.UnitSeconds.Format(l.SilentSeconds)
	} else if !l.Up {
		text = "down for " + api.UnitSeconds.Format(l.SilentSeconds)
	}
	if l.Paused {
		text += ", paused"
	}
	return text
}

func lagCell(l api.Lag) string {
	if l == (api.Lag{}) {
		return "0"
	}
	return fmt.Sprintf("%d msg, %s, %s", l.Messages, adminapi.Size(l.Bytes), api.UnitSeconds.Format(float64(l.Millis)/1000))
}

func queueAtSitesRow(q adminapi.QueueAtSites) []string {
	behind := lagCell(q.Behind)
	if q.Presumed {
		behind = "?"
	}
	return []string{cmp.Or(q.AccountName, q.Account), output.Subject(q.Subject), cmp.Or(strings.Join(q.ActiveAt, ", "), "-"),
		settings.SitePolicy{Policy: q.Policy, Down: q.Down}.String(), behind, cmp.Or(strings.Join(output.Map(q.States(), stateLabel), ", "), "ok")}
}

// stateLabel explains the API's name of a replication state, and keeps that name because JSON, metrics and alarms use it.
func stateLabel(state string) string {
	switch state {
	case "alone":
		return "degraded (alone)"
	case "ceded":
		return "demoted (ceded)"
	case "ownerless":
		return "in switchover (ownerless)"
	case "seeding":
		return "mirror incomplete (seeding)"
	}
	return state
}

// siteSummaryLines describes which site owns the metadata, the witness, the last switch, and metadata changes that a failover has
// undone.
func siteSummaryLines(all *adminapi.SitesStatus) (lines []string) {
	var reach []string
	names := map[api.SiteID]string{}
	for _, s := range all.Sites {
		names[s.Number] = s.Name
		if s.OwnsMetadata {
			lines = append(lines, "the metadata (accounts, keys, queue and topic settings) is owned by "+s.Name)
		}
		if s.Link.Witness != "" && s.Link.WitnessDown == "" {
			reach = append(reach, s.Name)
		}
	}
	if witness := all.Sites[0].Link.Witness; witness == "" {
		lines = append(lines, "there is no witness")
	} else {
		lines = append(lines, fmt.Sprintf("the witness at %s is reachable from %s", witness, cmp.Or(strings.Join(reach, " and "), "no site that answered")))
	}
	if s := all.Switch; s != nil {
		line := lastSwitchText(s, names[s.To])
		if !all.Sites[1].Answers {
			line += "; the other site does not answer, and may have started a later one"
		}
		lines = append(lines, line)
	}
	for _, s := range all.Sites {
		if s.Undone > 0 {
			lines = append(lines, fmt.Sprintf("a forced failover has undone changes of keys, accounts or settings that were made at %s (%d in all); to list them, "+
				"run there: cmq site reconcile --summary", s.Name, s.Undone))
		}
	}
	return lines
}

func lastSwitchText(s *api.Switch, to string) string {
	kind, state := "planned switchover", "is in progress"
	if s.Forced {
		kind = "forced failover"
	}
	if s.AbortReason != "" {
		state = "was aborted: " + s.AbortReason
	} else if s.Ended != 0 {
		state = "took " + api.UnitSeconds.Format(float64(s.Ended-s.Began)/1000)
	}
	return fmt.Sprintf("the last %s to %s began at %s and %s", kind, to, time.UnixMilli(s.Began).Format(time.DateTime), state)
}
