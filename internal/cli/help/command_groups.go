package help

import (
	"slices"

	"github.com/spf13/cobra"
)

// commandGroups arranges the subcommands of a command by task, with the most frequent tasks first.
var commandGroups = map[string][]group{
	"cmq": {
		{"Daily work", "dev queue topic subscription send receive top"},
		{"Find and repair messages", "trace message job"},
		{"Finish received messages", "delete release extend dead-letter"},
		{"Connect to a cluster", "context login logout"},
		{"Define and migrate queues", "apply diff export import"},
		{"Control access", "account user key policy trust share access"},
		{"Monitor", "alarm history usage audit"},
		{"Run a cluster", "server cluster node cert agent ready kubernetes"},
		{"Prepare for failures, and recover", "backup site witness doctor inspect recover"},
		{"Measure and test", "bench sim"},
		{"About this program", "help completion version"},
	},
	"cmq queue": {
		{"Manage queues", "create list show set pause resume delete"},
		{"Look at messages", "peek dead-letters groups"},
		{"Move, restore and delete messages", "redrive resend move-messages rewind delete-messages clear"},
		{"Decide transactions", "undecided decide"},
		{"Place data (for operators)", "shards move split merge pin unpin"},
	},
	"cmq topic": {
		{"Use topics", "create publish list show set delete"},
		{"Place data (for operators)", "shards move pin unpin"},
	},
	"cmq subscription": {
		{"Manage subscriptions", "create list show set clear-tags pause resume delete"},
		{"Handle undelivered messages", "peek failed-messages redrive delete-messages"},
		{"See and repeat deliveries", "deliveries resend rewind"},
		{"Test", "test test-policy"},
	},
	"cmq cluster": {
		{"Check and upgrade", "status slow version"},
		{"Place data", "plan moves replicas empty"},
		{"Replace the secret", "secret reseal"},
	},
	"cmq site": {
		{"Replicate", "status link witness pause resume unlink"},
		{"Switch and recover", "switch return standalone reconcile"},
	},
	"cmq trust": {
		{"Manage rules", "add list set enable disable delete"},
		{"Revoke credentials", "reset block blocks unblock"},
	},
	"cmq alarm":   {{"Respond to alarms", "list history ack silence silences unsilence"}, {"Configure", "rule channel"}},
	"cmq message": {{"Change any message", "release move dead-letter delete"}, {"Change delayed messages", "reschedule cancel"}},
}

// Ungrouped is the heading of the subcommands that are in no group.
const Ungrouped = "Commands"

// Commands returns the subcommands that the help of cmd lists.
func Commands(cmd *cobra.Command) []Section[*cobra.Command] {
	listed := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(sub *cobra.Command) bool { return sub.Hidden })
	rest := group{Ungrouped, "create add import list show status set use grant revoke *"}
	sections, _ := arrange(listed, (*cobra.Command).Name, slices.Concat(commandGroups[cmd.CommandPath()], []group{rest})...)
	return sections
}
