//go:build integration

package cli_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// devShell runs commands with the variables that cmq dev tells the user to export.
type devShell struct {
	t       *testing.T
	environ []string
}

func newDevShell(t *testing.T, r *devRun) *devShell {
	_, line, _ := strings.Cut(r.out.String(), "export CMQ_")
	line, _, _ = strings.Cut("CMQ_"+line, "\n")
	return &devShell{t, strings.Fields(strings.ReplaceAll(line, "'", ""))}
}

func (p *devShell) run(line string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	a := &app.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errs, Environ: append([]string{"HOME=/nowhere"}, p.environ...)}
	return cli.Run(p.t.Context(), a, cli.StartNode, strings.Fields(line)), out.String(), errs.String()
}

// succeeds runs a command, and requires that it succeeds and prints the texts.
func (p *devShell) succeeds(line string, texts ...string) string {
	p.t.Helper()
	code, out, errs := p.run(line)
	require.Equal(p.t, exit.OK, code, "%s: %s", line, errs)
	for _, text := range texts {
		require.Contains(p.t, out, text, line)
	}
	return out
}

func (p *devShell) fails(line string, code int, text string) {
	p.t.Helper()
	got, _, errs := p.run(line)
	require.Equal(p.t, code, got, "%s: %s", line, errs)
	require.Contains(p.t, errs, text, line)
}

// shards lists the replica sets of a queue's shards, with the suffix s for a sealed shard.
func (p *devShell) shards(name string) string {
	p.t.Helper()
	var l adminapi.Layout
	require.NoError(p.t, json.Unmarshal([]byte(p.succeeds("queue shards -o json "+name)), &l))
	return strings.Join(output.Map(l.Shards, func(s adminapi.Shard) string { return fmt.Sprint(s.Set, map[bool]string{true: "s"}[s.Sealed]) }), " ")
}

// TestManualPlacement runs all placement commands on three real nodes, with only the variables that cmq dev prints.
func TestManualPlacement(t *testing.T) {
	t.Parallel()
	withDev(t, t.TempDir(), func(at servercmd.NodeAddrs, r *devRun) {
		p := newDevShell(t, r)
		p.succeeds("cluster moves", "no current or recent moves")
		p.succeeds("queue create orders --max-in-flight 50")
		p.succeeds("queue create steps --max-in-flight 1")
		p.succeeds("queue create wide")
		p.succeeds("cluster plan", "replicas: no replica moves", "queues and topics: no split, move or merge is planned")
		p.succeeds("queue split wide --to 2,3")
		p.succeeds("topic create events --rewind 1h")
		p.succeeds("subscription create events all --queue nowhere")
		p.succeeds("topic publish events a b")
		p.succeeds("send orders a b c")
		p.succeeds("send steps a b")
		require.Equal(t, "1 2", p.shards("orders")+" "+p.shards("steps"))

		for line, words := range map[string]string{"queue move o": "orders\n", "cluster empty 2": "2\n", "queue split orders --to 2,": "2,1\n2,3\n",
			"cluster moves cancel o": ""} {
			require.Equal(t, words+":4\n", p.succeeds("__completeNoDesc "+line), line)
		}
		checkBadPlacementsAreRefused(p)
		checkManualSealing(p)
		checkManualCopying(p)
		checkCopyOfAllShards(p)
		checkRetryAfterLostResponse(p, at.Admin)
		checkEmptyingASet(p)

		p.succeeds("cluster moves", "events (topic)", "move by copying", "split", "merge", "finished after", "an operator asked for it")
		p.succeeds("audit list --only changes", "Relocate", "Pin", "Unpin")
		require.EventuallyWithT(t, func(t *assert.CollectT) { // loads are reported every few seconds
			_, out, errs := p.run("cluster plan")
			require.Contains(t, out, "merge queue wide of account first from sets 2, 3 to set", errs)
		}, time.Minute, 50*time.Millisecond)
		p.succeeds("cluster plan -o json", `"planned"`, `"verb": "merge"`, "its 2 shards together use")
		p.succeeds("queue shards wide", " %")
		require.Equal(t, "a\nb\n", p.succeeds("receive steps --delete --body")+p.succeeds("receive steps --delete --body"))
	}, "--nodes", "3")
}

