//go:build integration

package cli_test

import (
	"bytes"
	"encoding/base64"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/support/tier"
)

// messageDrawer draws random messages.
type messageDrawer struct{ *rand.Rand }

func (d messageDrawer) oneOf(list ...string) string { return list[d.IntN(len(list))] }

func (d messageDrawer) text(parts ...string) (text string) {
	for range 1 + d.IntN(6) {
		text += d.oneOf(parts...)
	}
	return text
}

func (d messageDrawer) line() string {
	return d.text("a", " ", `"`, ",", ";", "=", "<&>", `\`, "é", "消息", "😀", "\u2028", "'")
}

func (d messageDrawer) attributes() (list []api.TypedAttribute) {
	for _, name := range []string{"A", "a", "b.c", "long", "n-1", strings.Repeat("z", 100)} { // sorted; not all can be headers
		a := api.TypedAttribute{Name: name, Type: d.oneOf("String", "String", "Number", "Binary") + d.oneOf("", "", ".label")}
		switch {
		case d.IntN(2) == 0:
			continue
		case a.IsBinary():
			a.Value = []byte(d.text("\x00", "\xff", "x"))
		case strings.HasPrefix(a.Type, "Number"):
			a.Value = []byte(d.oneOf("17", "-0.5", "1e3", "12345678901234567890123456789"))
		case name == "long":
			a.Value = []byte(strings.Repeat("s", api.MaxHeaderBytes))
		default:
			a.Value = []byte(d.line() + d.oneOf("", "\n", "\r\n\t"))
		}
		list = append(list, a)
	}
	return list
}

// content draws a message. It fails if api.Content has a field for which it knows no values, so that a new field is tested on every path.
func (d messageDrawer) content(t *testing.T, number int) (c api.Content) {
	values := map[string]any{
		"Body":  []byte(fmt.Sprint(number, ":", d.line(), d.oneOf("", " ", "\r\n", "\x00", "\xff\xfe"))),
		"Typed": d.attributes(), "TraceHeader": d.line(), "Subject": d.line(), "Structure": api.JSONStructure,
		"GroupID": d.text("g", `"`, ",", "="), "DedupID": fmt.Sprint(number, d.text("d", `\`, ",")), "Priority": api.Priority(d.IntN(api.Priorities)),
		"Sender": "", "Sequence": uint64(0), "Copy": "", "DedupScope": "", // only the service sets them
	}
	for _, field := range reflect.VisibleFields(reflect.TypeOf(c)) {
		if field.Anonymous {
			continue
		}
		require.Contains(t, values, field.Name, "api.Content has a new field; draw values for it here")
		if field.Name == "Body" || d.IntN(2) == 0 {
			reflect.ValueOf(&c).Elem().FieldByIndex(field.Index).Set(reflect.ValueOf(values[field.Name]))
		}
	}
	if c.Structure != "" {
		c.Body = api.Payload(map[string]string{"default": fmt.Sprint(number, d.line())})
	}
	return c
}

// flagsFor returns the flags of cmq send for everything in a message but its body.
func flagsFor(c *api.Content) []string {
	args := []string{"--group", c.GroupID, "--dedup-id", c.DedupID, "--priority", c.Priority.String()}
	for _, a := range c.Typed {
		value := string(a.Value)
		if a.IsBinary() {
			value = base64.StdEncoding.EncodeToString(a.Value)
		}
		args = append(args, "--attribute", a.Name+":"+a.Type+"="+value)
	}
	system, _ := api.ReadPayload[map[string]string](api.Payload(c.SystemAttributes))
	for name, text := range system {
		args = append(args, "--system-attribute", name+"="+text)
	}
	return args
}

// asCSV converts JSON lines to a table with a column for each member.
func asCSV(t *testing.T, lines string) string {
	var head []string
	var objects []map[string]json.RawMessage
	for line := range strings.Lines(lines) {
		object, err := api.ReadPayload[map[string]json.RawMessage]([]byte(line))
		require.NoError(t, err)
		for name := range object {
			head = append(head, name)
		}
		objects = append(objects, object)
	}
	slices.Sort(head)
	rows := [][]string{slices.Compact(head)}
	for _, object := range objects {
		row := make([]string, len(rows[0]))
		for i, name := range rows[0] {
			if json.Unmarshal(object[name], &row[i]) != nil {
				row[i] = string(object[name])
			}
		}
		rows = append(rows, row)
	}
	var table bytes.Buffer
	require.NoError(t, csv.NewWriter(&table).WriteAll(rows))
	return table.String()
}

