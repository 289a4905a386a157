package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// Every command accepts a queue URL or an ARN wherever it takes the name of a queue, a topic or a subscription. This file replaces
// them by names before the command runs, so no command knows of them.

// nameKind says what an argument or a flag names.
type nameKind string

const (
	queueName        nameKind = "queue"
	topicName        nameKind = "topic"
	subscriptionName nameKind = "subscription" // it follows the argument for its topic
	anyName          nameKind = "any"          // a queue, a topic, or TOPIC/SUBSCRIPTION
)

// placeholders returns the names of the arguments in the usage line of cmd.
func placeholders(cmd *cobra.Command) (places []string) {
	for _, word := range strings.Fields(cmd.Use)[1:] {
		if strings.HasPrefix(word, "-") || strings.HasPrefix(word, "|") {
			break
		}
		places = append(places, strings.Trim(word, "[]."))
	}
	return places
}

// kindOfArgument returns what the i-th of n arguments names, or "".
func kindOfArgument(cmd *cobra.Command, i, n int) nameKind {
	places := placeholders(cmd)
	switch {
	case slices.Contains(places, "RESOURCE") && i == n-1: // it follows an optional argument
		return anyName
	case i >= len(places):
		return ""
	case places[i] == "NAME":
		kinds := map[string]nameKind{"queue": queueName, "topic": topicName, "subscription": subscriptionName, "share": anyName, "moves": anyName}
		return kinds[cmd.Parent().Name()]
	}
	kinds := map[string]nameKind{"QUEUE": queueName, "TARGET": queueName, "TOPIC": topicName, "SUBSCRIPTION": subscriptionName, "QUEUE_OR_TOPIC": anyName,
		"SOURCE": anyName}
	return kinds[places[i]]
}

// kindOfFlag returns what the values of a flag name, or "".
func kindOfFlag(cmd *cobra.Command, f *pflag.Flag) nameKind {
	placeholder, _ := pflag.UnquoteUsage(f)
	switch {
	case f.Name == "from" && placeholder == "QUEUE", placeholder == "PATTERNS", f.Name == "queue" && cmd.Name() == "reconcile":
		return anyName
	case f.Name == "queue", f.Name == "dead-letter", f.Name == "awaited-dead-letter", f.Name == "to" && placeholder == "QUEUE":
		return queueName
	case f.Name == "topic":
		return topicName
	}
	return ""
}

// acceptAddresses makes cmd and the commands below it accept URLs and ARNs.
func acceptAddresses(a *app.App, cmd *cobra.Command) {
	for _, below := range cmd.Commands() {
		acceptAddresses(a, below)
	}
	check, run := cmd.Args, cmd.RunE
	if run == nil || !cmd.HasParent() {
		return
	}
	if check != nil {
		cmd.Args = func(cmd *cobra.Command, args []string) error { return check(cmd, withTopicArgument(cmd, args)) }
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		args = withTopicArgument(cmd, args)
		r := addressResolver{a, cmd}
		if err := r.replaceAll(args); err != nil {
			return err
		}
		copy(cmd.Flags().Args(), args) // advice on errors quotes them
		err := run(cmd, args)
		if errors.Is(err, client.ErrNotSubscribed) && len(args) == 2 {
			if name := r.nameOfQueue(args[0], args[1]); name != "" {
				return run(cmd, []string{args[0], name})
			}
		}
		return err
	}
}

// withTopicArgument expands one argument that is given in place of TOPIC NAME.
func withTopicArgument(cmd *cobra.Command, args []string) []string {
	if len(args) == 2 && len(placeholders(cmd)) == 3 { // TOPIC NAME ID
		return append(withTopicArgument(cmd, args[:1:1]), args[1])
	}
	if len(args) != 1 || kindOfArgument(cmd, 1, 2) != subscriptionName {
		return args
	}
	if topic, name, ok := splitSubscription(args[0]); ok {
		return []string{topic, name}
	}
	if cmd.Name() != "create" && (isSubscriptionID(args[0]) || api.IsGeneratedName(args[0])) {
		return []string{anyTopic, args[0]}
	}
	if address, _ := api.ParseAddress(args[0]); address.SubscriptionUUID == "" {
		return args
	}
	return []string{args[0], args[0]}
}

// addressResolver replaces the addresses in one command line.
type addressResolver struct {
	*app.App
	cmd *cobra.Command
}

