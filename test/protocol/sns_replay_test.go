package protocol

import (
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const archiveForAWeek = `{"MessageRetentionPeriod": 7}`

func replayPolicy(from time.Time) string {
	return `{"PointType":"Timestamp","StartingPoint":"` + from.UTC().Format(time.RFC3339) + `"}`
}

// archive gives the topic "t" an ArchivePolicy, and publishes the bodies. It returns a ReplayPolicy for all of them.
func (r *snsRig) archive(bodies ...string) string {
	r.ok("SetTopicAttributes", setting(topicT, "ArchivePolicy", archiveForAWeek)...)
	for _, body := range bodies {
		r.ok("Publish", "TopicArn", topicT, "Message", body)
	}
	return replayPolicy(r.now().Add(-time.Hour))
}

// receiveReplayed is receive for a replay that has just started. If the topic's leader has not applied the new
// subscription to its metadata yet, the replay pauses for a few milliseconds, and awaitIdle does not wait for that.
func (r *snsRig) receiveReplayed(queue string, n int) []receivedMessage {
	r.t.Helper()
	arrived := func() bool { return r.sqs.attributes(queue)["ApproximateNumberOfMessages"] == strconv.Itoa(n) }
	require.Eventually(r.t, arrived, 30*time.Second, time.Millisecond, "%s does not get %d messages", queue, n)
	return r.receive(queue, n)
}

func TestSNSArchivePolicyIsTheRewindWindow(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		create := named("a.fifo", "FifoTopic", "true", "ArchivePolicy", archiveForAWeek)
		arn := r.ok("CreateTopic", create...).Result.TopicARN
		r.ok("CreateTopic", create...)
		r.ok("CreateTopic", named("a.fifo", "FifoTopic", "true", "ArchivePolicy", `{"MessageRetentionPeriod":"7"}`)...)
		r.fails(badParameter, "CreateTopic", named("a.fifo", "FifoTopic", "true", "ArchivePolicy", `{"MessageRetentionPeriod":"1"}`)...)
		require.Equal(t, archiveForAWeek, r.topic(arn)["ArchivePolicy"])
		beginning, err := time.Parse(time.RFC3339, r.topic(arn)["BeginningArchiveTime"])
		require.NoError(t, err)
		require.WithinDuration(t, r.now(), beginning, time.Minute)

		for _, bad := range []string{"{", "7", `{"Days":7}`, `{"MessageRetentionPeriod":0}`, `{"MessageRetentionPeriod":"1.5"}`} {
			r.fails(badParameter, "SetTopicAttributes", setting(arn, "ArchivePolicy", bad)...)
		}
		tooLong := setting(arn, "ArchivePolicy", `{"MessageRetentionPeriod":"16"}`)
		require.Contains(t, r.fails(badParameter, "SetTopicAttributes", tooLong...), "from 1 to 15")

		r.ok("SetTopicAttributes", setting(arn, "ArchivePolicy", "{}")...)
		require.NotContains(t, r.topic(arn), "ArchivePolicy")
		require.NotContains(t, r.topic(arn), "BeginningArchiveTime")
	})
}

func TestSNSRefusesToDeleteATopicWithAnArchive(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		const invalidState = "400 InvalidState"
		policy := r.archive("1")
		refusal := r.fails(invalidState, "DeleteTopic", "TopicArn", topicT)
		require.Contains(t, refusal, "Invalid state: Cannot delete a topic with an ArchivePolicy")
		require.Contains(t, refusal, "set its ArchivePolicy to {}")

		r.cmq().ok("SetTopicAttributes", "topicName=t", "rewindSeconds=7200")
		require.Contains(t, r.fails(invalidState, "DeleteTopic", "TopicArn", topicT), "cmq topic set t --rewind 0s")
		r.subscribe(topicT, "sqs", queues+"q", "ReplayPolicy", policy)
		r.receiveReplayed("q", 1)

		r.archive()
		r.ok("SetTopicAttributes", setting(topicT, "ArchivePolicy", "{}")...)
		r.ok("DeleteTopic", "TopicArn", topicT)
		r.fails(absent, "GetTopicAttributes", "TopicArn", topicT)
	})
}

