package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/api/terms"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/queuecmd"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/settings"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/sim"
)

// completions suggests commands' arguments and flag values to a shell.
type completions struct{ *app.App }

// completionTimeout is how long shell completion waits for names from the service. If the service is slower or unreachable, there
// are no suggestions and no error message, because the user is still typing the line.
func (a completions) completionTimeout() time.Duration { return cmp.Or(a.WaitTimeout, time.Second) }

// completer returns the candidates for one position of the command line. args are the preceding arguments, and begun is the partly
// typed word.
type completer func(args []string, begun string) []string

// addCompletions registers shell completion for the arguments and flags of cmd and its subcommands. Arguments are recognized by
// their placeholders in the usage line, and flags by their names.
func (a completions) addCompletions(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		a.addCompletions(sub)
	}
	if !cmd.HasSubCommands() && cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = a.argsCompleter(cmd)
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if takesFile(f) {
			return // the shell completes file names itself
		}
		err := cmd.RegisterFlagCompletionFunc(f.Name, func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
			return completionsWithPrefix(begun, a.flagCompleter(cmd, f), args)
		})
		if err != nil {
			panic("BUG: " + err.Error())
		}
	})
}

// completionsWithPrefix returns the candidates that begin with the partly typed word.
func completionsWithPrefix(begun string, of completer, args []string) (words []string, and cobra.ShellCompDirective) {
	if of != nil {
		words = slices.DeleteFunc(of(args, begun), func(word string) bool { return !strings.HasPrefix(word, begun) })
	}
	if len(words) == 1 && strings.HasSuffix(words[0], "/") { // a subscription follows
		return words, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	return words, cobra.ShellCompDirectiveNoFileComp
}

// argsCompleter completes the positional arguments in the usage line of cmd. The last argument may be repeatable.
func (a completions) argsCompleter(cmd *cobra.Command) cobra.CompletionFunc {
	places := placeholders(cmd)
	repeated := strings.Contains(cmd.Use, "...")
	return func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
		at := len(args)
		if repeated {
			at = min(at, len(places)-1)
		}
		switch {
		case at >= len(places):
			return nil, cobra.ShellCompDirectiveNoFileComp
		case places[at] == "DIR" || places[at] == "FILE" || places[at] == "PLACE":
			return nil, cobra.ShellCompDirectiveDefault
		}
		return completionsWithPrefix(begun, a.argCompleter(cmd, places[at]), args)
	}
}

// argCompleter returns the completer for one placeholder of a usage line, or nil if there is none.
func (a completions) argCompleter(cmd *cobra.Command, place string) completer {
	place = kindOfPlaceholder(cmd, place)
	switch place {
	case "SOURCE":
		return a.sourceNames
	case "QUEUE_OR_TOPIC", "RESOURCE":
		return a.queueAndTopicNames
	case "QUEUE", "TARGET":
		return a.queueNames
	case "TOPIC":
		return a.topicNames
	case "SUBSCRIPTION":
		return a.subscriptionNames
	case "KIND":
		return fixedNameCompleter(api.ChannelKinds...)
	case "CONTEXT":
		return a.contextNames
	case "SET":
		return a.setNumberCompleter(cmd)
	case "MOVING":
		return a.relocatingNames(cmd)
	}
	if words := strings.Split(place, "|"); len(words) > 1 {
		return fixedCompleter(words...)
	}
	return a.adminCompleter(cmd, place)
}

// kindOfPlaceholder replaces a placeholder whose meaning depends on the command. It returns "" for the name of something new.
func kindOfPlaceholder(cmd *cobra.Command, place string) string {
	parent := cmd.Parent().Name()
	switch {
	case place == "NAME" && parent == "share":
		return "QUEUE_OR_TOPIC"
	case place == "NAME" && parent == "moves":
		return "MOVING"
	case place == "NAME" && (cmd.Name() == "create" || cmd.Name() == "add"):
		return ""
	case place == "NAME":
		return strings.ToUpper(parent)
	case place == "ID" && cmd.Name() == "unsilence":
		return "SILENCE"
	case place == "ID":
		return map[string]string{"key": "KEY", "trust": "TRUST_RULE", "alarm": "ALARM", "history": "NODE"}[parent]
	case place == "OLD" || place == "NEW":
		return "NODE"
	}
	return place
}

// takesFile reports whether the value of a flag is a path.
func takesFile(f *pflag.Flag) bool {
	placeholder, usage := pflag.UnquoteUsage(f)
	return flagvalue.IsFileFlag(f.Name) || placeholder == "FILE" || strings.HasPrefix(strings.ToLower(usage), "file with")
}

// flagCompleter returns the completer for the value of a flag, or nil if there is none.
func (a completions) flagCompleter(cmd *cobra.Command, f *pflag.Flag) completer {
	placeholder, _ := pflag.UnquoteUsage(f)
	switch kind := kindOfFlag(cmd, f); {
	case kind == queueName:
		return a.queueNames
	case kind == topicName:
		return a.topicNames
	case kind == anyName:
		return a.sourceNames
	case placeholder == "SET" || placeholder == "SETS":
		return a.setNumberCompleter(cmd)
	case f.Name == "from-user":
		return a.adminCompleter(cmd, "TRUSTED_USER")
	case placeholder == "ACCOUNT":
		return a.adminCompleter(cmd, placeholder)
	case slices.Contains([]string{"account", "user", "key", "rule", "channel"}, f.Name):
		return a.adminCompleter(cmd, strings.ToUpper(f.Name)) // no command with a routing --key can call the admin API
	case f.Name == "to" && cmd.Name() == "drain":
		return a.adminCompleter(cmd, "NODE")
	}
	return a.flagValues(cmd)[f.Name]
}

