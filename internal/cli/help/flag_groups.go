package help

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Headings of flags that any command may have.
const (
	Connection = "Connection flags"
	Other      = "Other flags" // of a command with flagGroups: those that are in no group
)

const (
	connectionFlags = "context endpoint secret-id secret-key secret-key-file role-arn token-file " +
		"admin operator-id operator-key secret-file server-ca client-cert client-key"
	generalFlags = "output help version"
)

// flagGroups arranges the flags of the commands that have many, by purpose.
func flagGroups(path string) []group {
	sites, metadata := group{"Two sites", "site-*"}, group{"Tags and compatibility", "tag aws-* trace"}
	switch path {
	case "cmq queue create", "cmq queue set":
		return []group{
			{"Delivery", "visibility-timeout delay polling-wait retry-delay max-retry-delay paused sqs-extensions"},
			{"Dead letters", "dead-letter max-receives max-ttl awaited-dead-letter no-dead-letter"},
			{"Retention and limits", "retention rewind yes max-size max-messages max-in-flight"},
			{"Order and groups", "fifo max-in-flight-per-group max-groups shards"},
			{"Deduplication", "dedup-window dedup-* max-dedup-ids"},
			{"Transactions", "transactional first-query max-queries"},
			sites, metadata,
		}
	case "cmq topic create", "cmq topic set":
		return []group{{"Messages", "filter retention rewind yes max-size"},
			{"Order and deduplication", "fifo dedup-*"}, sites, metadata}
	case "cmq subscription create", "cmq subscription set":
		return []group{
			{"Destination", "queue queue-delay http function url mail sms format agent"},
			{"Filters", "filter-policy* filter-header tag key"},
			{"Replay", "from"},
			{"Retries and dead letters", "strategy dead-letter awaited-dead-letter"},
			{"Rate and order", "rate concurrency pacing fifo ordered max-in-flight-per-group paused"},
			{"Security of pushes", "push-secret standard-webhooks push-header ca-file ca"},
			{"SNS", "confirmation authenticate-on-unsubscribe region aws-*"},
		}
	case "cmq send", "cmq topic publish":
		return []group{
			{"Message", "attribute header system-attribute delay priority tag key"},
			{"Order and deduplication", "group dedup-id new-dedup-ids"},
			{"Input", "file lines jsonl csv null body-column ignore-column encoding from-line resume"},
		}
	case "cmq receive":
		return []group{
			{"Receiving", "limit wait delete follow visibility-timeout"},
			{"Printing", "body raw null"},
			{"Running a handler", "exec concurrency pacing exec-timeout metrics-addr"},
			{"Lambda handlers", "lambda event batch-* filter delete-unmatched"},
			{"HTTP handlers", "post format content-type signing-secret-file"},
		}
	case "cmq queue peek", "cmq queue dead-letters", "cmq queue redrive", "cmq queue move-messages", "cmq queue delete-messages":
		return []group{
			{"Selecting messages", "state id search json-path unwrap header group no-group since until"},
			{"Selecting dead letters", "dead-letters from reason error no-error"},
			{"Printing", "limit all tail position body"},
			{"Running", "dry-run yes rate no-wait"},
		}
	case "cmq subscription peek", "cmq subscription failed-messages", "cmq subscription redrive",
		"cmq subscription delete-messages":
		return []group{
			{"Selecting messages", "waiting state reason id search json-path unwrap header group no-group since until"},
			{"Printing", "limit all tail position body"},
			{"Running", "dry-run yes"},
		}
	case "cmq import sqs":
		return []group{
			{"Source", "from sns-from region profile"},
			{"What to import", "all prefix definitions-only messages-only skip-*"},
			{"Running", "dry-run yes follow wait concurrency metrics-addr"},
		}
	case "cmq alarm rule set":
		return []group{
			{"Condition", "metric above below for clear clear-for disabled"},
			{"What to watch", "scope match except account owner"},
			{"Notification", "severity channel advice"},
		}
	case "cmq site reconcile":
		return []group{
			{"Selecting entries", "account queue kind id all"},
			{"Reporting", "summary export match id-column"},
			{"Settling", "restore out-of-order drop dismiss dry-run"},
		}
	case "cmq bench":
		return []group{
			{"Load", "mode size batch-size rate outstanding tcp connections"},
			{"Queues", "queue queues prefill keep"},
			{"Measuring", "duration warmup pid"},
		}
	case "cmq sim":
		return []group{
			{"Runs", "seed seeds steps mode concurrency fail-fast mutants"},
			{"Simulated cluster", "nodes sites faults encrypt erase"},
			{"Printing", "trace verbose history"},
		}
	case "cmq dev":
		return []group{
			{"Cluster and data", "nodes data-dir in-memory apply yes demo"},
			{"Access", "any-aws-key secret-* tls push-allow"},
			{"Addresses", "http-addr tcp-addr admin-addr peer-addr"},
			{"Printing", "curl log-level"},
		}
	case "cmq server":
		return []group{
			{"Configuration", "config check-config print-config"},
			{"Node", "data-dir node-* shutdown-* log-*"},
			{"Cluster", "cluster-* peer-*"},
			{"Addresses", "http-* tcp-* admin-* proxy-* sqs-*"},
			{"Security", "auth-* tls-* console-*"},
			{"Storage", "storage-*"},
			{"Limits", "limits-*"},
			{"Pushes", "push-*"},
			{"Monitoring", "monitor-* trace-* audit-* usage-*"},
			sites,
		}
	}
	return nil
}

// Flags returns the flags that the help of cmd lists.
func Flags(cmd *cobra.Command) []Section[*pflag.Flag] {
	var listed []*pflag.Flag
	add := func(f *pflag.Flag) {
		if !f.Hidden {
			listed = append(listed, f)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)

	common := []group{{Connection, connectionFlags}, {"General flags", generalFlags}}
	if cmd.Flags().Lookup("server-ca") == nil { // the command connects to no cluster, so a flag such as --secret-id is its own
		common = common[1:]
	}
	groups, rest := flagGroups(cmd.CommandPath()), Other
	if groups == nil {
		rest = "Flags"
	}
	name := func(f *pflag.Flag) string { return f.Name }
	last, own := arrange(listed, name, common...)
	first, _ := arrange(own, name, append(groups, group{rest, "*"})...)
	return slices.Concat(first, last)
}