func (r addressResolver) replaceAll(args []string) (err error) {
	for i, arg := range args {
		kind := kindOfArgument(r.cmd, i, len(args))
		switch {
		case kind == subscriptionName && !strings.HasPrefix(arg, "arn:") && r.cmd.Name() != "create":
			args[i-1], args[i], err = r.resolveSubscription(args[i-1], arg)
		case kind == anyName && r.cmd.Parent().Name() == "message":
			args[i], err = r.resolveSource(arg)
		}
		if err != nil {
			return err
		}
		if kind == "" || !api.LooksLikeAddress(args[i]) {
			continue
		}
		args[i], err = r.nameOf(arg, kind)
		if err != nil {
			return err
		}
		if kind == subscriptionName {
			topic, name, _ := strings.Cut(args[i], "/")
			if api.FoldName(topic) != api.FoldName(args[i-1]) {
				return exit.Usagef("the subscription belongs to topic %s, not to %s", topic, args[i-1])
			}
			args[i] = name
		}
	}
	var given []*pflag.Flag
	r.cmd.Flags().Visit(func(f *pflag.Flag) { given = append(given, f) })
	for _, f := range given {
		if err := r.replaceInFlag(f); err != nil {
			return err
		}
	}
	return nil
}

func (r addressResolver) replaceInFlag(f *pflag.Flag) (err error) {
	kind, values := kindOfFlag(r.cmd, f), []string{f.Value.String()}
	list, isList := f.Value.(pflag.SliceValue)
	if isList {
		values = list.GetSlice()
	}
	if kind == anyName && f.Name == "from" && !api.LooksLikeAddress(values[0]) {
		source, err := r.resolveSource(values[0])
		return cmp.Or(err, f.Value.Set(source))
	}
	if kind == "" || !slices.ContainsFunc(values, api.LooksLikeAddress) {
		return nil
	}
	for i, value := range values {
		if !api.LooksLikeAddress(value) {
			continue
		}
		values[i], err = r.nameOf(value, kind)
		if err != nil {
			return fmt.Errorf("--%s: %w", f.Name, err)
		}
	}
	if isList {
		return list.Replace(values)
	}
	return f.Value.Set(values[0])
}

// nameOf returns the name that an address stands for, or TOPIC/SUBSCRIPTION. It also sets the flags that the address implies.
func (r addressResolver) nameOf(text string, kind nameKind) (string, error) {
	address, ok := api.ParseAddress(text)
	is := queueName
	if address.SubscriptionUUID != "" {
		is = subscriptionName
	} else if address.Topic != "" {
		is = topicName
	}
	isTopicArgument := kind == topicName && is == subscriptionName && kindOfArgument(r.cmd, 1, 2) == subscriptionName
	switch {
	case !ok: // the text is not quoted, because the ARN of a subscription is a secret
		return "", exit.Usagef("the URL or ARN is not valid: %s", api.AddressForms)
	case kind != is && kind != anyName && !isTopicArgument:
		return "", exit.Usagef("a %s is needed, but this is the address of a %s (%s)", kind, is, cmp.Or(address.Queue, address.Topic))
	}
	names, err := r.resolve(text, address)
	if err != nil {
		return "", err
	}
	if topic := r.cmd.Flags().Lookup("topic"); topic != nil && topic.Value.Type() == "bool" && is == topicName {
		_ = topic.Value.Set("true") // cannot fail
	}
	if is == subscriptionName && !isTopicArgument {
		return names.Topic + "/" + names.Subscription, nil
	}
	return cmp.Or(names.Queue, names.Topic), nil
}

// resolve finds the names for an address, and selects its account. The cluster checks the account, because a command must never act on
// the caller's own queue when it was given the address of another account's queue with that name.
func (r addressResolver) resolve(text string, address api.Address) (names adminapi.ResolvedAddress, err error) {
	flags, ownerFlag := r.cmd.Flags(), "account"
	if r.cmd.Name() == "accept" {
		ownerFlag = "from"
	}
	// A backup is read without a cluster, and these commands of cmq share name what the caller cannot use, or can under another name.
	if path := r.cmd.CommandPath(); path == "cmq backup messages" || path == "cmq share accept" || path == "cmq share remove" {
		names = adminapi.ResolvedAddress{Queue: address.Queue, Topic: address.Topic}
		if !flags.Changed(ownerFlag) {
			err = flags.Set(ownerFlag, api.AccountNumbers(nil).AccountOf(address.Account))
		}
		return names, err
	}
	names, err = r.ResolveAddress(r.cmd, text)
	if err != nil && adminapi.CodeOf(err) == "" {
		return names, fmt.Errorf("%w\nto do without the check of the address, give the name: %s", err, cmp.Or(address.Queue, address.Topic))
	}
	if err != nil || names.Account == "" || flags.Lookup(ownerFlag) == nil {
		return names, err
	}
	if given := flags.Lookup(ownerFlag).Value.String(); flags.Changed(ownerFlag) && given != names.Account && !strings.EqualFold(given, names.AccountName) {
		return names, exit.Usagef("the address names account %s, and --account or another address names %q; give only one account", names.AccountName, given)
	}
	return names, flags.Set(ownerFlag, names.Account)
}
