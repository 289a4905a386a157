package access

import (
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// failedFeed is a cluster in which the account partner subscribes to shop's topic "events", which it calls "bus". Its
// subscription "feed" has three failed messages. shop may send to partner's queue "inbox".
type failedFeed struct {
	*accessFixture
	operator      *adminapi.Client
	shop, partner *team
}

func startFailedFeed(t *testing.T) *failedFeed {
	s := newAccessFixture(t)
	s.AwaitNewestLevel()
	f := &failedFeed{s, s.Node(1).AdminClient(), newTeam(s.Cluster, "shop"), newTeam(s.Cluster, "partner")}
	_, err := f.shop.sdk.CreateTopic(f.ctx, "events", client.TopicSettings{})
	require.NoError(t, err)
	_, err = f.partner.sdk.CreateQueue(f.ctx, "inbox", client.Settings{MaxMsgSize: new(1024)})
	require.NoError(t, err)
	f.share(adminapi.Share{
		Topic: "events", Owner: f.shop.Number, With: f.partner.Number, As: "bus", Preset: "subscriber",
	})
	f.share(adminapi.Share{Queue: "inbox", Owner: f.partner.Number, With: f.shop.Number, Preset: "producer"})
	feed := client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox", NotifyContentFormat: client.FormatSNSRaw}
	_, err = f.partner.sdk.Topic("bus").Subscribe(f.ctx, "feed", feed)
	require.NoError(t, err)
	for range 3 {
		f.publish()
	}
	f.awaitFailed(3)
	return f
}

func (f *failedFeed) share(share adminapi.Share) {
	mustPost(f.T, f.operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
}

func (f *failedFeed) publish() {
	_, err := f.shop.sdk.Topic("events").Publish(f.ctx, strings.Repeat("x", 2000), client.PublishOptions{})
	require.NoError(f.T, err)
}

func (f *failedFeed) awaitFailed(n int64) {
	f.T.Helper()
	require.Eventually(f.T, func() bool {
		at, err := f.partner.sdk.Topic("bus").Subscription(f.ctx, "feed")
		return err == nil && at.FailedMessages == n && at.MsgCount == 0
	}, nodetest.TestTimeout, time.Second)
}

// send makes one attempt to send to "inbox".
func (f *failedFeed) send(key adminapi.Key, options ...client.Option) error {
	_, err := f.CMQWithKey(1, key, append(options, client.WithRetries(0))...).Queue("inbox").Send(f.ctx, "m")
	return err
}

// requireRefusals checks that every sender gets the advice, and that only partner's administrator learns of "feed".
// condition says when a deletion of its messages helps.
func (f *failedFeed) requireRefusals(sender adminapi.Key, kind error, advice, condition string) {
	const named = "have failed in subscription feed of topic bus; " +
		"repair its destination and run: cmq subscription redrive bus feed"
	t := f.T
	require.Eventually(t, func() bool {
		err := f.send(f.partner.key)
		return errors.Is(err, kind) && strings.Contains(err.Error(), named)
	}, nodetest.TestTimeout, time.Second)
	require.ErrorContains(t, f.send(f.partner.key, client.WithTCP()), named)
	require.ErrorContains(t, f.send(f.partner.key),
		"only if "+condition+", delete them with: cmq subscription delete-messages bus feed")

	aws := f.AWS(1)
	aws.KeyID = f.partner.key.ID
	aws.Secret = f.partner.key.Secret
	_, text, err := aws.Post(f.ctx, "sqs", "Action=SendMessage&Version=2012-11-05&QueueUrl=inbox&MessageBody=m")
	require.NoError(t, err)
	require.Contains(t, text, named)

	page := f.body(f.signIn(f.partner.key).PostForm(f.console()+"queue/inbox/send", url.Values{"body": {"m"}}))
	require.True(t, strings.Contains(page, named), "the console")

	for _, key := range []adminapi.Key{f.shop.key, sender} {
		err := f.send(key)
		require.ErrorIs(t, err, kind)
		require.ErrorContains(t, err, advice)
		require.NotContains(t, err.Error(), "feed")
	}
}

func (f *failedFeed) newSender() adminapi.Key {
	return newUserKey(f.T, f.operator, "partner", "sender", adminapi.Grant{Policy: "sender"})
}

func TestFailedMessagesCountTowardsTheQuotaOfTheirSubscriber(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		f := startFailedFeed(t)
		for _, x := range []*team{f.shop, f.partner} {
			limit := adminapi.AccountChange{Do: "limit", Account: x.Number, Quotas: adminapi.Quotas{Messages: 2}}
			mustPost(t, f.operator, adminapi.ChangeAccount, limit)
		}
		<-time.After(5 * time.Second) // virtual time for a count
		f.requireRefusals(f.newSender(), client.ErrHeapFull, "raise the quota",
			"that brings the account below its quota")
		f.publish()
		f.awaitFailed(4)

		deleted, err := f.partner.sdk.Topic("bus").DeleteFailed(f.ctx, "feed", client.FailedOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 4, deleted)
		require.Eventually(t, func() bool { return f.send(f.partner.key) == nil }, nodetest.TestTimeout, time.Second)
	})
}

func TestFailedMessagesAreNamedAndRedrivenOnAFullDisk(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		f := startFailedFeed(t)
		sender := f.newSender()
		disk := f.Machine(1).Disk
		disk.SetBudget(disk.Used() * 21 / 20)
		f.requireRefusals(sender, client.ErrDiskFull, "cmq cluster status",
			"cmq cluster status shows that they fill the disks")

		redriven, err := f.partner.sdk.Topic("bus").RedriveFailed(f.ctx, "feed", client.FailedOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 3, redriven)
		require.NoError(t, f.shop.sdk.Topic("events").Unsubscribe(f.ctx, "feed"))
	})
}

func TestSubscriberChangesOnlyItsOwnFailedMessages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		f := startFailedFeed(t)
		third := newTeam(f.Cluster, "third")
		f.share(adminapi.Share{Topic: "events", Owner: f.shop.Number, With: third.Number, Preset: "subscriber"})
		_, err := third.sdk.Topic("events").DeleteFailed(f.ctx, "feed", client.FailedOptions{})
		require.ErrorIs(t, err, client.ErrNotSubscribed)

		own := client.Subscription{Protocol: client.ToQueue, Endpoint: "q"}
		_, err = f.shop.sdk.Topic("events").Subscribe(f.ctx, "own", own)
		require.NoError(t, err)
		bus := f.partner.sdk.Topic("bus")
		for _, name := range []string{"own", ".history"} {
			_, err = bus.DeleteFailed(f.ctx, name, client.FailedOptions{})
			require.Error(t, err, name)
			_, err = bus.Peek(f.ctx, name, client.PeekOptions{})
			require.ErrorIs(t, err, client.ErrNoRights, name)
			_, err = bus.DeleteWaiting(f.ctx, name, client.WaitingOptions{})
			require.ErrorIs(t, err, client.ErrNoRights, name)
		}
		f.awaitFailed(3)
	})
}
