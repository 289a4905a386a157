package client

import "context"

// PostURL returns the URL at which a plain POST sends its body to the queue. It is empty if the service is
// not cmq.
func (q *Queue) PostURL(ctx context.Context) (string, error) {
	return q.c.postURL(ctx, "GetQueueAttributes", []Param{{"queueName", q.name}})
}

// PostURL is like Queue.PostURL, for publishing to the topic.
func (t *Topic) PostURL(ctx context.Context) (string, error) {
	return t.c.postURL(ctx, "GetTopicAttributes", t.params())
}

func (c *Client) postURL(ctx context.Context, action string, params []Param) (string, error) {
	var response struct {
		URL string `json:"postUrl"`
	}
	params = append(params, Param{"withPostUrl", "true"}, Param{"settingsOnly", "true"})
	err := c.call(ctx, action, params, always, &response)
	return response.URL, err
}
