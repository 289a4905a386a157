package console

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// topicList is the page of all topics.
type topicList struct {
	Paging
	Topics []*cmq.Topic
	Search string
	Why    string // the visitor may not make one; empty: he may
	Bad    string
	Name   string // that somebody wants to give one
}

func (v *visit) topics() { v.showTopics(&topicList{}) }

func (v *visit) showTopics(data *topicList) {
	v.Menu, v.Commands = "topics", []string{"cmq topic list"}
	data.Search, data.Why = v.r.FormValue("search"), v.may(access.CreateTopic, "new")
	page := v.pageAsked()
	all, err := v.target(access.ListTopic, "", "")
	if err != nil {
		v.refuse(err)
		return
	}
	ctx, cancel := v.ctx()
	defer cancel()
	total := 0
	if total, data.Topics, err = v.config.Backend.ListTopics(ctx, all, data.Search, (page-1)*pageSize, pageSize); err != nil {
		v.refuse(err)
		return
	}
	data.Paging = newPaging(page, len(data.Topics), total)
	status := http.StatusOK
	if data.Bad != "" {
		status = http.StatusConflict
	}
	v.show(status, "topics", v.t("menu.topics"), data)
}

func (v *visit) createTopic() {
	name, filter := strings.TrimSpace(v.r.FormValue("name")), cmq.FilterTags
	if v.r.FormValue("filter") == "keys" {
		filter = cmq.FilterKeys
	}
	if !cmq.ValidName(name) {
		v.showTopics(&topicList{Bad: v.t("bad.name"), Name: name})
		return
	}
	to, err := v.target(access.CreateTopic, name, "")
	if err == nil {
		ctx, cancel := v.ctx()
		defer cancel()
		_, err = v.config.Backend.CreateTopic(ctx, to, cmq.TopicSettings{Filter: &filter})
	}
	if err != nil {
		v.showTopics(&topicList{Bad: saying(err), Name: name})
		return
	}
	v.leave("topic/" + name + "?done=topic")
}

// topicPage is a topic with its subscriptions.
type topicPage struct {
	*cmq.Topic
	Paging
	Messages      int64
	Subscriptions []subscriptionRow
	Bad           string
	Trial         *cmq.Trial // of a test just now
	ID            string     // of a message that was published just now
	Why           map[string]string
}

// subscriptionRow is a subscription and how many messages wait for it.
type subscriptionRow struct {
	*cmq.Subscription
	Waiting int64
	Known   bool
}

// ByKeys reports whether the topic chooses subscriptions by routing keys.
func (p *topicPage) ByKeys() bool { return p.Filter == cmq.FilterKeys }

func (v *visit) topic() { v.showTopic(&topicPage{ID: onlyDigits(v.r.FormValue("id"))}) }

func (v *visit) showTopic(data *topicPage) {
	name := v.r.PathValue("name")
	v.Menu, v.Commands = "topics", []string{"cmq topic show " + quote(name), "cmq subscription list " + quote(name)}
	ctx, cancel := v.ctx()
	defer cancel()
	to, err := v.topicTarget(access.GetTopicAttributes, name, "")
	if err == nil {
		data.Topic, data.Messages, err = v.config.Backend.TopicAttributes(ctx, to)
	}
	if err == nil && to.Account() != v.Account {
		shared := *data.Topic // by another account, and called what that has chosen
		shared.Name = name
		data.Topic = &shared
	}
	if err != nil {
		v.refuse(err)
		return
	}
	if err := v.subscriptions(ctx, data); err != nil {
		v.refuse(err)
		return
	}
	data.Why = map[string]string{
		"publish": v.may(access.PublishMessage, name), "subscribe": v.may(access.Subscribe, name), "delete": v.may(access.DeleteTopic, name),
	}
	status := http.StatusOK
	if data.Bad != "" {
		status = http.StatusConflict
	}
	v.show(status, "topic", data.Name, data)
}

// topicTarget is target for topics.
func (v *visit) topicTarget(do access.Action, name, subscription string) (access.Target, error) {
	if !cmq.ValidName(name) {
		return access.Target{}, cmq.ErrTopicNotExist
	}
	return v.target(do, name, subscription)
}

func (v *visit) subscriptions(ctx context.Context, data *topicPage) error {
	all, err := v.topicTarget(access.ListSubscriptionByTopic, data.Name, "")
	if err != nil {
		return err
	}
	page := v.pageAsked()
	total, list, err := v.config.Backend.ListSubscriptions(ctx, all, "", (page-1)*pageSize, pageSize)
	if err != nil {
		return err
	}
	for _, s := range list {
		row := subscriptionRow{Subscription: s}
		if one, err := v.topicTarget(access.GetSubscriptionAttributes, data.Name, s.Name); err == nil {
			if full, waiting, err := v.config.Backend.SubscriptionAttributes(ctx, one); err == nil {
				row = subscriptionRow{full, waiting, true}
			}
		}
		data.Subscriptions = append(data.Subscriptions, row)
	}
	data.Paging = newPaging(page, len(list), total)
	return nil
}