func checkBadPlacementsAreRefused(p *devShell) {
	for line, text := range map[string]string{
		"queue move orders":                           "--to SET is missing",
		"queue move orders shelf":                     "cmq queue move-messages orders shelf",
		"queue move orders --to two":                  `"two" is not the number of a replica set`,
		"queue move orders --to 0":                    "set 0 stores only the metadata",
		"queue move orders --to 2 --copy --seal":      "exclude each other",
		"queue move orders --to 2 --secret-id AKIDa":  "an operator command",
		"queue split orders --shards 1":               "--shards must be between 2 and 32",
		"queue split orders --shards 2 --to 1,2":      "exclude each other",
		"cluster empty all":                           `"all" is not the number of a replica set`,
		"cluster moves stop orders":                   "unknown command",
		"queue move orders --to 2 --operator-id only": "must be used together",
	} {
		p.fails(line, exit.Usage, text)
	}
	var key printedKey
	require.NoError(p.t, json.Unmarshal([]byte(p.succeeds("key create -o json")), &key))
	for line, text := range map[string]string{
		"queue move order --to 2":              `has no queue order; did you mean "orders"?`,
		"queue split events":                   "a topic has that name",
		"topic move orders --to 2":             "has no topic orders",
		"queue shards orders --account nobody": "there is no account nobody",
		"queue move orders --to 9":             "there is no set 9 for messages; choose from sets 1, 2, 3",
		"queue move orders --to 2,3":           "a move needs exactly one destination set",
		"queue move orders --from 2 --to 3":    "has no shard on set 2; it is on set 1",
		"queue move steps --to 1 --seal":       "keeps the order of its messages",
		"queue split steps":                    "cmq queue move steps --to SET",
		"queue split orders --shards 4":        "the cluster has only 3 sets",
		"queue split orders --to 2":            "cmq queue merge orders",
		"queue split orders --to 2,2":          "set 2 is named twice",
		"cluster empty 1 2 3":                  "there is no other set to move",
		"cluster empty 1 2 --to 2":             "set 2 cannot be both a set to empty and a destination",
		"cluster empty 1 --to 1":               "both a set to empty and a destination",
		"queue pin orders --operator-id " + key.SecretID + " --operator-key " + key.SecretKey: "this key is not an operator key",
	} {
		p.fails(line, exit.Failure, text)
	}
}

func checkManualSealing(p *devShell) {
	t := p.t
	p.succeeds("queue move orders --to 2 --pin --dry-run", "by sealing", "maxInFlight of 50 applies to each shard", "shard 1 on set 2 is created",
		"shard 0 on set 1 is sealed (accepts no more sends): it keeps its 3 messages", "nothing was changed")
	require.NotContains(t, p.succeeds("queue shards orders"), "pinned")
	p.succeeds("queue move orders --to 1", "nothing to do: queue orders is on set 1")
	p.succeeds("queue move orders --to 2 --pin", "finished in", "is on set 2, and pinned; a sealed shard on set 1 still has 3 messages")
	p.succeeds("queue move orders --from 1 --to 2", "nothing to do")
	p.fails("queue move orders --from 1 --to 3", exit.Failure, "already sealed (it accepts no new messages); use --copy")

	p.succeeds("queue split orders --shards 3", "shard 0 on set 1 receives new messages again", "is on sets 1, 2, 3")
	p.succeeds("queue split orders", "nothing to do")
	p.succeeds("queue pin orders", "is on sets 1, 2, 3, and pinned")
	p.fails("queue move orders --to 3", exit.Failure, "choose the shard to move with --from")
	p.succeeds("queue merge orders", "shard 2 on set 3 is sealed (accepts no more sends); it is empty and will be retired", "is on set 1, and pinned") // the set that has the messages
	p.succeeds("queue merge orders", "nothing to do")
	p.succeeds("cluster moves cancel orders", "no move, split or merge is in progress")
	require.NotContains(t, p.succeeds("queue unpin orders"), "pinned")
}

func checkManualCopying(p *devShell) {
	p.succeeds("queue move steps --to 3", "by copying, because the queue keeps the order", "copied with its 2 messages", "queue steps is on set 3")
	require.Equal(p.t, "3", p.shards("steps"))
	p.succeeds("topic move events --to 3", "the 2 messages that they have to deliver", "topic events is on set 3",
		"its rewind window is copied too; messages in it: 2")
	var l adminapi.Layout
	require.NoError(p.t, json.Unmarshal([]byte(p.succeeds("topic move events --to 1 -o json")), &l))
	require.Equal(p.t, "finished", l.Relocation.Stage)
	require.EqualValues(p.t, 1, l.Shards[0].Set)
	require.EqualValues(p.t, 2, l.Shards[0].Load.Messages)
	p.succeeds("topic pin events", "topic events is on set 1, and pinned")
	require.Regexp(p.t, `active +2 +0 +2 `, p.succeeds("topic shards events", "pinned"), "2 are waiting, and 2 rewindable")
	require.NotContains(p.t, p.succeeds("topic unpin events"), "pinned")
}

