package settings

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Subscription holds the flags of cmq subscription create and cmq subscription set.
type Subscription struct {
	To                 map[string]*string // the endpoint for each protocol; only for create
	Tags, Keys         []string
	Headers            []string
	policy             FilterPolicy
	strategy, format   string
	secret, deadLetter string
	caFile, Agent      string
	rate, concurrency  int
	perGroup           int
	ordered, paused    bool
	fifo               bool
}

// Values of --strategy and --format.
var (
	Strategies = map[string]string{"backoff": client.BackoffRetry, "exponential": client.ExponentialRetry}
	Formats    = map[string]string{
		"json": client.FormatJSON, "simplified": client.FormatSimplified, "cloudevents": client.FormatCloudEvents,
		"sns": client.FormatSNS, "sns-raw": client.FormatSNSRaw,
	}
)

// AddTargetFlags adds the flags that only a new subscription has: where the messages go, and --fifo.
func (s *Subscription) AddTargetFlags(f *pflag.FlagSet) {
	f.BoolVar(&s.fifo, "fifo", false, "push the messages of each group one at a time, in order of publishing; a failing message blocks only its "+
		"own group; cannot be changed later")
	s.To = make(map[string]*string)
	for protocol, usage := range map[string]string{
		client.ToQueue:    "queue of the same account that gets the messages",
		client.ToHTTP:     "URL that gets the messages, http:// or https://",
		client.ToFunction: "URL of a function that is called with the messages",
	} {
		s.To[protocol] = f.String(protocol, "", usage)
	}
}

// Target returns the subscription's protocol and endpoint. Exactly one of the destination flags must be given.
func (s *Subscription) Target() (protocol, endpoint string, err error) {
	for _, p := range slices.Sorted(maps.Keys(s.To)) {
		switch to := *s.To[p]; {
		case to == "":
		case endpoint != "":
			return "", "", exit.Usagef("--%s and --%s cannot be used together", protocol, p)
		default:
			protocol, endpoint = p, to
		}
	}
	if endpoint == "" {
		return "", "", exit.Usagef("the subscription needs a destination: --queue QUEUE, --http URL or --function URL")
	}
	return protocol, endpoint, nil
}

// AddFlags adds a flag for each setting of a subscription that can be changed later.
func (s *Subscription) AddFlags(f *pflag.FlagSet) {
	f.StringArrayVar(&s.Tags, "tag", nil, "if the topic filters by tags: deliver messages with this tag, up to 16 characters; repeat the flag for up to 5 tags")
	f.StringArrayVar(&s.Keys, "key", nil, "if the topic filters by keys: deliver messages whose routing key matches this binding key, which has up to 64 "+
		"bytes of words separated by dots; * matches one word, and # any number of words; repeat the flag for up to 5 keys")
	f.StringArrayVar(&s.Headers, "filter-header", nil, "deliver only messages with this header: `NAME=TEXT`, or NAME for any value; repeat the flag for "+
		"up to 16 filters: every name must match, with any one of its values; an empty value removes all filters")
	s.policy.AddFlags(f, "deliver only messages that match this filter policy, which is `JSON` in the language of Amazon SNS; an empty value removes it")
	f.StringVar(&s.strategy, "strategy", "exponential",
		"when a failed delivery is retried: backoff (3 times, 19s to 29s apart) or exponential (1s, 2s, 4s … 512s apart, for a day)")
	f.StringVar(&s.format, "format", "json",
		"format of pushes to a URL: json, simplified (only the body) or cloudevents; a queue always gets the body unchanged; "+
			"a subscription that an SNS client has created has the format sns or sns-raw instead")
	f.StringVar(&s.secret, "push-secret", "", "secret of 16 to 256 bytes with which each push is signed; an empty value removes it")
	f.IntVar(&s.rate, "rate", 0, "maximum deliveries per second, up to 100000; 0 means no limit")
	f.IntVar(&s.concurrency, "concurrency", 0, "maximum concurrent deliveries, up to 1000; 0 uses the server's default")
	f.BoolVar(&s.ordered, "ordered", false, "deliver one message at a time, in order of publishing; a failing message blocks the later ones")
	f.IntVar(&s.perGroup, "max-in-flight-per-group", 0, "maximum messages of one group that are being pushed or wait for a retry; 0 means no limit")
	f.BoolVar(&s.paused, "paused", false, "deliver nothing until the subscription is resumed")
	f.StringVar(&s.deadLetter, "dead-letter", "", "dead-letter queue for messages whose retries are exhausted; if empty, these messages are dropped")
	f.StringVar(&s.Agent, "agent", "",
		"name of the agent (see: cmq agent) that delivers to a URL in its own network, up to 64 letters, digits, - and _; if empty, the cluster delivers")
	f.StringVar(&s.caFile, "ca-file", "",
		"file with the only CA certificates to trust for an https URL, in PEM format, up to 16 KiB; an empty value removes them")
}

