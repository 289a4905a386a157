package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/output"
)

// groupListView is the JSON form of the groups of a queue.
type groupListView struct {
	Total   int64       `json:"total"`
	Blocked int64       `json:"blocked"`
	Groups  []groupView `json:"groups"`
}

// groupView is the JSON form of a group.
type groupView struct {
	GroupID       string    `json:"groupId"`
	Priority      string    `json:"priority"`
	Messages      int64     `json:"messages"`
	InFlight      int64     `json:"inFlight"`
	Combined      bool      `json:"combined,omitempty"` // the counts include other groups
	FirstID       string    `json:"firstMsgId"`
	FirstUUID     string    `json:"firstMsgUuid,omitempty"`
	DequeueCount  int       `json:"dequeueCount"` // of the first message
	BlockedReason string    `json:"blockedReason,omitempty"`
	BlockedUntil  time.Time `json:"blockedUntil,omitzero"`
	Explanation   string    `json:"explanation,omitempty"` // the reason as a sentence
}

func queueGroups(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "groups NAME", Short: "list the largest message groups, and why a group is blocked", Args: cmdline.ExactArgs("NAME"),
		Long: "Lists the 16 largest message groups of a queue, and changes nothing. A group has one row for each of its priorities. A group is\n" +
			"blocked if it has a message to deliver and may not deliver it now. In a FIFO queue, the cause is an earlier message that is locked,\n" +
			"waits for its retry or is delayed. In other queues, the group has reached --max-in-flight-per-group.\n\n" +
			"To see the messages of a group, run: cmq queue peek NAME --group ID",
	}
	var o client.ListGroupsOptions
	f := cmd.Flags()
	f.BoolVar(&o.Blocked, "blocked", false, "only groups that are blocked")
	f.String("group", "", "only the group with this `ID`; '' selects the messages without a group id")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		o.GroupID = groupFilter(f, a)
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			list, err := c.Queue(args[0]).ListGroups(ctx, o)
			if err != nil {
				return err
			}
			return showGroups(a, list, o)
		})
	}
	return cmd
}

// groupFilter returns the value of the flag --group, or nil if the flag was not given.
func groupFilter(f *pflag.FlagSet, a *app.App) *string {
	if !f.Changed("group") {
		return nil
	}
	id := f.Lookup("group").Value.String()
	if id != "" && !api.ValidKey(id) {
		a.IfRefused("--group %q is not valid: %s", id, api.ErrGroupID.Text)
	}
	return &id
}

// noGroupID stands for the empty group id in a table. It has a space, so that it differs from every group id.
const noGroupID = "(no group)"

func showGroups(a *app.App, list *client.GroupList, o client.ListGroupsOptions) error {
	view := groupListView{Total: list.Total, Blocked: list.Blocked, Groups: []groupView{}}
	var rows [][]string
	for i := range list.Groups {
		g := &list.Groups[i]
		name, priority, why := cmp.Or(g.GroupID, noGroupID), cmp.Or(string(g.Priority), "normal"), explainBlock(g)
		if g.Combined {
			name += " and other groups"
		}
		view.Groups = append(view.Groups, groupView{
			GroupID: g.GroupID, Priority: priority, Messages: g.Messages, InFlight: g.InFlight, Combined: g.Combined, FirstID: g.FirstID, FirstUUID: g.FirstUUID,
			DequeueCount: g.DequeueCount, BlockedReason: g.BlockedReason, BlockedUntil: g.BlockedUntil.UTC(), Explanation: why,
		})
		rows = append(rows, []string{name, priority, strconv.FormatInt(g.Messages, 10), strconv.FormatInt(g.InFlight, 10), cmp.Or(why, "-")})
	}
	if a.Output == "json" {
		return output.JSON(a.Stdout, view)
	}
	if len(rows) > 0 {
		if err := output.Table(a.Stdout, []string{"group", "priority", "messages", "in flight", "blocked because"}, rows); err != nil {
			return err
		}
	}
	switch {
	case o.GroupID == nil:
		fmt.Fprintf(a.Stderr, "groups with messages: %d, blocked: %d, shown: %d\n", list.Total, list.Blocked, len(rows))
	case list.Total == 0:
		fmt.Fprintln(a.Stderr, "the queue has no such group; a group exists only while it has messages")
	case len(rows) == 0 && o.Blocked:
		fmt.Fprintln(a.Stderr, "the group is not blocked")
	}
	return nil
}

// explainBlock says why a group is blocked. It returns "" if the group is not blocked.
func explainBlock(g *client.GroupStatus) string {
	id, until := cmp.Or(g.FirstUUID, g.FirstID), output.Time(g.BlockedUntil)
	switch g.BlockedReason {
	case client.BlockedByLock:
		return fmt.Sprintf("message %s is locked by a consumer until %s (receive %d)", id, until, g.DequeueCount)
	case client.BlockedByRetry:
		return fmt.Sprintf("message %s was not deleted after receive %d, and waits for its retry until %s", id, g.DequeueCount, until)
	case client.BlockedByDelay:
		return fmt.Sprintf("message %s is delayed until %s", id, until)
	case client.BlockedAtLimit:
		return "the group has as many messages in flight as the queue allows (--max-in-flight-per-group)"
	}
	return g.BlockedReason
}
