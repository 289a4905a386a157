package client

import (
	"context"
	"encoding/json"
	"time"
)

// TopicHistory stands for the messages in a topic's rewind window. Topic.Peek, Topic.SetMessageState with ChangeDelete,
// and Topic.DeleteWaiting take it in place of the name of a subscription. They then also need the permission
// RewindTopic.
const TopicHistory = ".history"

// Values for Replay.State.
const (
	ReplayRunning   = "running"
	ReplayFinished  = "finished"
	ReplayCancelled = "cancelled"
)

// Replay describes the latest replay of a topic's history to a subscription.
type Replay struct {
	State    string    `param:"replayState"` // such as ReplayRunning; empty if the subscription has had no replay
	From     time.Time `param:"replayFromTime"`
	Began    time.Time `param:"replayBeginTime"`
	Position time.Time `param:"replayPositionTime"` // the publish time up to which it has read; zero at first
	WaitsFor string    `param:"replayWaitsFor"`     // such as "confirmation", "disk space", "message quota"; or empty

	// HistoryBegins is set if the topic's history began after From, because its rewind window was shorter or off
	// before. The replay lacks the messages in between, and does not count them.
	HistoryBegins time.Time `param:"replayHistoryBeginTime"`

	Total     int64 `param:"replayMsgNum"`          // messages that it goes through, before the filters
	Remaining int64 `param:"replayRemainingMsgNum"` // not read or not delivered yet; a cancel skips them
	Accepted  int64 `param:"replayAcceptedMsgNum"`  // by the subscription's filters, so far
	Missed    int64 `param:"replayMissedMsgNum"`    // they expired, left the window, or were unreadable

	// SkippedGroups counts the groups whose unread messages Topic.DeleteWaiting has given up.
	SkippedGroups int64 `param:"replaySkippedGroupNum"`
	// SkippedGroupIDs has the first 20 of them in ascending order, or is nil. The empty id stands for the messages
	// without a group id. It is a pointer so that Replay is comparable.
	SkippedGroupIDs *[]string `param:"replaySkippedGroupIds"`
}

// RewindSubscription delivers the messages that were published at or after start again, to this subscription alone.
// start must be within TopicSettings.Rewind, and is as exact as in Queue.Rewind. The subscription's other messages wait
// behind the replay, which does not count towards their retention. An ordered or FIFO subscription first delivers those
// from before start. The call fails while an earlier replay is running.
//
// It is an extension of cmq, and needs HTTP and the permission RewindTopic. See also
// Subscription.From.
func (t *Topic) RewindSubscription(ctx context.Context, name string, start time.Time) (*Replay, error) {
	return t.changeReplay(ctx, name, rewindTimeParams(start)...)
}

// CancelReplay skips the rest of a subscription's replay, so that its other messages are delivered. A delivery that has
// begun may still arrive. The call fails if no replay is running.
func (t *Topic) CancelReplay(ctx context.Context, name string) (*Replay, error) {
	return t.changeReplay(ctx, name, Param{"cancel", "true"})
}

func (t *Topic) changeReplay(ctx context.Context, name string, change ...Param) (*Replay, error) {
	var response json.RawMessage
	params := append(t.params(Param{"subscriptionName", name}), change...)
	if err := t.c.call(ctx, "RewindSubscription", params, onlyUnsent, &response); err != nil {
		return nil, err
	}
	var replay Replay
	if err := decodeTagged(response, &replay); err != nil {
		return nil, err
	}
	return &replay, nil
}
