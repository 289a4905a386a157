package advice

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/quantity"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
)

// Command describes the command that has failed, so that advice can name its arguments and flags.
type Command struct {
	Parent, Name           string         // "queue" and "set" for cmq queue set
	Flags                  *pflag.FlagSet // the parsed flags and arguments; nil if the command line could not be parsed
	IDSource, SecretSource string         // where the access key's id and secret come from
}

// Error is an error with advice that is more specific than its entry in adviceTable.
type Error struct {
	Err     error
	Problem string // if empty, the text from adviceTable is used
	Advice  string
}

func (e Error) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e Error) Unwrap() error { return e.Err }

// readOnlyActions matches the API actions that change nothing, so that their outcome after an interruption does not matter.
var readOnlyActions = regexp.MustCompile(`^(Get|List|Peek|Query)`)

// sendActions matches the API actions that send or publish messages.
var sendActions = regexp.MustCompile(`^(Batch)?(Send|Publish)Message$`)

// Explain describes an error in terms of the command line, and returns advice if there is any.
func (c *Command) Explain(err error) (problem, do string) {
	problem, do = c.explain(err)
	if remedy := c.unknownSendRemedy(err); remedy != "" {
		do = remedy
	}
	return client.WithoutAdvice(problem), do
}

// unknownSendRemedy says how to repeat a send or publish whose outcome is unknown. It returns "" for other errors.
func (c *Command) unknownSendRemedy(err error) string {
	resume, _ := c.GivenFlag("resume")
	var action string
	if broken, ok := errors.AsType[*client.TransportError](err); ok {
		action = broken.Action
	} else if refused, ok := errors.AsType[*client.Error](err); ok {
		action = refused.Action
	}
	switch {
	case resume == "true" || !sendActions.MatchString(action) || client.OutcomeOf(err) != client.Unknown:
		return ""
	case c.Name == "send":
		return unknownSendAdvice + "\na send is safe to repeat if it has --dedup-id (the queue must deduplicate), " +
			"or --file and --resume"
	case c.Name == "publish":
		return unknownSendAdvice + "\na publish is safe to repeat if it has --dedup-id"
	}
	return unknownSendAdvice
}

func (c *Command) explain(err error) (problem, do string) {
	var (
		broken  *client.TransportError
		needs   *client.NeedsEndpointError
		missing *client.CredentialsError
		more    Error
	)
	reason, whole := ServiceErrorOf(err)
	switch {
	case errors.As(err, &missing):
		return c.Explain(missing.Err)
	case errors.As(err, &needs):
		return fmt.Sprintf("%s is available only over HTTP; add --endpoint http://HOST:PORT in addition to the tcp:// endpoint", needs.Action), ""
	case errors.As(err, &broken) && errors.Is(err, context.Canceled) && readOnlyActions.MatchString(broken.Action):
		return "interrupted", ""
	case errors.As(err, &broken) && reason != nil && reason.Reason == api.ReasonSetLost:
		return err.Error(), lostSetAdvice
	case errors.As(err, &broken) && reason != nil: // the server has responded
		return err.Error(), "the server is running, but is waiting for other nodes: a majority of the nodes must run, or all nodes if the cluster is new. " +
			"An operator can see details with: cmq doctor --admin http://HOST:PORT"
	case errors.As(err, &broken) && !broken.Sent:
		return err.Error(), connectionAdvice(broken)
	case reason == nil:
		errors.As(err, &more)
		return err.Error(), more.Advice
	}
	problem, do = c.advise(reason)
	if reason != whole {
		problem = whole.Message // a batch error: its text continues with the number of failures and the reason of the first
	}
	if errors.As(err, &more) {
		problem, do = cmp.Or(more.Problem, problem), more.Advice
	}
	number := fmt.Sprintf("code %d/%d", whole.Code, whole.Module)
	if whole.RequestID != "" {
		number += ", request " + whole.RequestID
	}
	return strings.Replace(err.Error(), whole.Error(), fmt.Sprintf("%s (%s)", cmp.Or(problem, whole.Message), number), 1), do
}