// checkCopyOfAllShards moves a queue that has a sealed shard with a message, a shard with a rewindable message, and an active shard.
func checkCopyOfAllShards(p *devShell) {
	p.succeeds("queue create layers --rewind 1h")
	p.succeeds("queue move layers --to 1 --copy --pin")
	p.succeeds("send layers a")
	p.succeeds("receive layers --delete")
	p.succeeds("queue move layers --to 2", "it keeps its 1 deleted message kept for rewind")
	p.succeeds("queue shards layers", "a sealed shard on set 1 still has 1 deleted message kept for rewind")
	p.succeeds("send layers b")
	p.succeeds("queue move layers --to 3")
	p.succeeds("send layers c d")
	_, newest, _ := p.run("queue peek layers --tail --body")
	require.Equal(p.t, "d\nc\nb\n", newest)
	_, _, errs := p.run("queue peek layers")
	require.Contains(p.t, errs, "several shards")

	p.succeeds("queue move layers --to 3 --copy", "from sets 1, 2 to set 3", "2 sealed shards on set 3 still have 1 message and 1 deleted message kept for rewind")
	p.succeeds("queue move layers --to 3 --copy", "nothing to do")
	p.succeeds("queue move layers --from 3 --to 2 --copy --no-wait", "shard 0 on set 3", "shard 1 on set 3", "only shard 2 is being copied; to copy the other 2 on set 3")
	p.succeeds("queue move layers --from 3 --to 2 --copy", "finished in")
	require.Equal(p.t, "2s 2s 2", p.shards("layers"))
}

// checkRetryAfterLostResponse: the node accepts the change and fails before it responds. The command learns the result from the
// other nodes.
func checkRetryAfterLostResponse(p *devShell, admin string) {
	var posts atomic.Int32
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: admin})
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.RemoteAddr = "" // so that the request is not marked as forwarded
		switch posts.Add(1) {
		case 1:
			proxy.ServeHTTP(w, r)
			return
		case 2:
			proxy.ServeHTTP(httptest.NewRecorder(), r)
		}
		panic(http.ErrAbortHandler)
	}))
	defer failing.Close()
	// The list also has the retirements of other queues' shards, but only while they are in progress.
	before := strings.Count(p.succeeds("cluster moves"), " steps ")
	p.succeeds("queue move steps --to 1 --admin "+failing.URL, "queue steps is on set 1")
	require.Equal(p.t, before+1, strings.Count(p.succeeds("cluster moves"), " steps "))
}

func checkEmptyingASet(p *devShell) {
	var key printedKey
	p.succeeds("account create shop")
	require.NoError(p.t, json.Unmarshal([]byte(p.succeeds("key create --account shop -o json")), &key))
	p.succeeds("queue create carts --secret-id " + key.SecretID + " --secret-key " + key.SecretKey)
	p.fails("queue merge carts", exit.Failure, "select that account with --account")
	p.succeeds("queue move carts --account shop --to 1 --copy", "queue carts of account ")
	p.succeeds("queue shards orders", "queue orders of account first")

	p.succeeds("cluster empty 1 --dry-run", "carts", "orders", "steps", "events (topic)", "records of usage and audit", "nothing was changed")
	p.succeeds("cluster empty 1 --to 2", "4 of 4: topic events", "no queue or topic is on set 1", "records of usage and audit")
	require.Equal(p.t, "2 2", p.shards("steps")+" "+p.shards("carts --account shop"))
	p.succeeds("cluster empty 1", "no queue or topic is on set 1")
}

func TestNowhereToMoveWithOneSet(t *testing.T) {
	withDev(t, t.TempDir(), func(_ servercmd.NodeAddrs, r *devRun) {
		p := newDevShell(t, r)
		p.succeeds("queue create orders")
		for _, line := range []string{"queue move orders --to 2", "queue split orders", "cluster empty 1"} {
			p.fails(line, exit.Failure, "the cluster has only one replica set for messages")
		}
		p.succeeds("queue merge orders", "nothing to do")
	})
}

