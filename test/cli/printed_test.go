//go:build integration

package cli_test

import (
	"encoding/json"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// These types decode what commands print with -o json, as a program of a user would.

type printedAccount struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Enabled bool   `json:"enabled"`
	Queues  int    `json:"queues"`
	Topics  int    `json:"topics"`
	Users   int    `json:"users"`
	adminapi.Quotas
	Audits    bool   `json:"auditsMessages"`
	SecretID  string `json:"secretId"`
	SecretKey string `json:"secretKey"`
}

type printedKey struct {
	SecretID  string    `json:"secretId"`
	SecretKey string    `json:"secretKey"`
	Account   string    `json:"account"`
	User      string    `json:"user"`
	UserID    string    `json:"userId"`
	Operator  bool      `json:"operator"`
	Enabled   bool      `json:"enabled"`
	Created   time.Time `json:"created"`
	LastUsed  time.Time `json:"lastUsed"`
	Expires   time.Time `json:"expires"`
}

type printedMessage struct {
	ID           string          `json:"msgId"`
	Handle       string          `json:"receiptHandle"`
	Body         string          `json:"msgBody"`
	Exact        []byte          `json:"msgBodyBase64"`
	Enqueued     time.Time       `json:"enqueued"`
	FirstDequeue time.Time       `json:"firstDequeue"`
	NextVisible  time.Time       `json:"nextVisible"`
	DequeueCount int             `json:"dequeueCount"`
	Headers      json.RawMessage `json:"msgHeaders"`
}

type printedTopic struct {
	Name             string    `json:"name"`
	Filter           string    `json:"filter"`
	Waiting          int64     `json:"waiting"`
	MaxSize          int       `json:"maxSize"`
	RetentionSeconds int64     `json:"retentionSeconds"`
	Created          time.Time `json:"created"`
	Modified         time.Time `json:"modified"`
	settings.SitePolicy
}

type printedSubscription struct {
	Topic       string    `json:"topic"`
	Name        string    `json:"name"`
	Protocol    string    `json:"protocol"`
	Endpoint    string    `json:"endpoint"`
	Tags        []string  `json:"tags"`
	Keys        []string  `json:"keys"`
	Headers     []string  `json:"headers"`
	Waiting     int64     `json:"waiting"`
	Strategy    string    `json:"strategy"`
	Format      string    `json:"format"`
	Paused      bool      `json:"paused"`
	Signed      bool      `json:"signed"`
	Rate        int       `json:"rate"`
	Concurrency int       `json:"concurrency"`
	Ordered     bool      `json:"ordered"`
	FIFO        bool      `json:"fifo"`
	PerGroup    int       `json:"maxInFlightPerGroup"`
	DeadLetter  string    `json:"deadLetter"`
	CA          string    `json:"ca"`
	Agent       string    `json:"agent"`
	Agents      *int      `json:"agents"`
	Created     time.Time `json:"created"`
	Modified    time.Time `json:"modified"`
}

type printedSubscriptionTest struct {
	Taken  bool   `json:"taken"`
	Reason string `json:"reason"`
	Status int    `json:"status"`
	TookMS int64  `json:"tookMilliseconds"`
	Sent   string `json:"sent"`
	Advice string `json:"advice"`
}
