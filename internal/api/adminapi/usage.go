package adminapi

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Usage includes every operation that was acknowledged before the request, also in the current hour.
type Usage struct {
	Rows []UsageRow `json:"rows"` // by time, account and name
}

// UsageRow has the counts of an account, or of one of its queues, topics or subscriptions, for an hour or a day.
type UsageRow struct {
	Time         time.Time `json:"time"` // the start of the hour or day
	Account      string    `json:"account"`
	AccountName  string    `json:"accountName,omitempty"` // also of a deleted account
	Queue        string    `json:"queue,omitempty"`
	Topic        string    `json:"topic,omitempty"` // also set for a subscription
	Subscription string    `json:"subscription,omitempty"`
	Destination  string    `json:"destination,omitempty"` // of an SNS subscription, whose name is a hash
	ID           string    `json:"id,omitempty"`          // distinguishes queues, topics or subscriptions that have had the same name
	// Gone means that the queue, topic or subscription has been deleted.
	Gone bool `json:"gone,omitempty"`
	api.Counts
}