// Release 0.7.0 accepted an empty policy on every topic, without an effect.
func TestSNSEmptyArchivePolicyKeepsAWindowOfOtherClients(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		policy := r.archive("1")
		r.cmq().ok("SetTopicAttributes", "topicName=t", "rewindSeconds=7200")
		for _, empty := range []string{"{}", ""} {
			r.ok("CreateTopic", named("t", "ArchivePolicy", empty)...)
			r.ok("SetTopicAttributes", setting(topicT, "ArchivePolicy", empty)...)
			require.Equal(t, `{"MessageRetentionPeriod":"1"}`, r.topic(topicT)["ArchivePolicy"])
		}
		r.subscribe(topicT, "sqs", queues+"q", "ReplayPolicy", policy)
		r.receiveReplayed("q", 1)
	})
}

func TestDefinitionsHaveTheWindowAndNoReplayPolicy(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.subscribe(topicT, "sqs", queues+"q", "ReplayPolicy", r.archive())
		file := r.export()
		require.Contains(t, file, "rewind: 168h")
		require.NotContains(t, file, "ArchivePolicy")
		require.NotContains(t, file, "ReplayPolicy")
		r.apply(file)
		require.Equal(t, archiveForAWeek, r.topic(topicT)["ArchivePolicy"])
		require.Contains(t, r.subscription(r.listedARN()), "ReplayPolicy")
		change := `awsAttributes={"ArchivePolicy":"{\"MessageRetentionPeriod\":1}"}`
		require.Contains(t, r.cmq().do("SetTopicAttributes", "topicName=t", change), "a setting of its own")
	})
}

func TestSNSRepeatedSubscribeReplaysOnce(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		policy := r.archive("1", "2")
		subscribe := func() string {
			return r.subscribe(topicT, "sqs", queues+"q", "RawMessageDelivery", "true", "ReplayPolicy", policy)
		}
		arn := subscribe()
		require.Equal(t, arn, subscribe())
		r.ok("Publish", "TopicArn", topicT, "Message", "3")
		require.Equal(t, "1 2 3", bodies(r.receiveReplayed("q", 3)))
		require.Subset(t, r.subscription(arn), map[string]string{"ReplayPolicy": policy, "ReplayStatus": "Completed"})

		require.Equal(t, arn, subscribe())
		r.ok("SetSubscriptionAttributes", setting(arn, "ReplayPolicy", policy)...)
		r.receive("q", 0)
		other := to(topicT, "sqs", queues+"q", "ReplayPolicy", replayPolicy(r.now()))
		require.Contains(t, r.fails(badParameter, "Subscribe", other...), "ReplayPolicy differs")

		r.ok("SetTopicAttributes", setting(topicT, "ArchivePolicy", "{}")...)
		require.Equal(t, arn, subscribe(), "the time need not be in the window any more")
	})
}

func TestSNSReplayPolicyStartsAndCancelsAReplay(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.createQueue("late")
		arn := r.subscribe(topicT, "sqs", queues+"late", "RawMessageDelivery", "true")
		name := regexp.MustCompile(`sns-[0-9a-f]+`).FindString(r.cmq().do("ListSubscriptionByTopic", "topicName=t"))
		pause := func(on string) {
			r.cmq().ok("SetSubscriptionAttributes", "topicName=t", "subscriptionName="+name, "paused="+on)
		}
		pause("true")
		set := func(policy string) []string { return setting(arn, "ReplayPolicy", policy) }
		require.Contains(t, r.fails(badParameter, "SetSubscriptionAttributes", set(replayPolicy(r.now()))...), "ArchivePolicy")
		policy := r.archive("1")
		for bad, reason := range map[string]string{
			`{"StartingPoint":"2027-01-01T00:00:00Z"}`:                        "PointType",
			`{"PointType":"Timestamp"}`:                                       "StartingPoint",
			policy[:len(policy)-1] + `,"EndingPoint":"2099-01-01T00:00:00Z"}`: "EndingPoint",
			replayPolicy(r.now().Add(-8 * 24 * time.Hour)):                    "rewind window",
			replayPolicy(r.now().Add(time.Hour)):                              "rewind window",
		} {
			require.Contains(t, r.fails(badParameter, "SetSubscriptionAttributes", set(bad)...), reason)
			require.Contains(t, r.fails(badParameter, "Subscribe", to(topicT, "sqs", queues+"q", "ReplayPolicy", bad)...), reason)
		}
		r.fails(badParameter, "Subscribe", to(topicT, "email", "a@example.com", "ReplayPolicy", policy)...)
		require.NotContains(t, r.subscription(arn), "ReplayPolicy")

		r.ok("SetSubscriptionAttributes", set(policy)...)
		r.ok("SetSubscriptionAttributes", set(policy)...)
		require.Equal(t, "In progress", r.subscription(arn)["ReplayStatus"])
		require.Contains(t, r.fails(badParameter, "SetSubscriptionAttributes", set(replayPolicy(r.now()))...), "is replaying")
		r.ok("SetSubscriptionAttributes", set("{}")...)
		require.NotContains(t, r.subscription(arn), "ReplayStatus")
		pause("false")
		r.receive("late", 1) // the original

		r.ok("SetSubscriptionAttributes", set(policy)...)
		require.Equal(t, "1", bodies(r.receiveReplayed("late", 1)))
	})
}

