package messagecmd

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
)

// peekOptions holds the flags of cmq queue peek. Job commands embed it for its filters.
type peekOptions struct {
	client.PeekOptions
	max                     int
	bodies                  bool
	since, until            string
	path                    string
	header                  string
	all                     bool
	from, reason, errorText string // select dead letters
	noError, onlyDead       bool
	unwrapGiven             bool
	ofSubscription          bool // reason selects failed messages
}

func queuePeek(a *app.App) *cobra.Command {
	var p peekOptions
	cmd := &cobra.Command{
		Use: "peek NAME", Short: "show or search messages without receiving them", Args: cmdline.ExactArgs("NAME"),
		Long: "Prints messages from the head of the queue, and changes nothing: no message is put in flight, no receive is counted, and the order\n" +
			"stays the same. By default it shows ready messages. --state selects another state:\n\n" +
			"  in-flight      received, and hidden until the visibility timeout ends\n" +
			"  delayed        hidden until the delay ends\n" +
			"  dead-lettered  not yet moved to the dead-letter queue\n" +
			"  deleted        deleted, and kept for a rewind\n" +
			"  prepared       sent in a transaction that is not yet committed\n" +
			"  all            any state\n\n" +
			"--tail sorts by time. Without it, a queue with several shards is shown shard by shard.\n" +
			"Without --tail, messages with a group id or a priority come last, group by group. --group shows one group, in all states.\n\n" +
			"--id, --search and --json-path search the whole queue, in all states. That takes some seconds for a million messages; Ctrl-C stops\n" +
			"it. Tables show only the beginning of each body; -o json (one object per line) and --body print whole bodies. If there may be more\n" +
			"messages, a line on standard error says how to continue. The exit code is 0 even if no message is found.\n" +
			"No message is printed twice. If delayed messages became due or got another delay meanwhile, " +
			"and may be missing,\n--all says so and exits with 1.\n\n" +
			"A table shows the message inside an SNS envelope, and --json-path and --header apply to that message. With -o json\n" +
			"or --body, they do so only with --unwrap, or with a path such as Message.order.id.\n" +
			"TIME is a time such as 2026-01-31T12:00:00Z, Unix seconds, or a duration before now, such as 2h.",
	}
	f := cmd.Flags()
	f.StringVar(&p.State, "state", client.StateReady,
		"state of the messages to show: ready, in-flight, delayed, dead-lettered, deleted, prepared or all; a search covers all "+
			"states by default")
	f.BoolVar(&p.NewestFirst, "tail", false, "start at the tail of the queue, newest first")
	p.addFilterFlags(f)
	f.StringVar(&p.ID, "id", "", "only the messages with this id, whatever their state and source; several ids can be separated by commas")
	f.BoolVar(&p.all, "all", false, "show all selected messages, regardless of --limit; with -o json, this downloads them")
	f.String("group", "", "only messages with this group `ID`; '' selects the messages without a group id")
	f.IntVar(&p.max, "limit", 10, "maximum number of messages to show")
	f.StringVar(&p.Position, "position", "", "continue at this position in the queue, as printed by an earlier cmq queue peek; -o json also gives the position of each message")
	f.BoolVar(&p.bodies, "body", false, "print only the bodies, each followed by a newline")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := p.complete(f, a); err != nil {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			if err := p.resolveSource(ctx, c); err != nil {
				return err
			}
			return p.run(ctx, a, c, c.Queue(args[0]))
		})
	}
	return cmd
}

// addContentFlags adds the flags that select messages by content and age.
func (p *peekOptions) addContentFlags(f *pflag.FlagSet) {
	f.StringVar(&p.since, "since", "", "only messages sent at this `TIME` or later")
	f.StringVar(&p.until, "until", "", "only messages sent before this `TIME`")
	f.StringVar(&p.Word, "search", "", "only messages whose body, as its publisher sent it, contains this text, ignoring case")
	f.StringVar(&p.header, "header", "", "only messages that have a header with this `NAME`; with NAME=TEXT, the header must have that value")
	f.StringVar(&p.path, "json-path", "", "only JSON messages that have a value at this `PATH`; with order.id=17, the value must be 17")
	f.BoolVar(&p.Unwrap, "unwrap", false,
		"apply --json-path and --header inside SNS envelopes, and --search to their binary values")
}