// connectionAdvice suggests why a request could not be sent.
func connectionAdvice(e *client.TransportError) string {
	var dial *net.OpError // a dial error, or a TLS alert from the server
	switch {
	case errors.Is(e, context.Canceled):
		return ""
	case errors.As(e, new(x509.UnknownAuthorityError)):
		return "give the CA certificate with --server-ca FILE or CMQ_SERVER_CA; cmq cert ca and cmq dev --tls write it as ca.pem"
	case errors.As(e, new(*client.HandshakeError)) && errors.As(e, &dial) && dial.Op == "remote error":
		return "give a client certificate with --client-cert FILE and --client-key FILE, or CMQ_CLIENT_CERT and CMQ_CLIENT_KEY; to create one, run: " +
			"cmq cert client"
	case errors.As(e, new(*client.HandshakeError)), errors.As(e, new(*net.DNSError)):
		return "" // the error explains itself
	case errors.Is(e, context.DeadlineExceeded), errors.As(e, &dial) && dial.Op == "dial":
	default:
		return "a program accepts connections at this address; check that it is a client address of cmq (http.addr or tcp.addr). If so, the node may have " +
			"no contact with the other nodes; check with: cmq doctor --admin http://HOST:PORT"
	}
	if u, err := url.Parse(e.Endpoint); err == nil && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()) {
		start := "cmq dev"
		if u.Scheme == "https" || u.Scheme == "tcps" {
			start += " --tls"
		}
		return "is the server running at this address? start one with: " + start + "\nif cmq dev is already running, its ports may have changed; " +
			"paste the export line that it printed again"
	}
	return "is the server running, and can this machine reach it? by default a server accepts connections only from its own machine (setting http.addr)"
}

// ServiceErrorOf extracts the service's error from err. whole is the error of the entire request. reason is the error of the first
// failed item for a batch, and otherwise the same as whole. Both are nil if err does not come from the service.
func ServiceErrorOf(err error) (reason, whole *client.Error) {
	if some, ok := errors.AsType[*client.BatchError](err); ok && len(some.Failed) > 0 {
		return some.Failed[0].Err, some.Refusal
	}
	errors.As(err, &whole)
	return whole, whole
}

// advise looks up a service error in adviceTable. If problem is empty, the caller uses the service's own text.
func (c *Command) advise(e *client.Error) (problem, do string) {
	if parameter, is := outOfRange(e); is {
		name := cmp.Or(flagOf(parameter), parameter)
		if value, usage := c.GivenFlag(name); usage != "" {
			if name == "push-secret" || name == "push-header" {
				value = "***"
			}
			return fmt.Sprintf("--%s %s is refused", name, api.MaskURL(value)), fmt.Sprintf("--%s: %s", name, usage)
		}
		return "", ""
	}
	r := findAdvice(e)
	if r == nil {
		return "", ineffectiveAdvice(e)
	}
	_, details, more := strings.Cut(e.Message, ": ")
	problem, do = r.wording(), c.adviceReplacer().Replace(r.advice)
	if strings.Contains(do, " create ") && api.HasFIFOSuffix(do) { // the advice ends with the name of a queue or topic to create
		do += " --fifo"
	}
	if c.Name == "resend" && r.err.Equal(api.ErrMsgSize) { // the command's argument is the dead-letter queue, whose limit does not apply
		do = "shorten the copy, or raise the --max-size of the queue or topic that it goes to; " +
			"no copy may exceed 1 MiB, including its envelope"
	}
	switch {
	case more && errors.Is(e, client.ErrNoRights): // the server's text names the user's missing permission, and how to see why
		do = details
	case more && IsServiceError(e, api.ErrEndpointFormat): // the URL has a mask in the place of a credential
		do = details
	case more && r.err.Equal(api.ErrHeapFull): // only an account's quota has details, and they say how to raise it
		problem += ": " + details
		do = "the owner of the queue or topic can find the account's messages with: cmq queue list, and cmq topic list"
	case more && problem != "" && e.Message != r.err.Text: // the server has added details to the catalogue's text, such as a quota
		problem += ": " + details
	case r.err.Equal(api.ErrDeadLetterParams):
		do = c.deadLetterAdvice()
	case r.advice == NameRule && c.lacksFIFOFlag():
		do = "a name that ends with " + api.FIFOSuffix + " needs --fifo"
	case r.advice == NameRule && r.err.Is(api.ErrQueueName) && c.Parent == "queue" && c.Flags != nil && !api.ValidQueueName(c.Flags.Arg(0)):
		do = c.invalidNameText(true) + QueueNameRule
	case r.advice == NameRule:
		do = c.invalidNameText(!r.err.Is(api.ErrSubscriptionName)) + NameRule
	case errors.Is(e, client.ErrHandleInvalid) && c.isMessageID():
		do = "this is a message id, not a receipt handle; the handle is in the second column of: cmq receive"
	case errors.Is(e, client.ErrEndpoint) && c.endpointFormatProblem() != "":
		return c.endpointFormatProblem(), "the server refuses this URL regardless of its settings; use another URL"
	case errors.Is(e, client.ErrQueueNotExist) && c.needsExistingObject():
		do = "list the existing queues with: cmq queue list"
	case errors.Is(e, client.ErrTopicNotExist) && c.needsExistingObject():
		do = "list the existing topics with: cmq topic list"
	}
	for name := range strings.FieldsSeq(r.flags) {
		if value, usage := c.GivenFlag(name); usage != "" {
			do += fmt.Sprintf("\n--%s %s: %s", name, api.MaskURL(value), usage)
		}
	}
	return problem, do
}

