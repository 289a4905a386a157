package queuecmd

import "github.com/opencmq/cmq/client"

// With -o json, all commands use the same field names: name and id for queues, topics, subscriptions and contexts,
// msgId for messages, and secretId for keys. Each view is converted from the SDK's type, so a new field there must be
// added here too.

type queueView struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	SharedBy string `json:"sharedBy,omitempty"`
	Paused   bool   `json:"paused,omitempty"`
}

func viewOfQueue(q client.QueueInfo) queueView { return queueView(q) }

type topicInfoView struct {
	ID           string `json:"id"`
	Name         string `json:"name"`
	SharedBy     string `json:"sharedBy,omitempty"`
	SharedPreset string `json:"sharedPreset,omitempty"`

	MsgCount             *int64  `json:"msgCount,omitempty"`
	ArrivedPerSecond     float64 `json:"arrivedPerSecond,omitempty"`
	Subscriptions        int     `json:"subscriptionNum,omitempty"`
	FailingSubscriptions int     `json:"failingSubscriptionNum,omitempty"`
	FailedMessages       int64   `json:"failedMsgNum,omitempty"`
	Problems             string  `json:"problems,omitempty"`
}

func viewOfTopic(t client.TopicInfo) topicInfoView { return topicInfoView(t) }

type subscriptionInfoView struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	Protocol string `json:"protocol"`
	Endpoint string `json:"endpoint"`
	Problems string `json:"problems,omitempty"`

	MsgCount         *int64  `json:"msgCount,omitempty"`
	ArrivedPerSecond float64 `json:"arrivedPerSecond,omitempty"`
	Failing          bool    `json:"failing,omitempty"`
	Discarded        int64   `json:"discardedTotal,omitempty"`
	FailedMessages   int64   `json:"failedMsgNum,omitempty"`
	Filtered         int64   `json:"filteredMsgNum,omitempty"`
}

func viewOfSubscription(s client.SubscriptionInfo) subscriptionInfoView {
	return subscriptionInfoView(s)
}
