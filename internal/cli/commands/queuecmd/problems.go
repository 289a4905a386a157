package queuecmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// problemTexts explains each problem, and names the next command.
var problemTexts = map[api.Problem]string{
	api.ProblemPaused:        "it is paused; run: cmq subscription resume {name}",
	api.ProblemUnconfirmed:   "it gets no messages until the owner of the endpoint confirms it",
	api.ProblemQueueMissing:  "queue {queue} does not exist; create it, or delete the subscription",
	api.ProblemQueuePaused:   "its queue is paused; run: cmq queue resume {queue}",
	api.ProblemQueueBlocked:  "its queue has blocked groups; see: cmq queue groups {queue} --blocked",
	api.ProblemBlocked:       "the cluster's configuration prevents deliveries; see: cmq subscription test {name}",
	api.ProblemEndpoint:      "the endpoint fails{error}; see: cmq subscription test {name}",
	api.ProblemNoAgent:       "its agent is not connected; see: cmq agent --help",
	api.ProblemOldAgent:      "its agent is too old for its settings, such as push headers; upgrade the agent",
	api.ProblemGroupsBlocked: "messages block their groups; see: cmq subscription peek {name} --state in-flight",
	api.ProblemBacklog:       "messages wait for a slow or full destination, a retry, or signing; see: cmq doctor, and cmq subscription peek {name}",
	api.ProblemFailed:        "it has failed messages{error}; see: cmq subscription failed-messages {name}",
	"dead-letters":           "it has dead letters; see why with: cmq queue dead-letters {dead}",
	api.ProblemLost:          "it has recently lost messages; see: cmq subscription show {name}",
}

// explainProblems returns a sentence for each problem of a subscription.
func explainProblems(ctx context.Context, t *client.Topic, s *client.SubscriptionInfo) []string {
	if s.Problems == "" {
		return nil
	}
	texts := problemTexts
	if reason := replayBehindBacklog(ctx, t, s); reason != "" {
		texts = maps.Clone(texts)
		texts[api.ProblemBacklog] = "messages wait behind a replay, which waits for " + reason +
			"; see: cmq subscription show {name}"
	}
	if s.Endpoint == secret.LostAddress {
		if text := explainLostURL(ctx, t, s.Name); text != "" {
			return []string{text}
		}
	}
	lastError, dead := "", "QUEUE"
	if (s.Failing && s.Protocol != string(api.ProtocolQueue)) || strings.Contains(s.Problems, "dead-letters") {
		at, err := t.Subscription(ctx, s.Name) // for optional details
		if err == nil && at.Status.LastError != "" {
			lastError = " (last error: " + output.OneLine(at.Status.LastError, output.MaxErrorChars) + ")"
		}
		if err == nil && at.Push.DeadLetter != nil {
			dead = *at.Push.DeadLetter
		}
	}
	values := strings.NewReplacer(
		"{name}", t.Name()+" "+s.Name, "{queue}", s.Endpoint, "{error}", lastError, "{dead}", dead)
	return output.Map(strings.Split(s.Problems, ","), func(problem string) string {
		if text, known := texts[api.Problem(problem)]; known {
			return values.Replace(text)
		}
		return problem
	})
}

// explainLostURL returns what to do if cmq cluster reseal --lost has replaced the URL of a subscription, or "".
func explainLostURL(ctx context.Context, t *client.Topic, name string) string {
	at, err := t.Subscription(ctx, name)
	if err != nil || at.Endpoint != secret.LostAddress { // the key may not be allowed to read it
		return ""
	}
	cure := "first run: cmq subscription set %[1]s %[2]s --url URL, and then: cmq subscription resume %[1]s %[2]s"
	if api.Format(at.NotifyContentFormat).OfSNS() { // its URL cannot be changed
		cure = "create another subscription, and read this one's messages with: cmq subscription peek %s %s"
	}
	return "its URL was lost with the cluster secret; " + fmt.Sprintf(cure, t.Name(), name)
}

// replayBehindBacklog returns what the replay of a subscription with api.ProblemBacklog waits for, or "".
func replayBehindBacklog(ctx context.Context, t *client.Topic, s *client.SubscriptionInfo) string {
	if !slices.Contains(strings.Split(s.Problems, ","), string(api.ProblemBacklog)) {
		return ""
	}
	at, err := t.Subscription(ctx, s.Name)
	if err != nil { // the key may not be allowed to read it
		return ""
	}
	return output.OneLine(at.Replay.WaitsFor, output.MaxErrorChars)
}

// maxExplained is the number of subscriptions whose problems a command explains. Each may need a request.
const maxExplained = 20

// problemsOfAll returns a sentence for each problem of the subscriptions.
func problemsOfAll(ctx context.Context, t *client.Topic, all []client.SubscriptionInfo) (lines []string) {
	all = slices.DeleteFunc(slices.Clone(all), func(s client.SubscriptionInfo) bool { return s.Problems == "" })
	for i, s := range all {
		if i == maxExplained {
			return append(lines, fmt.Sprintf("%d more subscriptions have problems", len(all)-i))
		}
		label := s.Name
		if api.IsGeneratedName(s.Name) && s.Endpoint != "" {
			label = "to " + output.OneLine(s.Endpoint, output.MaxErrorChars)
		}
		for _, text := range explainProblems(ctx, t, &s) {
			lines = append(lines, "subscription "+label+": "+text)
		}
	}
	return lines
}

// subscriptionsWithLoad is for the optional rows of a command. It returns nothing if the key may not list them.
func subscriptionsWithLoad(ctx context.Context, t *client.Topic, search string) []client.SubscriptionInfo {
	all, _ := connection.ListSubscriptions(ctx, t, client.ListOptions{Search: search, WithLoad: true})
	return all
}

// addColumn appends a column to the rows and the header, unless all its cells are empty or zero.
func addColumn(header []string, rows [][]string, title string, cells []string) []string {
	if !slices.ContainsFunc(cells, func(cell string) bool { return cell != "" && cell != "0" }) {
		return header
	}
	for i, cell := range cells {
		if cell == "" {
			cell = "-"
		}
		rows[i] = append(rows[i], cell)
	}
	return append(header, title)
}

// noteBlockedGroups says so if ready messages of the queue cannot be received.
func noteBlockedGroups(ctx context.Context, a *app.App, q *client.Queue) {
	if list, err := q.ListGroups(ctx, client.ListGroupsOptions{Blocked: true, Max: 1}); err == nil && list.Blocked > 0 {
		fmt.Fprintf(a.Stderr, "blocked groups: %d; see why with: cmq queue groups %s --blocked\n", list.Blocked, q.Name())
	}
}

// undeliveredText counts the messages that have not reached their subscribers.
func undeliveredText(waiting, failed int64) string {
	if failed == 0 {
		return fmt.Sprint(waiting)
	}
	return fmt.Sprintf("%d waiting, %d failed", waiting, failed)
}