// deadLetterAdvice says why a dead-letter policy was rejected. The service returns the same error for all causes, so the flags that
// were given decide which causes are possible.
func (c *Command) deadLetterAdvice() string {
	const (
		notTransactional = "a transactional queue cannot be used as a dead-letter queue"
		belowRetention   = "--max-ttl must be shorter than the queue's --retention"
	)
	limits := api.DefaultLimits()
	ttlText, _ := c.GivenFlag("max-ttl")
	if ttl, err := quantity.ParseDuration(ttlText); err == nil {
		if r := limits.MaxTimeToLive; !r.Contains(int64(ttl / time.Second)) {
			return fmt.Sprintf("--max-ttl must be between %s and %s",
				output.Duration(time.Duration(r.Min)*time.Second), output.Duration(time.Duration(r.Max)*time.Second))
		}
		return belowRetention + ", and " + notTransactional
	}
	receivesText, _ := c.GivenFlag("max-receives")
	if receives, err := strconv.ParseInt(receivesText, 10, 64); err == nil && !limits.MaxReceiveCount.Contains(receives) {
		return fmt.Sprintf("--max-receives must be between %d and %d", limits.MaxReceiveCount.Min, limits.MaxReceiveCount.Max)
	}
	if queue, _ := c.GivenFlag("dead-letter"); queue != "" {
		return notTransactional
	}
	return belowRetention
}

// endpointFormatProblem says why every server would reject the URL of --http or --function, regardless of its configuration. It
// returns "" if the URL is well-formed.
func (c *Command) endpointFormatProblem() string {
	for _, name := range []string{"http", "function", "url"} {
		if value, usage := c.GivenFlag(name); usage != "" {
			if _, err := guard.Endpoint(value); err != nil {
				return err.Error()
			}
		}
	}
	return ""
}

// needsExistingObject reports whether the command is useful only for a queue or topic that already has messages. For such a command,
// advice to create the object would not help.
func (c *Command) needsExistingObject() bool {
	return slices.Contains(strings.Fields("delete clear rewind peek undecided decide extend release"), c.Name)
}

// adviceReplacer replaces the placeholders in advice by the command's arguments, so that the user can paste the suggested commands.
func (c *Command) adviceReplacer() *strings.Replacer {
	names := map[string]string{"queue": "NAME", "topic": "TOPIC", "subscription": "NAME", "dead-letter": "NAME"}
	if c.Flags != nil {
		of := map[string][]string{"cmq": {"queue"}, "queue": {"queue"}, "topic": {"topic"}, "subscription": {"topic", "subscription"}}[c.Parent]
		for i, arg := range c.Flags.Args() {
			if i < len(of) && api.ValidTopicName(arg) {
				names[of[i]] = arg
			}
		}
		if dead, _ := c.GivenFlag("dead-letter"); api.ValidQueueName(dead) {
			names["dead-letter"] = dead
		}
	}
	pairs := []string{"{id}", c.IDSource, "{secret}", c.SecretSource}
	for place, name := range names {
		pairs = append(pairs, "{"+place+"}", name)
	}
	return strings.NewReplacer(pairs...)
}