// changeTopic publishes, subscribes, and does what else there is to do with a topic and its subscriptions.
func (v *visit) changeTopic() {
	name, subscription := v.r.PathValue("name"), strings.TrimSpace(v.r.FormValue("subscription"))
	ctx, cancel := v.ctx()
	defer cancel()
	done, next := "access", "topic/"+name
	var err error
	on := func(do access.Action, carry func(access.Target) error) {
		var to access.Target
		if to, err = v.topicTarget(do, name, subscription); err == nil {
			err = carry(to)
		}
	}
	switch do := v.r.FormValue("do"); do {
	case "publish":
		subscription = ""
		on(access.PublishMessage, func(to access.Target) error {
			call := &cmq.Publish{Bodies: [][]byte{v.body()}}
			var refusal *cmq.Error
			if call.Publication, refusal = access.ReadPublication(&v.config.Limits, listed(v.r.FormValue("tags")), []byte(strings.TrimSpace(v.r.FormValue("key")))); refusal != nil {
				return refusal
			}
			if refusal = v.checkBody(call.Bodies[0]); refusal != nil {
				return refusal
			}
			reply, err := cmq.Await(ctx, func(done func(*cmq.Reply, error)) cmq.Pending { return v.config.Backend.Start(to, call, done) })
			if err == nil {
				next = string(link(next, "id", reply.IDs[0]))
			}
			return err
		})
		done = "published"
	case "subscribe":
		done = "subscribed"
		if !cmq.ValidName(subscription) {
			err = cmq.ErrSubscriptionName
			break
		}
		on(access.Subscribe, func(to access.Target) error {
			settings, err := v.subscriptionSettings()
			if err == nil {
				_, err = v.config.Backend.Subscribe(ctx, to, settings)
			}
			return err
		})
	case "pause", "resume":
		on(access.SetSubscriptionAttributes, func(to access.Target) error {
			paused := do == "pause"
			return v.config.Backend.SetSubscriptionAttributes(ctx, to, cmq.SubscriptionSettings{Paused: &paused})
		})
	case "unsubscribe":
		on(access.Unsubscribe, func(to access.Target) error { return v.config.Backend.Unsubscribe(ctx, to) })
	case "test":
		var trial *cmq.Trial
		on(access.TestSubscription, func(to access.Target) (err error) {
			trial, err = v.config.Backend.TestSubscription(ctx, to, []byte("a test from the console, "+time.Now().UTC().Format(time.RFC3339)))
			return err
		})
		if err == nil {
			v.showTopic(&topicPage{Trial: trial})
			return
		}
	case "delete":
		if v.r.FormValue("confirm") != name {
			v.showTopic(&topicPage{Bad: v.t("bad.confirm")})
			return
		}
		subscription = ""
		on(access.DeleteTopic, func(to access.Target) error { return v.config.Backend.DeleteTopic(ctx, to) })
		done, next = "topicDeleted", "topics"
	}
	if err != nil {
		v.showTopic(&topicPage{Bad: saying(err)})
		return
	}
	mark := "?"
	if strings.Contains(next, mark) {
		mark = "&"
	}
	v.leave(next + mark + "done=" + done)
}

// listed are words with commas or blanks between them.
func listed(text string) (list [][]byte) {
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		list = append(list, []byte(word))
	}
	return list
}

// subscriptionSettings reads where a new subscription delivers, and what. The checks are those of the API.
func (v *visit) subscriptionSettings() (s cmq.SubscriptionSettings, err error) {
	l, endpoint := &v.config.Limits, strings.TrimSpace(v.r.FormValue("endpoint"))
	protocol, refusal := access.ParseProtocol(v.r.FormValue("protocol"))
	if refusal == nil && !slices.Contains(v.config.Protocols, protocol) {
		refusal = cmq.ErrProtocol
	}
	if refusal == nil {
		refusal = access.CheckEndpoint(l, protocol, endpoint)
	}
	if refusal != nil {
		return s, refusal
	}
	if protocol.Agents() && v.config.Endpoint(endpoint) != nil {
		return s, cmq.ErrEndpoint // not why: that would tell about the server's network
	}
	s.Protocol, s.Endpoint = &protocol, &endpoint
	for _, filter := range []struct {
		name  string
		to    **[]string
		most  int
		many  *cmq.Error
		check func(*cmq.Limits, string, []byte) *cmq.Error
	}{
		{"tags", &s.Tags, l.Tags, cmq.ErrFilterTags, access.CheckTag}, {"keys", &s.Keys, l.BindingKeys, cmq.ErrBindingKeys, access.CheckBindingKey},
	} {
		list := listed(v.r.FormValue(filter.name))
		if len(list) > filter.most {
			return s, filter.many
		}
		for _, one := range list {
			if refusal := filter.check(l, filter.name, one); refusal != nil {
				return s, refusal
			}
		}
		if len(list) > 0 {
			texts := access.Texts(list)
			*filter.to = &texts
		}
	}
	return s, nil
}
