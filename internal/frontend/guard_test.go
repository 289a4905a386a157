package frontend

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// userKeys is a key store whose keys all belong to one user with the given permissions.
type userKeys struct{ permissions *policy.Permissions }

func (userKeys) Key(id string) (*api.AccessKey, bool) {
	return &api.AccessKey{ID: id, Owner: "me", User: "7", Enabled: true}, true
}
func (userKeys) Revision() uint64                         { return 1 }
func (m userKeys) Permissions(string) *policy.Permissions { return m.permissions }

func (m userKeys) Root(string) *policy.Permissions { return m.permissions }

// unshared is a backend in which no account shares anything.
type unshared struct{ Unguarded }

func (unshared) Shared(string, bool, string) *api.Sharing { return nil }

func (unshared) Creator(account string, _ bool, name string) string {
	return map[string]string{"made": "7", "other": account}[name]
}

func (unshared) Start(api.Caller, string, string, api.Call, func(*api.Reply, error)) api.Pending {
	return api.Answered{}
}

// newUserCaller returns a caller with these policies.
func newUserCaller(t testing.TB, documents ...string) *Caller {
	var all []policy.Policy
	for _, text := range documents {
		d, err := policy.Parse(text, policy.Options{Account: "me"})
		require.NoError(t, err)
		all = append(all, policy.Policy{Document: d})
	}
	principal, refusal := auth.NewVerifier(auth.Config{Keys: userKeys{policy.For("7", all)}}).Connect([]byte("id"), nil, []byte(auth.SignConnect("", "id", "", false)), nil)
	require.Nil(t, refusal)
	return &Caller{Principal: principal}
}

// manyPolicies returns 200 policies, one of which allows sending to q150.
func manyPolicies() (documents []string) {
	for i := range 200 {
		documents = append(documents, fmt.Sprintf(`{"version":"2.0","statement":[{"effect":"allow","action":"cmqqueue:SendMessage","resource":"qcs::cmqqueue:::queueName/uin/*/q%d"}]}`, i))
	}
	return documents
}

// The compiler rejects names in place of a Target. The remaining way around the Guard, a zero Target, must panic.
func TestBackendRejectsZeroTarget(t *testing.T) {
	require.Panics(t, func() { _ = NewBackend(nil).DeleteQueue(t.Context(), Target{}) })
}

// Authorization and the audit check run for every message, so they must not allocate.
func TestAuthorizeDoesNotAllocate(t *testing.T) {
	b := NewBackend(unshared{})
	send := &api.Send{}
	for _, caller := range []*Caller{{Principal: testPrincipal, Audit: new(AuditBuffer)}, newUserCaller(t, manyPolicies()...)} {
		require.Zero(t, testing.AllocsPerRun(100, func() {
			target, denied := b.Authorize(caller, SendMessage, "q150", "")
			if denied != nil || target.Name() != "q150" {
				t.Fail()
			}
			b.Start(target, send, nil)
		}))
	}
}

// A creator policy covers only the resources that the user created. For a resource that does not exist, the request reaches the
// backend, which reports that.
func TestCreatorPolicyCoversOwnResources(t *testing.T) {
	text, err := policy.PresetNamed("QCloudCmqQueueCreaterFullAccess").Text(policy.Scope{})
	require.NoError(t, err)
	b, caller := NewBackend(unshared{}), newUserCaller(t, text)
	for name, allowed := range map[string]bool{"made": true, "missing": true, "other": false} {
		_, denied := b.Authorize(caller, SendMessage, name, "")
		require.Equal(t, allowed, denied == nil, name)
	}
	_, denied := b.Authorize(caller, CreateQueue, "other", "")
	require.Nil(t, denied)
}

// BenchmarkAuthorize measures the cost of authorization per message, for the root user and for a user with 200 statements.
func BenchmarkAuthorize(b *testing.B) {
	for name, caller := range map[string]*Caller{"root": {Principal: testPrincipal}, "user": newUserCaller(b, manyPolicies()...)} {
		b.Run(name, func(b *testing.B) {
			backend := NewBackend(unshared{})
			b.ReportAllocs()
			for b.Loop() {
				backend.Authorize(caller, SendMessage, "q150", "")
			}
		})
	}
}

// A new action needs an entry in package policy, or must be listed among the actions that need no permission.
func TestEveryActionHasAPermission(t *testing.T) {
	for a := CreateQueue; a < ActionEnd; a++ {
		require.Equal(t, a == ListEndpoint || a == TestFilterPolicy, permissions[a] == 0, "%s", a)
	}
}

// sharingBackend shares one queue and one topic. Their settings refer to resources that are not shared.
type sharingBackend struct{ unshared }

func (sharingBackend) Shared(_ string, _ bool, name string) *api.Sharing {
	return &api.Sharing{Owner: "other", Name: name, Preset: "viewer"}
}

func (sharingBackend) QueueAttributes(context.Context, string, string) (*api.Queue, api.ShardStatus, error) {
	return &api.Queue{Name: "q", DeadLetterName: "private"}, api.ShardStatus{}, nil
}

func (sharingBackend) DeadLetterSources(context.Context, string, string, string, int, int) (int, []*api.Queue, error) {
	return 1, []*api.Queue{{Name: "private"}}, nil
}

func (sharingBackend) SubscriptionAttributes(context.Context, string, string, string) (*api.Subscription, int64, error) {
	s := &api.Subscription{Name: "s", Endpoint: "private"}
	s.Push.DeadLetterName = "private"
	return s, 0, nil
}

func (l sharingBackend) ListSubscriptions(ctx context.Context, _, _, _ string, _, _ int) (int, []*api.Subscription, error) {
	s, _, err := l.SubscriptionAttributes(ctx, "", "", "")
	return 1, []*api.Subscription{s}, err
}

func TestSharedResourceHidesOtherResourcesOfItsOwner(t *testing.T) {
	b, ctx := NewBackend(sharingBackend{}), t.Context()
	target, denied := b.Authorize(&Caller{Principal: testPrincipal}, GetQueueAttributes, "q", "")
	require.Nil(t, denied)
	q, _, _ := b.QueueAttributes(ctx, target)
	require.Equal(t, &api.Queue{Name: "q"}, q)
	total, sources, _ := b.DeadLetterSources(ctx, target, "", 0, 10)
	require.Zero(t, total+len(sources))
	_, _, err := b.SubscriptionAttributes(ctx, target)
	require.ErrorIs(t, err, api.ErrSubscriptionNotExist)
	total, list, _ := b.ListSubscriptions(ctx, target, "", 0, 10)
	require.Zero(t, total+len(list))
	_, err = b.Subscribe(ctx, target, api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("q")})
	require.ErrorContains(t, err, "is shared by another account")
}