// Values returns the values of the flags that were given.
func (s *Subscription) Values(f *pflag.FlagSet) (out client.Subscription, err error) {
	set := f.Changed
	out.FilterTags, out.BindingKeys = s.Tags, s.Keys
	out.FilterHeaders, err = headerFilter(s.Headers)
	if err != nil {
		return out, err
	}
	out.FilterPolicy, out.FilterPolicyScope, err = s.policy.Values(f)
	if err != nil {
		return out, err
	}
	if set("strategy") {
		out.NotifyStrategy, err = parseChoice("strategy", s.strategy, Strategies)
		if err != nil {
			return out, err
		}
	}
	if set("format") {
		out.NotifyContentFormat, err = parseChoice("format", s.format, Formats)
		if err != nil {
			return out, err
		}
	}
	p := &out.Push
	setIfGiven(set("push-secret"), &p.Secret, &s.secret)
	setIfGiven(set("rate"), &p.Rate, &s.rate)
	setIfGiven(set("concurrency"), &p.Concurrency, &s.concurrency)
	setIfGiven(set("ordered"), &p.Ordered, &s.ordered)
	setIfGiven(set("fifo"), &p.FIFO, &s.fifo)
	setIfGiven(set("max-in-flight-per-group"), &p.MaxInFlightPerGroup, &s.perGroup)
	setIfGiven(set("paused"), &p.Paused, &s.paused)
	setIfGiven(set("dead-letter"), &p.DeadLetter, &s.deadLetter)
	setIfGiven(set("agent"), &p.Agent, &s.Agent)
	if set("ca-file") {
		p.CA, err = readCA(s.caFile)
	}
	return out, err
}

func setIfGiven[T any](set bool, to **T, value *T) {
	if set {
		*to = value
	}
}

// parseChoice maps the value of a flag to the corresponding API value.
func parseChoice(flag, value string, words map[string]string) (string, error) {
	if word, ok := words[value]; ok {
		return word, nil
	}
	return "", exit.Usagef("--%s %q is not valid; use one of: %s", flag, value, strings.Join(slices.Sorted(maps.Keys(words)), ", "))
}

// ChoiceName is the inverse of parseChoice: it returns the flag value for an API value.
func ChoiceName[T comparable](value T, words map[string]T) string {
	for word, meant := range words {
		if meant == value {
			return word
		}
	}
	return fmt.Sprint(value)
}

// maxCA limits the size of the file of --ca-file. The server's limit is lower.
const maxCA = 1 << 20

// readCA returns the content of a file, or an empty string if name is empty.
func readCA(name string) (*string, error) {
	if name == "" {
		return new(string), nil
	}
	info, err := os.Stat(name)
	if err == nil && info.Size() > maxCA {
		return nil, exit.Usagef("--ca-file: %s has %d bytes, which is too large for a certificate file", name, info.Size())
	}
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, exit.Usagef("--ca-file: %v", err)
	}
	text := string(data)
	return &text, nil
}

// headerFilter validates the values of --filter-header. A single empty value gives an empty list, which removes the filter.
func headerFilter(given []string) ([]string, error) {
	if len(given) == 1 && given[0] == "" {
		return []string{}, nil
	}
	for _, one := range given {
		if api.CheckHeaderFilter([]string{one}) != nil {
			return nil, exit.Usagef("--filter-header %s: write NAME=TEXT, or NAME for any value; a name has up to 64 letters, digits, '-', '_' and '.'",
				output.OneLine(one, output.MaxErrorChars))
		}
	}
	if api.CheckHeaderFilter(given) != nil {
		return nil, exit.Usagef("--filter-header: the maximum is 16 filters, and 1 KiB in total")
	}
	return given, nil
}

// DerefOrZero returns the value of an optional setting, or the zero value if the setting is nil.
func DerefOrZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// WarnAboutCommas warns about values with commas, which the user probably meant as several values.
func WarnAboutCommas(w io.Writer, flag string, values []string) {
	for _, v := range WithCommas(values) {
		fmt.Fprintf(w, "cmq: %q is one %s that contains a comma; to give several, repeat --%s\n", v, flag, flag)
	}
}

// WithCommas returns the values that contain a comma.
func WithCommas(values []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(v string) bool { return !strings.Contains(v, ",") })
}

// IgnoredFilterWarning returns a warning about tags or binding keys that the topic ignores, or "". dashes is "--" for flags, and
// empty for a definition file.
func IgnoredFilterWarning(by client.Filter, s *client.Subscription, dashes string) string {
	tags, keys := len(s.FilterTags), len(s.BindingKeys)
	switch {
	case by == client.ByTags && keys > 0 && tags == 0 && len(s.FilterHeaders) == 0 && DerefOrZero(s.FilterPolicy) == "":
		return dashes + "key is ignored, and the subscription gets every message; narrow it with " + dashes + "tag"
	case by == client.ByTags && keys > 0:
		return dashes + "key is ignored"
	case by == client.ByKey && tags > 0:
		return dashes + "tag is ignored"
	}
	return ""
}

// MissingQueueEffect says what happens to the messages of a subscription with this format while its queue does not exist.
func MissingQueueEffect(format string) string {
	if api.Format(format).OfSNS() {
		return "an SNS client has created the subscription, so its messages are dead-lettered or dropped, unless it is paused or the cluster has two sites"
	}
	return "messages wait until that queue exists, or until the topic's retention ends"
}