// addFilterFlags is like addContentFlags, but also adds the flags that select dead letters by source and cause.
func (p *peekOptions) addFilterFlags(f *pflag.FlagSet) {
	p.addContentFlags(f)
	f.BoolVar(&p.onlyDead, "dead-letters", false, "only dead letters, from any source")
	f.StringVar(&p.from, "from", "", "only dead letters from this `QUEUE`, from TOPIC/SUBSCRIPTION, or from a source id that cmq queue dead-letters shows")
	f.StringVar(&p.reason, "reason", "", "only dead letters with this reason: maxReceiveCount, maxTimeToLive or consumer")
	f.StringVar(&p.errorText, "error", "", "only dead letters with this error `TEXT`, or with this pattern that cmq queue dead-letters shows")
	f.BoolVar(&p.noError, "no-error", false,
		"only dead letters without an error text, or with one that begins with 'handler failed: '")
}

// complete validates the flags, and derives the client's options from them.
func (p *peekOptions) complete(f *pflag.FlagSet, a *app.App) (err error) {
	if p.max < 1 {
		return exit.Usagef("--limit must be at least 1")
	}
	if p.all {
		p.max = math.MaxInt
	}
	if err := p.parseFilters(f, a); err != nil {
		return err
	}
	p.GroupID = groupFilter(f, a)
	p.State = output.ParseMessageState(p.State)
	if p.isSearch() && !f.Changed("state") { // a user who searches for a message does not know its state
		p.State = client.StateAll
	}
	return nil
}

// filterFlagNames are the flags that select messages, in cmq queue peek and in the job commands.
var filterFlagNames = []string{"id", "search", "header", "json-path", "since", "until", "from", "reason", "error", "no-error", "state"}

// parseFilters parses the flags that select messages. It rejects an empty value, so that an unset shell variable does not select all
// messages.
func (p *peekOptions) parseFilters(f *pflag.FlagSet, a *app.App) (err error) {
	p.unwrapGiven = f.Changed("unwrap")
	if f.Changed("error") && p.errorText == "" {
		return exit.Usagef("--error is empty: give it a value, or use --no-error to select the dead letters without an error text; nothing was done")
	}
	for _, name := range filterFlagNames {
		if f.Changed(name) && f.Lookup(name).Value.String() == "" {
			return exit.Usagef("--%s is empty: give it a value, or omit the flag; nothing was done", name)
		}
	}
	p.parseIDs(a)
	if err := p.parseDeadLetterFilter(a); err != nil {
		return err
	}
	if p.since != "" {
		p.Since, err = flagvalue.ParseTime("since", p.since, a.Now())
		if err != nil {
			return err
		}
	}
	if p.until != "" {
		p.Until, err = flagvalue.ParseTime("until", p.until, a.Now())
		if err != nil {
			return err
		}
	}
	if name, text, given := strings.Cut(p.header, "="); p.header != "" {
		p.Header = name
		if name == "" {
			return exit.Usagef("--header %s has no name", p.header)
		}
		if given {
			p.HeaderValue = &text
		}
	}
	path, value, given := cutPath(p.path)
	p.JSONPath = path
	if given {
		p.JSONValue = &value
	}
	if p.since != "" && p.until != "" && !p.Since.Before(p.Until) {
		return exit.Usagef("--since %s must be earlier than --until %s; a duration counts back from now, so --since needs the longer duration", p.since,
			p.until)
	}
	if p.path != "" && !api.JSONPath(path).Valid() {
		return exit.Usagef("--json-path %s is not a path to a single value; examples: order.id=17, items[0].sku, ['a name with dots.'].id", p.path)
	}
	return nil
}

// cutPath cuts PATH=VALUE at the first '=' that is not in a name in brackets.
func cutPath(s string) (path, value string, given bool) {
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '=':
			return s[:i], s[i+1:], true
		case strings.HasPrefix(s[i:], "['"), strings.HasPrefix(s[i:], `["`):
			name := strings.Index(s[i+2:], s[i+1:i+2]+"]")
			if name < 0 {
				return s, "", false
			}
			i += 2 + name + 1
		}
	}
	return s, "", false
}

func (p *peekOptions) isSearch() bool {
	return p.ID != "" || p.IDs != "" || p.Word != "" || p.Header != "" || p.JSONPath != "" || p.GroupID != nil
}

// maxBodyChars is the number of characters of a body that a table shows. A character may have four bytes.
const maxBodyChars = 200

