package client

import "context"

// AWSAddress is how SQS and SNS clients name a queue, a topic or a subscription. It is empty if the service is not cmq.
type AWSAddress struct {
	URL string `json:"url,omitempty"` // only of a queue
	ARN string `json:"arn,omitempty"`
}

// AWSAddress returns the URL and the ARN of the queue. region, such as us-east-1, only appears in the ARN.
func (q *Queue) AWSAddress(ctx context.Context, region string) (AWSAddress, error) {
	return q.c.awsAddress(ctx, "GetQueueAttributes", []Param{{"queueName", q.name}}, region)
}

// AWSAddress returns the ARN of the topic in a region.
func (t *Topic) AWSAddress(ctx context.Context, region string) (AWSAddress, error) {
	return t.c.awsAddress(ctx, "GetTopicAttributes", t.params(), region)
}

// SubscriptionAWSAddress returns the ARN of a subscription. One with a format of SNS keeps the region in which it was created.
func (t *Topic) SubscriptionAWSAddress(ctx context.Context, name, region string) (AWSAddress, error) {
	return t.c.awsAddress(ctx, "GetSubscriptionAttributes", t.params(Param{"subscriptionName", name}), region)
}

func (c *Client) awsAddress(ctx context.Context, action string, params []Param, region string) (address AWSAddress, err error) {
	err = c.call(ctx, action, append(params, Param{"arnRegion", region}), always, &address)
	return address, err
}
