//go:build integration

package cli_test

import (
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/settings"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
)

func TestCommandsUseTheWiderRangesOfALaterServer(t *testing.T) {
	widen := func(l *api.Limits) {
		for _, r := range []*api.Range{&l.TopicRetention, &l.MsgRetentionSeconds, &l.VisibilityTimeout, &l.MaxReceiveCount} {
			r.Max *= 2
		}
		l.TagLength *= 2
	}
	limits := api.DefaultLimits()
	widen(&limits)
	backend := frontend.NewBackend(frontendtest.New(t, clock.Real(), widen))
	server := serveBuffered(cmqhttp.New(cmqhttp.Config{Backend: backend, Keys: frontendtest.OneKey("AKIDa", "b", "me"), Limits: limits}))
	defer server.Close()
	run := func(line string) string { return mustRun(t, server.URL, strings.Fields(line)...) }
	run("apply -f " + fileWith(t, `queues: {d: {}, q: {retention: 20d, dead-letter: d, max-receives: 2000}}
topics: {t: {retention: 20d, subscriptions: {s: {queue: d}}}}`))
	require.Contains(t, run("topic show t -o json"), "1728000")
	require.Empty(t, run("diff -f "+fileWith(t, run("export"))))
	run("topic publish t --csv --file " + fileWith(t, "body,tag\nx,seventeen-letters\n"))
	run("send q x")
	run("receive q --visibility-timeout 13h")
}

func TestCommandsPassOnUnknownFormsOfIDs(t *testing.T) {
	f, server := newFakeService(t)
	var sent atomic.Bool
	f.intercept = func(form url.Values) object {
		hasID := strings.Contains(form.Get("msgId")+form.Get("msgIds"), "later-form")
		if hasID {
			sent.Store(true)
		}
		response := object{"jobInfo": object{"jobId": "7", "state": "done", "notDeadMsgNum": 0}}
		if hasID && form.Get("Action") == "PeekMessage" {
			response["msgInfoList"] = []object{{"msgId": "19", "state": "ready"}}
		}
		return response
	}
	for line, want := range map[string]int{
		"message delete q later-form":                                 exit.OK,
		"message cancel q 19 later-form":                              exit.OK,
		"queue peek q --id later-form":                                exit.OK,
		"queue resend q later-form --keep":                            exit.OK,
		"queue move-messages q other --id later-form":                 exit.OK,
		"queue move-messages q other --id later-form,without-message": exit.Failure,
		"trace later-form":                                            exit.Failure, // it has no events
	} {
		code, _, errs := call(t, server, "", strings.Fields(line)...)
		assert.Equal(t, want, code, "%s: %s", line, errs)
		assert.True(t, sent.Swap(false), line)
	}
}

func TestValuesThatTheServerRefusesAreUsageErrors(t *testing.T) {
	r := newDeadLetterRig(t)
	id := strings.TrimSpace(r.run("send left x"))
	for line, want := range map[string]string{
		"message delete left x":                              "is not a message id",
		"message delete left 0":                              "is not a message id",
		"message delete left " + id + " x":                   "is not a message id",
		"message cancel left x":                              "is not a message id",
		"queue resend failed x":                              "is not a message id",
		"trace x":                                            "is not a message id",
		"queue peek left --id x":                             "is not a message id",
		"queue rewind left --id x":                           "is not a message id",
		"queue rewind left --position 7":                     "not a valid position",
		"queue delete-messages left --yes --id x":            "is not a message id",
		"queue delete-messages left --yes --id ,":            "is not a message id",
		"queue delete-messages left --yes --id " + id + ",x": "is not a message id",
		"queue delete-messages left --yes --reason job":      "is not a reason",
		"queue delete-messages left --yes --group é":         "is not valid",
		"queue peek left --group é":                          "is not valid",
		"queue groups left --group é":                        "is not valid",
		"queue redrive failed --rate 2000000":                "--rate must be between",
		"release left 1 --delay 13h":                         "between 0s and 12h",
		"receive left --visibility-timeout 13h":              "between 1s and 12h",
	} {
		code, _, errs := call(t, r.server, "", strings.Fields(line)...)
		assert.Equal(t, exit.Usage, code, "%s: %s", line, errs)
		assert.Contains(t, errs, want, line)
	}
	r.run("topic create t")
	r.fails("subscription create t s --queue left"+strings.Repeat(" --filter-header a", 17), "the maximum is 16 filters")
	require.Equal(t, 1, r.count("left"))
}

func TestApplyChangesNothingIfTheServerRefusesARange(t *testing.T) {
	server := newHTTPServer(t)
	before := mustRun(t, server, "export")
	files := []string{
		"queues: {d: {}, q: {dead-letter: d, max-receives: 1001}}",
		"queues: {d: {}, q: {awaited-dead-letter: e, max-receives: 1001}}",
		"queues: {d: {}, q: {dead-letter: d, max-ttl: 13h}}",
		"topics: {t: {retention: 0s}}",
	}
	for file, table := range map[string]api.SettingTable{
		"queues: {d: {}, q: {transactional: true, SETTING}}":                      settings.QueueTable(),
		"topics: {d: {}, t: {SETTING}}":                                           settings.TopicTable(),
		"topics: {t: {subscriptions: {s: {http: 'http://127.0.0.1/', SETTING}}}}": settings.SubscriptionTable(),
	} {
		for _, row := range table {
			value := ": 2000000000"
			if row.Type == api.SecondsSetting {
				value += "s"
			}
			if row.Type <= api.SecondsSetting && row.Choices == nil {
				files = append(files, strings.Replace(file, "SETTING", row.Flag+value, 1))
			}
		}
	}
	for _, file := range files {
		for _, command := range []string{"diff", "apply"} {
			code, _, errs := call(t, server, "", command, "-f", fileWith(t, file))
			assert.Equal(t, exit.Usage, code, file)
			assert.Contains(t, errs, "is out of range", file)
		}
	}
	_, _, errs := call(t, server, "", "apply", "-f",
		fileWith(t, "topics: {t: {subscriptions: {s: {http: 'http://127.0.0.1/', push-secret: hunter2}}}}"))
	require.NotContains(t, errs, "hunter2")
	require.Equal(t, before, mustRun(t, server, "export"))
}