func TestSNSReplayWaitsForTheConfirmation(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.subscribe(topicT, "http", r.hook, "ReplayPolicy", r.archive("1"))
		require.Equal(t, "Pending", r.subscription(arn)["ReplayStatus"])
		r.ok("ConfirmSubscription", "TopicArn", topicT, "Token", r.nextToken())
		r.awaitIdle()
		require.NotEqual(t, "Pending", r.subscription(arn)["ReplayStatus"])
	})
}

func TestSNSReplayFromTheBeginningOfAFullArchive(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.cmq().ok("SetTopicAttributes", "topicName=t", "rewindSeconds=600")
		r.advance(11 * time.Minute)
		r.ok("Publish", "TopicArn", topicT, "Message", "1")
		policy := `{"PointType":"Timestamp","StartingPoint":"` + r.topic(topicT)["BeginningArchiveTime"] + `"}`
		r.advance(5 * time.Second)
		r.subscribe(topicT, "sqs", queues+"q", "ReplayPolicy", policy)
		r.receiveReplayed("q", 1)
	})
}

func TestSNSReplayFromBeforeTheArchiveShowsItsBeginning(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		const attribute = "CmqReplayHistoryBeginTime"
		r.advance(2 * time.Minute)
		policy := replayPolicy(r.now().Add(-time.Minute)) // after the topic's creation, and before its archive
		r.archive("1")
		beginning, err := time.Parse(time.RFC3339, r.topic(topicT)["BeginningArchiveTime"])
		require.NoError(t, err)
		arn := r.subscribe(topicT, "sqs", queues+"q", "ReplayPolicy", policy)
		r.receiveReplayed("q", 1)
		r.advance(time.Minute)
		shown := r.subscription(arn)
		require.Subset(t, shown, map[string]string{"ReplayPolicy": policy, "ReplayStatus": "Completed"})
		begins, err := time.Parse(time.RFC3339, shown[attribute])
		require.NoError(t, err)
		require.WithinRange(t, begins, beginning, beginning.Add(time.Second))
		require.Equal(t, arn, r.subscribe(topicT, "sqs", queues+"q", "ReplayPolicy", policy))

		r.ok("SetSubscriptionAttributes", setting(arn, "ReplayPolicy", replayPolicy(begins))...)
		require.NotContains(t, r.subscription(arn), attribute)
	})
}

func TestSNSReplayNeedsThePermissionOnTheTopic(t *testing.T) {
	withSNS(t, func(t *testing.T, owner *snsRig) {
		policy := owner.archive("secret")
		refused := func(r *snsRig, topic, queue string) string {
			require.Contains(t, r.fails(denied, "Subscribe", to(topic, "sqs", queue, "ReplayPolicy", policy)...), "RewindTopic")
			arn := r.subscribe(topic, "sqs", queue, "ReplayPolicy", "{}")
			require.Contains(t, r.fails(denied, "SetSubscriptionAttributes", setting(arn, "ReplayPolicy", policy)...), "RewindTopic")
			require.NotContains(t, r.subscription(arn), "ReplayPolicy")
			r.receive("q", 0)
			return arn
		}
		other, itsTopics, itsQueues := owner.subscriberAccount("a")
		refused(other, itsTopics+"bus", itsQueues+"q")

		owner.key = owner.userWith("cmqtopic:*Subscri*", "cmqqueue:SendMessage")
		arn := refused(owner, topicT, queues+"q")
		owner.key = owner.userWith("cmqtopic:SetSubscriptionAttributes", "cmqtopic:RewindTopic")
		owner.ok("SetSubscriptionAttributes", setting(arn, "ReplayPolicy", policy)...)
		owner.receiveReplayed("q", 1)
	})
}