func fixedCompleter(words ...string) completer {
	return func([]string, string) []string { return slices.Clone(words) }
}

func fixedNameCompleter[T ~string](words ...T) completer {
	return fixedCompleter(output.Map(words, func(w T) string { return string(w) })...)
}

func metricNames([]string, string) (names []string) {
	for m := api.MetricActive; m < api.MetricEnd; m++ {
		names = append(names, terms.Of(m.String()))
	}
	return names
}

// flagValues returns the completers for flag values, by flag name.
func (a completions) flagValues(cmd *cobra.Command) map[string]completer {
	values := map[string]completer{
		"output": fixedCompleter("table", "json"), "context": a.contextNames,
		"encoding": fixedCompleter("utf-16le", "gb18030", "windows-1252", "gbk", "big5", "shift_jis", "euc-kr",
			"windows-1251"),
		"faults":      fixedCompleter(sim.FaultNames()...),
		"site-policy": fixedCompleter("async", "sync"), "site-down": fixedCompleter("wait", "go-on", "degrade"),
		"mode": fixedCompleter("send", "receive", "both"), "state": fixedCompleter("ready", "in-flight", "delayed", "dead-lettered", "deleted", "prepared", "all"),
		"sort": fixedCompleter(queuecmd.SortTerms()...), "metric": metricNames, "scope": fixedNameCompleter(api.Scopes...),
		"severity": fixedNameCompleter(api.Warning, api.Critical),
	}
	for _, row := range append(settings.TopicTable(), settings.SubscriptionTable()...) {
		if row.Choices != nil {
			values[row.Flag] = fixedCompleter(settings.Words(&row)...)
		}
	}
	if cmd.Name() == "sim" {
		values["mode"] = fixedCompleter("safety", "liveness")
	}
	if cmd.CommandPath() == "cmq subscription peek" {
		values["state"] = fixedCompleter("ready", "in-flight", "failed", "dead-lettered", "all")
	}
	for _, k := range append(config.Keys(), config.AgentKeys()...) {
		if v := k.Values(); v != nil {
			values[k.Flag] = fixedCompleter(v...)
		}
	}
	return values
}

// fetchNames calls names with a client that has the completion timeout and no retries.
func (a completions) fetchNames(names func(ctx context.Context, c *client.Client) []string) []string {
	c, err := a.Client(client.WithTimeout(a.completionTimeout()), client.WithRetries(0))
	if err != nil {
		return nil
	}
	defer c.Close()
	ctx, stop := context.WithTimeout(context.Background(), a.completionTimeout())
	defer stop()
	return names(ctx, c)
}

func (a completions) queueNames(_ []string, begun string) []string {
	return a.fetchNames(func(ctx context.Context, c *client.Client) (names []string) {
		page, _ := c.ListQueues(ctx, client.ListOptions{Search: begun, Limit: 50, IncludeShared: true}) // more than a screen of names is not useful
		for _, q := range page.Queues {
			names = append(names, q.Name)
		}
		return names
	})
}

func (a completions) topicNames(_ []string, begun string) []string {
	return a.fetchNames(func(ctx context.Context, c *client.Client) (names []string) {
		page, _ := c.ListTopics(ctx, client.ListOptions{Search: begun, Limit: 50, IncludeShared: true})
		for _, t := range page.Topics {
			names = append(names, t.Name)
		}
		return names
	})
}

// subscriptionNames completes the subscriptions of the topic in the first argument.
func (a completions) subscriptionNames(args []string, begun string) []string {
	return a.fetchNames(func(ctx context.Context, c *client.Client) (names []string) {
		page, _ := c.Topic(args[0]).Subscriptions(ctx, client.ListOptions{Search: begun, Limit: 50, IncludeShared: true})
		for _, s := range page.Subscriptions {
			names = append(names, s.Name)
		}
		return names
	})
}

// sourceNames completes a queue or TOPIC/SUBSCRIPTION. It offers a topic as TOPIC/, and its subscriptions after that.
func (a completions) sourceNames(_ []string, begun string) []string {
	if topic, rest, found := strings.Cut(begun, "/"); found {
		return output.Map(a.subscriptionNames([]string{topic}, rest), func(name string) string { return topic + "/" + name })
	}
	return append(a.queueNames(nil, begun), output.Map(a.topicNames(nil, begun), func(name string) string { return name + "/" })...)
}

func (a completions) queueAndTopicNames(_ []string, begun string) []string {
	return append(a.queueNames(nil, begun), a.topicNames(nil, begun)...)
}

// setNumberCompleter completes the numbers of the data sets, as the next element of a comma-separated list.
func (a completions) setNumberCompleter(cmd *cobra.Command) completer {
	return func(_ []string, begun string) []string {
		nodes := fetchForCompletion(a, cmd, adminapi.ListNodes, nil)
		typed, words := begun[:strings.LastIndex(begun, ",")+1], map[string]bool{}
		for _, n := range nodes.Nodes {
			for _, set := range n.Sets {
				if set != api.ControllerSet && !slices.Contains(strings.Split(typed, ","), fmt.Sprint(set)) {
					words[typed+fmt.Sprint(set)] = true
				}
			}
		}
		return slices.Sorted(maps.Keys(words))
	}
}

// relocatingNames completes the names of the queues and topics that are being relocated.
func (a completions) relocatingNames(cmd *cobra.Command) completer {
	return func([]string, string) []string {
		list := fetchForCompletion(a, cmd, adminapi.ListRelocations, nil)
		return output.Map(list.UnderWay, func(r adminapi.Relocation) string { return r.Name })
	}
}

func (a completions) contextNames([]string, string) []string {
	all, _, err := a.LoadContexts()
	if err != nil {
		return nil
	}
	return slices.Sorted(maps.Keys(all.Contexts))
}