// exportedByReconcile returns the output of cmq site reconcile --export for a report that has these messages.
func (n memoryNode) exportedByReconcile(messages []api.Message) string {
	answer := adminapi.Reconciled{Site: &adminapi.ReconcileSite{Forced: true}}
	for _, m := range messages {
		entry := api.ReportEntry{Kind: api.OnlyAtOldSite, Account: "1", Queue: "q", ID: m.ID, Sent: m.Enqueued, Due: m.Enqueued, Bytes: len(m.Body),
			NewSite: api.NewSiteNeverReceived}
		answer.Page.Entries = append(answer.Page.Entries, api.ReportEntryWithMessage{ReportEntry: entry, AccountName: "first", Body: m.Body, Attributes: m.Attributes})
	}
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(answer) }))
	defer site.Close()
	return n.run("site", "reconcile", "--export", "-", "--admin", site.URL)
}

func (n memoryNode) pipe(stdin string, args ...string) (stderr string) {
	n.t.Helper()
	code, _, errs := n.try(stdin, args...)
	require.Equal(n.t, exit.OK, code, "%v: %s", args, errs)
	return errs
}

// stored returns a queue's messages as a backup has them, which involves none of the code that writes messages out.
func stored(t *testing.T, dir, queue string) (messages []api.Message) {
	from := backup.Queue{Name: queue, Generation: backup.Newest, Temp: t.TempDir()}
	require.NoError(t, backup.Messages(t.Context(), backup.Dir(dir), from, func(m *api.Message, _ api.State, _ api.IDSalt) error {
		messages = append(messages, api.Message{ID: m.ID, Enqueued: m.Enqueued, Body: bytes.Clone(m.Body), Attributes: api.PackedFrom(bytes.Clone(m.Attributes.Bytes()))})
		return nil
	}))
	return messages
}

// TestMessagesSurviveEveryRoundTrip writes random messages out and in again on each path, and compares what the queues then store.
func TestMessagesSurviveEveryRoundTrip(t *testing.T) {
	for seed := range tier.Size[uint64](1, 8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { checkRoundTrips(t, messageDrawer{rand.New(rand.NewPCG(seed, 0))}) })
	}
}

func checkRoundTrips(t *testing.T, d messageDrawer) {
	n, dir := memoryNode{cmqtest.Start(t), t}, t.TempDir()
	queues := strings.Fields("flags peek csv receive tcp backup reconcile")
	for _, queue := range append(queues, "subscribed") {
		n.run("queue", "create", queue, "--dedup-window", "5m")
	}
	n.run("topic", "create", "topic")
	n.run("subscription", "create", "topic", "all", "--queue", "subscribed")
	n.run("queue", "create", "windowless")
	n.run("subscription", "create", "topic", "windowless", "--queue", "windowless")
	var want []api.Content
	for i := range 32 {
		want = append(want, d.content(t, i))
		n.pipe(string(want[i].Body), append([]string{"send", "flags"}, flagsFor(&want[i])...)...)
	}
	n.run("backup", "create", dir)

	peeked := n.run("queue", "peek", "flags", "--all", "-o", "json")
	n.pipe(peeked, "send", "peek", "--jsonl")
	n.pipe(asCSV(t, peeked), "send", "csv", "--csv")
	n.run("send", "receive", "--jsonl", "--resume", "--file", fileWith(t, n.run("receive", "peek", "--limit", "99", "-o", "json")))
	n.pipe(n.run("receive", "csv", "--limit", "99", "-o", "json", "--endpoint", n.TCPEndpoint()), "send", "tcp", "--jsonl", "--endpoint", n.TCPEndpoint())
	n.pipe(n.run("backup", "messages", dir, "flags"), "send", "backup", "--jsonl")
	n.pipe(n.exportedByReconcile(stored(t, dir, "flags")), "send", "reconcile", "--jsonl")

	// A subscription unpacks a structured body, and passes a deduplication id only to a queue with a window.
	var published, withoutIDs []api.Content
	var lines string
	for line := range strings.Lines(peeked) {
		if !strings.Contains(line, "MessageStructure") {
			lines += line
		}
	}
	for _, c := range want {
		if c.Structure == "" {
			published = append(published, c)
			c.DedupID = ""
			withoutIDs = append(withoutIDs, c)
		}
	}
	n.pipe(lines, "topic", "publish", "topic", "--jsonl")
	for _, queue := range []string{"subscribed", "windowless"} {
		var received string
		for strings.Count(received, "\n") < len(published) {
			received += n.run("receive", queue, "--limit", "99", "--wait", "30s", "-o", "json")
		}
	}

	n.run("backup", "create", dir)
	check := func(queue string, want []api.Content) {
		var got []api.Content
		for _, m := range stored(t, dir, queue) {
			got = append(got, m.Content())
		}
		byBody := func(a, b api.Content) int { return bytes.Compare(a.Body, b.Body) }
		require.Equal(t, slices.SortedFunc(slices.Values(want), byBody), slices.SortedFunc(slices.Values(got), byBody), "path %s", queue)
	}
	for _, queue := range queues {
		check(queue, want)
	}
	check("subscribed", published)
	check("windowless", withoutIDs)
}
