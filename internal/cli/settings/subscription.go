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
	tableFlags
	To      map[string]*string // the endpoint for each protocol; only for create
	policy  FilterPolicy
	caFile  string
	headers SecretEntries
}

// SecretEntries is like Entries, but only notes a malformed value, because the parser of flags would print it.
type SecretEntries struct {
	Entries
	malformed bool
}

// Set implements pflag.Value.
func (e *SecretEntries) Set(text string) error {
	if e.Entries.Set(text) != nil {
		e.malformed = true
	}
	return nil
}

// AddTargetFlags adds the flags that say where the messages of a new subscription go.
func (s *Subscription) AddTargetFlags(f *pflag.FlagSet) {
	s.To = make(map[string]*string)
	for protocol, usage := range map[string]string{
		client.ToQueue:    "queue of the same account that gets the messages",
		client.ToHTTP:     "URL that gets the messages, http:// or https://",
		client.ToFunction: "URL of a function that is called with the messages",
		client.ToMail:     "e-mail address that gets the messages; the cluster needs a mail server",
		client.ToSMS:      "phone number that gets the messages; the cluster needs an SMS gateway",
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
		return "", "", exit.Usagef("the subscription needs a destination: --queue QUEUE, --http URL, " +
			"--function URL, --mail ADDRESS or --sms NUMBER")
	}
	return protocol, endpoint, nil
}

// AddFlags adds a flag for each row, which is one of SubscriptionTable.
func (s *Subscription) AddFlags(f *pflag.FlagSet, table api.SettingTable) {
	s.policy.AddFlags(f, table.Find("filterPolicy").Usage)
	s.add(f, table)
	header := f.Lookup("push-header")
	header.Value = &s.headers
	s.values["pushHeaders"] = (*client.Entries)(&s.headers.Entries)
	f.StringVar(&s.caFile, "ca-file", "", "file with "+table.Find("ca").Usage)
}

// Values returns the values of the flags that were given.
func (s *Subscription) Values(f *pflag.FlagSet) (out client.Subscription, err error) {
	if err := s.read(f, &out); err != nil {
		return out, err
	}
	if s.headers.malformed {
		return out, exit.Usagef("--push-header: write NAME=VALUE, or NAME- to remove a header")
	}
	if DerefOrZero(out.Push.DeadLetter) != "" && DerefOrZero(out.Push.AwaitedDeadLetter) != "" {
		return out, exit.Usagef("--dead-letter and --awaited-dead-letter cannot be used together")
	}
	out.FilterHeaders, err = headerFilter(out.FilterHeaders)
	if err != nil {
		return out, err
	}
	out.FilterPolicy, out.FilterPolicyScope, err = s.policy.Values(f)
	switch {
	case err != nil || !f.Changed("ca-file"):
	case f.Changed("ca"):
		err = exit.Usagef("--ca and --ca-file cannot be used together")
	default:
		out.Push.CA, err = readCA(s.caFile)
	}
	return out, err
}

// FormatName returns the value of --format for a format of the API.
func FormatName(format string) string {
	return SubscriptionTable().Find("notifyContentFormat").Word(format)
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
	return given, nil
}

// CheckHeaderFilterSize calls ifRefused if a server of this release refuses so many header filters.
func CheckHeaderFilterSize(s *client.Subscription, ifRefused func(format string, args ...any)) {
	if api.CheckHeaderFilter(s.FilterHeaders) != nil {
		ifRefused("filter-header: the maximum is 16 filters, and 1 KiB in total")
	}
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

// MissingQueueEffect says what happens to the messages of a subscription with this format while its queue does not exist.
func MissingQueueEffect(format string) string {
	if api.Format(format).OfSNS() {
		return "the subscription has a format of SNS, so its messages are dead-lettered or fail, unless it is paused or the cluster has two sites"
	}
	return "messages wait until that queue exists, or until the topic's retention ends"
}