func (p *peekOptions) run(ctx context.Context, a *app.App, c *client.Client, q *client.Queue) error {
	table := a.Output != "json" && !p.bodies
	if table {
		p.MaxBody = (maxBodyChars + 1) * utf8.UTFMax
	}
	s := searchProgress{a: a, fetchTotal: func() int64 { return p.countOf(ctx, q) }}
	rows := peekTable{w: a.Stdout}
	rows.ids = sync.OnceValue(func() idFormat { return shownIDs(ctx, a, c, api.MsgID.UUID) })
	listing := client.NewListing(&p.PeekOptions)
	var failed error
	var advice string
	p.Unwrap = p.Unwrap || p.mayNeedUnwrap()
	shards := map[uint8]bool{} // in which messages were found
	begun := false             // a page has been returned, so Position says where to continue
	for left := p.max; left > 0; {
		p.Max = min(left, client.MaxWide)
		page, err := q.Peek(ctx, p.PeekOptions)
		if err != nil {
			failed = err
			break
		}
		if p.MaxBody > 0 && slices.ContainsFunc(page.Messages, isTruncatedEnvelope) {
			p.MaxBody = 0
			continue // read this page again, and all later ones, with whole bodies
		}
		begun = true
		if advice == "" {
			advice = p.unwrapAdvice(page.Messages)
		}
		if advice != "" && p.Unwrap && p.omitsEnvelopes(a) {
			p.Unwrap, advice = false, unwrapForScripts
			continue // read this page again; Unwrap has added nothing to the earlier ones
		}
		more := listing.Advance(page)
		left -= len(page.Messages)
		for _, m := range page.Messages {
			shards[shardOf(m.Position)] = true
		}
		s.update(page, p.max-left)
		if len(page.Messages) > 0 && (!table || len(rows.pending)+len(page.Messages) >= tableBlockRows) {
			s.clear()
		}
		if err := p.printPage(a, page.Messages, &rows); err != nil {
			return err
		}
		if !more {
			break
		}
	}
	s.clear()
	if len(rows.pending) > 0 {
		if err := rows.flush(); err != nil {
			return err
		}
	}
	if advice != "" {
		fmt.Fprintln(a.Stderr, advice)
	}
	if failed != nil && !begun {
		return failed
	}
	if p.ID != "" && failed == nil && p.Position == "" && s.found == 0 && !listing.MayOmit() {
		fmt.Fprintln(a.Stderr, "the queue has no message with this id; it may have been deleted or have expired")
		return nil
	}
	if p.isSearch() && (p.Position != "" || s.found == 0) {
		fmt.Fprintf(a.Stderr, "searched %d messages, found %d\n", s.searched, s.found)
	}
	if failed == nil && s.found == 0 && p.Position == "" && p.isSearch() {
		p.explainNoMatch(ctx, a.Stderr, q)
	}
	if failed == nil && s.found == 0 && p.Position == "" && p.State == client.StateReady {
		noteOtherStates(ctx, a, q, "--state all")
	}
	if len(shards) > 1 && !p.NewestFirst {
		fmt.Fprintln(a.Stderr, "the queue has several shards, which are shown one after the other; --tail sorts all messages by time")
	}
	if p.Position != "" {
		fmt.Fprintf(a.Stderr, "there may be more messages; continue with: --position %s\n", p.Position)
	}
	if ctx.Err() != nil {
		return exit.Silent(exit.Interrupted)
	}
	if failed != nil {
		return failed
	}
	return p.reportOmissions(a.Stderr, listing, s.found)
}

// printPage prints messages, or adds them to the table if the output is one.
func (p *peekOptions) printPage(a *app.App, messages []client.PeekedMessage, table *peekTable) error {
	if a.Output != "json" && !p.bodies {
		return table.add(messages...)
	}
	for i := range messages {
		if err := p.print(a, &messages[i]); err != nil {
			return err
		}
	}
	return nil
}

// shardOf returns the shard ordinal in a position, or 0 if the position is invalid.
func shardOf(position string) uint8 { return parsePosition(position).Ordinal }

// parsePosition returns the zero position for a text that it does not understand.
func parsePosition(text string) api.Position {
	var at api.Position
	if at.UnmarshalText([]byte(text)) != nil {
		return api.Position{}
	}
	return at
}

// noteOtherStates prints how many in-flight, delayed and prepared messages the queue has. It is called when no ready message was found.
// seeWith is the flag or the command that shows them.
func noteOtherStates(ctx context.Context, a *app.App, q *client.Queue, seeWith string) {
	at, err := q.Attributes(ctx)
	if err != nil {
		return // the note is optional
	}
	var others []string
	for _, o := range []struct {
		n     int64
		state string
	}{{at.InactiveMsgNum, client.StateLocked}, {at.DelayMsgNum, client.StateDelayed}, {at.PreparedMsgNum, client.StatePrepared}} {
		if o.n > 0 {
			others = append(others, fmt.Sprintf("%d %s", o.n, output.MessageState(o.state)))
		}
	}
	if others != nil {
		fmt.Fprintf(a.Stderr, "no ready message to show; the queue has other messages (%s), which you can see with %s\n", strings.Join(others, ", "), seeWith)
	}
}

