package console

import (
	"cmp"
	"net/url"
	"path"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/frontend"
)

// AWSAddress returns the endpoint for AWS clients.
func (v *pageRequest) AWSAddress() string {
	return cmp.Or(strings.TrimSuffix(v.config.PublicURL, "/"), v.Address())
}

// Region returns the region in the ARNs that pages show. The cluster accepts any region.
func (v *pageRequest) Region() string { return api.DefaultRegion }

// QueueURL returns the URL of a queue. Like its ARN, it has the user's own account even if the queue is shared by another.
func (v *pageRequest) QueueURL(name string) string {
	return v.AWSAddress() + "/" + v.config.AWSNumber(v.Account) + "/" + name
}

// PostURL returns the URL for a plain POST to a "queue" or a "topic".
func (v *pageRequest) PostURL(kind, name string) string {
	return v.AWSAddress() + v.config.Backend.PostPath(kind == "topic", name)
}

// ARN returns the ARN of a queue, with the service "sqs", or of a topic, with "sns".
func (v *pageRequest) ARN(service, name string) string {
	return "arn:aws:" + service + ":" + v.Region() + ":" + v.config.AWSNumber(v.Account) + ":" + name
}

// SubscriptionARN returns the ARN that SNS clients get for a subscription. The Backend has removed a UUID that the user may not see.
func (v *pageRequest) SubscriptionARN(topic string, s *api.Subscription) string {
	return cmp.Or(s.SNS.TopicARN, v.ARN("sns", topic)) + ":" + cmp.Or(s.SNS.UUID, notification.PublicUUID(s))
}

// parsePostURL is the reverse of PostURL. Such a URL has no account.
func parsePostURL(text string) (a api.Address, ok bool) {
	u, err := url.Parse(text)
	if err != nil {
		return a, false
	}
	rest, found := strings.CutSuffix(u.Path, frontend.MessagesPath)
	switch parent, name := path.Split(rest); {
	case found && strings.HasSuffix(parent, frontend.QueuesPath):
		return api.Address{Queue: name}, api.ValidQueueName(name)
	case found && strings.HasSuffix(parent, frontend.TopicsPath):
		return api.Address{Topic: name}, api.ValidTopicName(name)
	}
	return a, false
}

// resolve looks up a queue URL, a POST URL or an ARN. kind is "queue" or "topic" if it must be one of these.
func (v *pageRequest) resolve(address, kind string) (adminapi.ResolvedAddress, error) {
	a, ok := parsePostURL(address)
	if !ok {
		a, ok = api.ParseAddress(address)
	}
	switch {
	case !ok:
		return adminapi.ResolvedAddress{}, v.localizedError("bad.address", oneLine(address, 120))
	case kind == "queue" && a.Queue == "":
		return adminapi.ResolvedAddress{}, v.localizedError("bad.notQueue", oneLine(address, 120))
	case kind == "topic" && (a.Topic == "" || a.SubscriptionUUID != ""):
		return adminapi.ResolvedAddress{}, v.localizedError("bad.notTopic", oneLine(address, 120))
	case a.Account == "":
		return adminapi.ResolvedAddress{Queue: a.Queue, Topic: a.Topic}, nil
	}
	key := cmp.Or(v.accountKey, v.operator)
	if v.operator != nil && (v.Menu == "cluster" || v.Menu == "sites" || v.Menu == "access" || v.Menu == "audit") { // about any account
		key = v.operator
	}
	return adminapi.ResolveAddress.Call(v.r.Context(), v.adminAs(key), &adminapi.Address{Address: address})
}

// nameOfAddress returns the name of a queue or a topic, or TOPIC/SUBSCRIPTION. It returns any text but a URL or an ARN unchanged.
func (v *pageRequest) nameOfAddress(text, kind string) (string, error) {
	if !api.LooksLikeAddress(text) {
		return text, nil
	}
	r, err := v.resolve(text, kind)
	return strings.TrimSuffix(r.Queue+r.Topic+"/"+r.Subscription, "/"), err
}

// resolveAddresses replaces each URL and ARN in the request's path and parameters with its name, so that no page has to know them.
func (v *pageRequest) resolveAddresses() error {
	page, _, _ := strings.Cut(strings.TrimPrefix(v.r.URL.Path, "/"), "/")
	parameters := [][2]string{
		{"queue", "queue"}, {"deadLetter", "queue"}, {"deadLetterQueueName", "queue"}, {"target", "queue"}, {"topic", "topic"}, {"resource", ""},
	}
	switch {
	case page == "queues" || page == "topics":
		parameters = append(parameters, [2]string{"search", strings.TrimSuffix(page, "s")})
	case page == "sites" || page == "audit":
		parameters = append(parameters, [2]string{"search", ""})
	case page == "cluster" || v.r.URL.Path == "/access/shares":
		parameters = append(parameters, [2]string{"name", ""})
	case v.formValue("protocol") == string(api.ProtocolQueue):
		parameters = append(parameters, [2]string{"endpoint", "queue"})
	}
	for _, p := range parameters {
		text := v.formValue(p[0])
		if _, isAddress := api.ParseAddress(text); !isAddress && (p[0] == "search" || !api.LooksLikeAddress(text)) {
			continue
		}
		name, err := v.nameOfAddress(text, p[1])
		if err != nil {
			return err
		}
		v.r.Form.Set(p[0], name)
	}
	if page != "queue" && page != "topic" {
		return nil
	}
	name, err := v.nameOfAddress(v.r.PathValue("name"), page)
	if err == nil {
		v.r.SetPathValue("name", name)
	}
	return err
}