// TestRelocationWaitOutcomes uses a fake node, for responses that real nodes cannot be made to give at a chosen moment.
func TestRelocationWaitOutcomes(t *testing.T) {
	type step func(http.ResponseWriter)
	at := func(stage string, change ...func(*adminapi.Relocation)) *adminapi.Relocation {
		r := &adminapi.Relocation{
			Account: "7", Name: "q", Verb: "move", Method: "copying", Stage: stage, Why: "set 2 has no room",
			From: []adminapi.Shard{{Set: 1}}, To: []adminapi.Shard{{Set: 2}}, Began: time.Unix(10, 0),
		}
		if stage == "finished" || stage == "given up" {
			r.Ended = time.Unix(12, 0)
		}
		for _, f := range change {
			f(r)
		}
		return r
	}
	answer := func(v any) step { return func(w http.ResponseWriter) { json.NewEncoder(w).Encode(v) } }
	refuse := func(status int) step { return func(w http.ResponseWriter) { http.Error(w, "not now", status) } }
	layout := func(r *adminapi.Relocation) step {
		return answer(adminapi.Layout{Subject: at("").Subject, Shards: at("").From, Relocation: r})
	}
	planned, begun, gone := layout(at("planned")), layout(at("begun")), step(func(http.ResponseWriter) { panic(http.ErrAbortHandler) })
	stuck := answer(at("begun", func(r *adminapi.Relocation) { r.Waits = []string{"set 2 has no leader"} }))
	interrupted := func(w http.ResponseWriter) { sendInterrupt(t); stuck(w) } // the response may reach the command before the signal does
	const move, cancel = "queue move q --to 2", "cluster moves cancel q"
	for name, row := range map[string]struct {
		line  string
		steps []step // the last one is repeated
		code  int
		says  string
	}{
		"a retirement is waited for": {move, []step{refuse(423), planned, refuse(423), begun, answer(at("finished")), layout(nil)}, exit.OK, "finished in 2s"},
		"set 0 has no leader":        {move, []step{planned, begun, refuse(503), answer(at("finished")), layout(nil)}, exit.OK, "finished in 2s"},
		"a set is in the way":        {move, []step{planned, begun, stuck, answer(at("finished")), layout(nil)}, exit.OK, "waiting: set 2 has no leader"},
		"it is looked at":            {"queue shards q", []step{layout(at("begun", func(r *adminapi.Relocation) { r.Copied = 3 << 20 }))}, exit.OK, "3.0 MiB so far"},
		"it was under way":           {move, []step{begun, begun, answer(at("finished")), layout(nil)}, exit.OK, "already in progress"},
		"it is not waited for":       {move + " --no-wait", []step{planned, begun, gone}, exit.OK, "in progress: move queue q from set 1 to set 2"},
		"given up": {move, []step{planned, begun, answer(at("given up"))}, exit.Failure,
			"aborted: set 2 has no room; it is still on set 1"},
		"deleted": {move, []step{planned, begun, answer(at("given up", func(r *adminapi.Relocation) { r.Why = "it was deleted" }))},
			exit.Failure, "aborted: it was deleted\n"},
		"refused after all":         {move, []step{planned, refuse(409)}, exit.Failure, "not now"},
		"nobody answers the change": {move, []step{planned, gone}, exit.Unreachable, "may have begun anyway"},
		"nobody answers later":      {move, []step{planned, begun, gone}, exit.Unreachable, "continues without this command"},
		"Ctrl-C":                    {move, []step{planned, begun, interrupted, stuck}, exit.Interrupted, "cmq cluster moves cancel q --account 7 --admin"},
		"cancelled":                 {cancel, []step{begun, answer(at("given up"))}, exit.OK, "cancelled: queue q is on set 1"},
		"cancelled too late":        {cancel, []step{begun, answer(at("finished"))}, exit.Failure, "too late: the move is finished, and queue q is on set 2"},
	} {
		var mu sync.Mutex
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			next := row.steps[0]
			row.steps = row.steps[min(1, len(row.steps)-1):]
			next(w)
		}))
		var out bytes.Buffer
		a := &app.App{Stdout: &out, Stderr: &out}
		if row.code == exit.Unreachable {
			a.WaitTimeout = time.Nanosecond
		}
		code := cli.Run(t.Context(), a, cli.StartNode, append(strings.Fields(row.line), "--admin", node.URL))
		node.Close()
		require.Equal(t, row.code, code, "%s: %s", name, &out)
		require.Contains(t, out.String(), row.says, name)
		if name == "refused after all" {
			require.NotContains(t, out.String(), "is copied")
		}
	}
}
