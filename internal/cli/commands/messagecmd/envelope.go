package messagecmd

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/output"
)

// For a table, --json-path and --header apply to the messages in SNS envelopes by default. A script must not delete
// more than its filters say. So jobs need --unwrap, and so do -o json and --body, whose output a script may pass to a
// command that deletes. The commands tell the user when the flag makes a difference.

const (
	unwrapForJobs    = "to select the same messages with redrive, move-messages or delete-messages, add --unwrap"
	unwrapForScripts = "this output leaves out matches inside SNS envelopes; to include them, add --unwrap"
)

// mayNeedUnwrap reports whether --unwrap could select more messages, and the user has not decided about it.
func (p *peekOptions) mayNeedUnwrap() bool {
	return !p.unwrapGiven && (p.JSONPath != "" || p.Header != "")
}

// omitsEnvelopes reports whether a search must leave out the matches inside envelopes, because a script may read its output.
// A path that leads into the envelope's member Message asks for them, because that member is a string.
func (p *peekOptions) omitsEnvelopes(a *app.App) bool {
	forScript := a.Output == "json" || p.bodies
	intoMessage := strings.HasPrefix(strings.TrimPrefix(p.JSONPath, "$."), "Message.")
	return forScript && p.mayNeedUnwrap() && !intoMessage
}

// isEnvelopeThatFails reports whether a message is an envelope that the filters do not select without --unwrap.
func (p *peekOptions) isEnvelopeThatFails(m *client.PeekedMessage) bool {
	var stored api.Message
	stored.Body = []byte(m.Body)
	if api.OpenEnvelope(stored.Body) == nil {
		return false
	}
	record := recordOf(&m.Message)
	stored.Attributes, _ = record.Pack() // the server has accepted them
	look := api.Peek{
		Word: []byte(p.Word), JSON: api.JSONPath(p.JSONPath), Value: p.JSONValue,
		Header: p.Header, HeaderValue: p.HeaderValue,
	}
	stored.Enqueued = m.Enqueued
	matches, err := look.Matcher()
	return err == nil && !matches(&stored)
}

// unwrapAdvice returns a note if one of the found messages matches only because Unwrap is on by default, or "".
func (p *peekOptions) unwrapAdvice(found []client.PeekedMessage) string {
	needsUnwrap := func(m client.PeekedMessage) bool { return p.isEnvelopeThatFails(&m) }
	if p.unwrapGiven || !p.Unwrap || !slices.ContainsFunc(found, needsUnwrap) {
		return ""
	}
	return "found inside SNS envelopes; " + unwrapForJobs
}

func isTruncatedEnvelope(m client.PeekedMessage) bool {
	return len(m.Body) < m.Size && api.MayBeEnvelope([]byte(m.Body))
}

// completeEnvelopes fetches the rest of each truncated body that may be an envelope. A body stays truncated if that fails.
func completeEnvelopes(ctx context.Context, q *client.Queue, list []client.PeekedMessage) {
	for i, m := range list {
		if !isTruncatedEnvelope(m) {
			continue
		}
		page, err := q.Peek(ctx, client.PeekOptions{State: client.StateAll, Position: m.Position, Max: 1})
		if err == nil && len(page.Messages) == 1 && page.Messages[0].Position == m.Position {
			list[i].Body = page.Messages[0].Body
		}
	}
}

// maxPlainMatches ends the search of missedEnvelopes, so that it does not delay a large job whose filters evidently work.
const maxPlainMatches = 1000

// missedEnvelopes returns a note with the command to type if the job leaves out messages that cmq queue peek shows, or "".
func (m *jobRunner) missedEnvelopes(ctx context.Context, c *client.Client, q *client.Queue) string {
	if !m.mayNeedUnwrap() {
		return ""
	}
	wider, seen, missed := *m, 0, false
	wider.Unwrap = true
	err := wider.eachMatch(ctx, c, q, func(msg client.PeekedMessage, _ string) bool {
		one := []client.PeekedMessage{msg}
		completeEnvelopes(ctx, q, one)
		seen++
		missed = m.isEnvelopeThatFails(&one[0])
		return !missed && seen < maxPlainMatches
	})
	switch {
	case missed:
		return "cmq: messages that match inside their SNS envelopes are NOT selected; to select them, run:\n  " + m.withUnwrap + "\n"
	case err != nil || seen == maxPlainMatches:
		return "cmq: if the queue has SNS envelopes, select the messages in them with:\n  " + m.withUnwrap + "\n"
	}
	return ""
}

// commandWithUnwrap returns the command line that the user has typed, with --unwrap. It omits --yes, so that the user sees the
// additional messages before they are deleted.
func commandWithUnwrap(cmd *cobra.Command, args []string) string {
	words := append([]string{cmd.CommandPath()}, output.Map(args, output.ShellQuoteIfNeeded)...)
	words = append(words, typedFlags(cmd, "yes")...)
	return strings.Join(append(words, "--unwrap"), " ")
}

// typedFlags returns the flags that the user has typed, except the named one, quoted for a shell.
func typedFlags(cmd *cobra.Command, except string) (words []string) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		value := f.Value.String()
		if list, ok := f.Value.(pflag.SliceValue); ok {
			value = strings.Join(list.GetSlice(), ",")
		}
		switch {
		case f.Name == except:
		case f.Name == "secret-key": // standard error may go to a log
			words = append(words, "--secret-key SECRET")
		case f.NoOptDefVal == "":
			words = append(words, "--"+f.Name, output.ShellQuoteIfNeeded(value))
		case value == f.NoOptDefVal:
			words = append(words, "--"+f.Name)
		default:
			words = append(words, "--"+f.Name+"="+output.ShellQuoteIfNeeded(value))
		}
	})
	return words
}

// bodyCell returns the beginning of a body for a table. Of an envelope, it shows the published message.
func bodyCell(body string) string {
	if e := api.OpenEnvelope([]byte(body)); e != nil {
		body = "SNS: " + string(e.Message)
	}
	return output.OneLine(body, maxBodyChars)
}

// envelopeSubject returns the subject in a message's envelope, or "".
func envelopeSubject(r *api.MessageRecord) string {
	if e := api.OpenEnvelope([]byte(r.Body)); e != nil {
		return output.OneLine(e.Subject, output.MaxHeaderChars)
	}
	return ""
}

// envelopeAttributes returns the attributes in a message's envelope, or "".
func envelopeAttributes(r *api.MessageRecord) string {
	e := api.OpenEnvelope([]byte(r.Body))
	if e == nil {
		return ""
	}
	pairs := output.Map(e.Typed, func(a api.TypedAttribute) string { return a.Name + "=" + a.Text() })
	return output.OneLine(strings.Join(pairs, ", "), output.MaxHeaderChars)
}