// findAdvice returns the entry of adviceTable for an error, or nil. If several entries have the same code and module, the error's
// reason selects one.
func findAdvice(e *client.Error) *errorAdvice {
	var same []*errorAdvice
	for i := range adviceTable {
		if r := &adviceTable[i]; r.err.Code == e.Code && r.err.Module == e.Module {
			same = append(same, r)
		}
	}
	if len(same) == 1 {
		return same[0]
	}
	// Without a reason, as from another service, the text decides. It may begin like that of a shorter entry.
	slices.SortStableFunc(same, func(a, b *errorAdvice) int { return len(b.err.Text) - len(a.err.Text) })
	for _, r := range same {
		if HasReason(e, r.err) {
			return r
		}
	}
	for _, r := range same {
		if r.anyReason {
			return r
		}
	}
	return nil
}

// IsServiceError reports whether err is the given error of the service.
func IsServiceError(err error, reason *api.Error) bool {
	e, _ := ServiceErrorOf(err)
	return e != nil && reason.Is(&api.Error{Code: e.Code, Module: e.Module})
}

// HasReason is IsServiceError for errors that share their numbers with others.
func HasReason(err error, form *api.Error) bool {
	e, _ := ServiceErrorOf(err)
	return e != nil && (&api.Error{Code: e.Code, Module: e.Module, Reason: e.Reason, Phrase: api.Fixed(e.Message)}).Equal(form)
}

// outOfRange returns the name of the parameter if e is an out-of-range error.
func outOfRange(e *client.Error) (parameter string, is bool) {
	parameter = cmp.Or(e.Args()...)
	return parameter, HasReason(e, api.ErrParameterRange(parameter))
}

// GivenFlag returns the value and the help text of a flag. Both are empty if the flag was not given.
func (c *Command) GivenFlag(name string) (value, usage string) {
	if c.Flags == nil {
		return "", ""
	}
	f := c.Flags.Lookup(name)
	if f == nil || !f.Changed {
		return "", ""
	}
	if d, is := f.Value.(*flagvalue.Duration); is {
		return output.Duration(time.Duration(*d)), f.Usage
	}
	return strings.Trim(f.Value.String(), "[]"), f.Usage
}

// lacksFIFOFlag reports whether the command creates a standard queue or topic under a name that only a FIFO queue or topic can have.
func (c *Command) lacksFIFOFlag() bool {
	if c.Flags == nil || c.Name != "create" || c.Parent != "queue" && c.Parent != "topic" {
		return false
	}
	fifo, _ := c.GivenFlag("fifo")
	return api.HasFIFOSuffix(c.Flags.Arg(0)) && fifo != "true"
}

// invalidNameText returns the start of an error message that quotes the first argument or flag that is not a valid name, or "".
// ofQueueOrTopic is false if the service has refused the name of a subscription, which cannot end with api.FIFOSuffix.
func (c *Command) invalidNameText(ofQueueOrTopic bool) string {
	if c.Flags == nil {
		return ""
	}
	names := slices.Clone(c.Flags.Args())
	for _, flag := range []string{"dead-letter", "queue"} {
		if value, usage := c.GivenFlag(flag); usage != "" {
			names = append(names, value)
		}
	}
	if !ofQueueOrTopic && len(names) > 1 {
		names = names[1:] // the first argument is the topic
	}
	i := slices.IndexFunc(names, func(n string) bool {
		return !api.ValidName(n) && (!ofQueueOrTopic || !api.HasFIFOSuffix(n) || !api.ValidQueueName(n))
	})
	if i < 0 {
		return ""
	}
	return strconv.Quote(names[i]) + " is not a valid name: "
}

// isMessageID reports whether the user has passed message ids in place of receipt handles. Both are numbers, but an id encodes the
// replica set and the log index of the message. A handle that is decoded as an id gives an index that few clusters reach.
func (c *Command) isMessageID() bool {
	if c.Flags == nil {
		return false
	}
	for _, arg := range c.Flags.Args()[1:] {
		id, err := strconv.ParseUint(arg, 10, 64)
		if m := api.MsgID(id); err != nil || m.Set() == 0 || m.Index() == 0 || m.Index() >= api.IndexOffsets+1<<32 {
			return false
		}
	}
	return true
}

// Join puts the advice, if there is any, on a line below the problem.
func Join(problem, do string) string { return strings.TrimRight(problem+"\n"+do, "\n") }
