package push

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// failingTarget fails with the given failure, and records what it was asked to deliver.
type failingTarget struct{ failure *Failure }

func (s failingTarget) Deliver(_ context.Context, d *Delivery) error {
	d.Record.Sent = string(d.Message.Body)
	if s.failure == nil {
		d.Record.Status = 204
		return nil
	}
	d.Record.Status = s.failure.Status
	return s.failure
}

// recordingTarget records the ids of the messages that it gets.
type recordingTarget struct{ ids map[api.MsgID]bool }

func (n recordingTarget) Deliver(_ context.Context, d *Delivery) error {
	n.ids[d.Message.ID] = true
	return nil
}

// Each test message has a new id, so an endpoint that deduplicates by id sees all of them.
func TestTrialsDiffer(t *testing.T) {
	n := recordingTarget{ids: map[api.MsgID]bool{}}
	d := New(Config{Targets: map[api.Protocol]Target{api.ProtocolHTTP: n}, Logger: slog.New(slog.DiscardHandler)})
	defer d.Close(t.Context())
	for range 3 {
		require.True(t, d.Trial(t.Context(), Outlet{Topic: &api.Topic{}, Subscription: &api.Subscription{Protocol: api.ProtocolHTTP}}, nil).Accepted)
	}
	require.Len(t, n.ids, 3)
	require.False(t, n.ids[0])
}

// Each reason has its own advice, and the result contains none of the operator's details.
func TestTrials(t *testing.T) {
	trial := func(p api.Protocol, f *Failure) *api.DeliveryTestResult {
		d := New(Config{Targets: map[api.Protocol]Target{p: failingTarget{f}}, Logger: slog.New(slog.DiscardHandler)})
		defer d.Close(t.Context())
		got := d.Trial(t.Context(), Outlet{Topic: &api.Topic{}, Subscription: &api.Subscription{Protocol: p, Push: api.PushAttributes{Paused: true}}}, []byte("hello"))
		require.Zero(t, d.Stats().Delivered.Load()+d.Stats().Failed.Load())
		return got
	}
	good := trial(api.ProtocolHTTP, nil)
	good.Took = 0
	require.Equal(t, &api.DeliveryTestResult{Accepted: true, Sent: "hello", Status: 204}, good)

	seen := map[string]bool{}
	secret := errors.New("10.1.2.3: secret")
	for _, reason := range []Reason{Invalid, Refused, Unresolved, Unreachable, Certificate, TimedOut} {
		got := trial(api.ProtocolHTTP, &Failure{Reason: reason, Err: secret})
		require.Equal(t, string(reason), got.Reason)
		require.NotContains(t, got.Advice, "secret")
		require.False(t, got.Accepted)
		require.False(t, seen[got.Advice], "%s has the advice of another reason", reason)
		seen[got.Advice] = true
	}
	for status, want := range map[int]string{302: "Redirects are not followed", 308: "Redirects", 401: "credentials", 403: "credentials", 404: "path", 410: "path",
		405: "POST", 413: "body of this size", 415: "content type", 429: "rateLimit", 503: "rateLimit", 500: "endpoint's own log", 204 - 3: "2xx", 101: "2xx"} {
		got := trial(api.ProtocolFunction, &Failure{Reason: Answered, Status: status})
		require.Equal(t, []any{"status", status}, []any{got.Reason, got.Status})
		require.Contains(t, got.Advice, want, "status %d", status)
	}
	for _, p := range []api.Protocol{api.ProtocolMail, api.ProtocolSMS} {
		require.Contains(t, trial(p, &Failure{Reason: Unreachable, Err: secret}).Advice, "Ask the operator")
		require.Contains(t, trial(p, &Failure{Reason: Invalid}).Advice, "spelling")
	}
	require.Equal(t, string(Unconfigured), New(Config{}).Trial(t.Context(), Outlet{Subscription: &api.Subscription{Protocol: "pigeon"}}, nil).Reason)
}