// countOf returns the number of the queue's messages in the selected state, or 0 if that is unknown.
func (p *peekOptions) countOf(ctx context.Context, q *client.Queue) int64 {
	at, err := q.Attributes(ctx)
	if err != nil {
		return 0
	}
	switch p.State {
	case client.StateReady:
		return at.ActiveMsgNum
	case client.StateLocked:
		return at.InactiveMsgNum
	case client.StateDelayed:
		return at.DelayMsgNum
	case client.StateDeleted:
		return at.RewindMsgNum
	case client.StatePrepared:
		return at.PreparedMsgNum
	case client.StateAll:
		return at.ActiveMsgNum + at.InactiveMsgNum + at.DelayMsgNum + at.RewindMsgNum + at.PreparedMsgNum
	}
	return 0
}

// searchProgress shows the progress of a search on a terminal.
type searchProgress struct {
	a          *app.App
	fetchTotal func() int64
	total      int64
	searched   int
	found      int
	lineShown  bool // the progress line is on the screen
}

func (s *searchProgress) update(page *client.PeekPage, found int) {
	first := s.searched == 0
	s.searched, s.found = s.searched+page.Searched, found
	t, ok := s.a.Stderr.(output.TerminalWriter)
	if !ok || page.Searched == 0 || page.Next == "" {
		return
	}
	if first {
		s.total = s.fetchTotal()
	}
	of := ""
	if s.total >= int64(s.searched) {
		of = fmt.Sprintf(" of %d", s.total)
	}
	fmt.Fprintf(t.File, "\rsearched %d%s messages, found %d\x1b[K", s.searched, of, found)
	s.lineShown = true
}

// clear erases the progress line, before other output is printed.
func (s *searchProgress) clear() {
	if t, ok := s.a.Stderr.(output.TerminalWriter); ok && s.lineShown {
		fmt.Fprint(t.File, "\r\x1b[K")
		s.lineShown = false
	}
}

// peekedView is the JSON form of a peeked message. Its members have the same names as those of a received message.
type peekedView struct {
	api.MessageRecord
	State        string    `json:"state"`
	Enqueued     time.Time `json:"enqueued"`
	FirstDequeue time.Time `json:"firstDequeue,omitzero"` // if it was received before
	NextVisible  time.Time `json:"nextVisible,omitzero"`  // if it is locked or delayed
	DequeueCount int       `json:"dequeueCount"`
	Reason       string    `json:"deadLetterReason,omitempty"` // if it is being dead-lettered
	Error        string    `json:"deadLetterError,omitempty"`  // the error text of the consumer that gave it up
	Position     string    `json:"position"`
	Retrying     bool      `json:"waitsForRetry,omitempty"`
	Failure      string    `json:"failureReason,omitempty"`
	originView
}

func (p *peekOptions) print(a *app.App, m *client.PeekedMessage) error {
	if p.bodies {
		_, err := fmt.Fprintln(a.Stdout, m.Body)
		return err
	}
	v := peekedView{MessageRecord: recordOf(&m.Message), State: m.State, Enqueued: m.Enqueued.UTC(), DequeueCount: m.DequeueCount,
		Reason: m.DeadLetterReason, Error: m.DeadLetterError, Position: m.Position, Retrying: m.WaitsForRetry, originView: viewOfOrigin(m.Origin)}
	v.Failure = m.FailureReason
	if !m.FirstDequeue.IsZero() {
		v.FirstDequeue = m.FirstDequeue.UTC()
	}
	if !m.NextVisible.IsZero() {
		v.NextVisible = m.NextVisible.UTC()
	}
	return output.JSONLine(a.Stdout, v)
}

// QueueSubcommands returns the subcommands of cmq queue that show, move, delete or decide about single messages.
func QueueSubcommands(a *app.App) []*cobra.Command {
	cmds := []*cobra.Command{queuePeek(a), queueGroups(a), queueDeadLetters(a), queueRedrive(a), queueResend(a), queueMoveMessages(a), queueDeleteMessages(a), queueUndecided(a), queueDecide(a)}
	a.TargetFlags(cmds...)
	return cmds
}
