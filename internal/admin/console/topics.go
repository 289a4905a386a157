package console

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend"
)

// topicList is the page that lists all topics.
type topicList struct {
	Paging
	Topics []topicRow
}

// topicRow is a topic with its load.
type topicRow struct {
	*api.Topic
	Load *api.TopicLoad
}

func (v *pageRequest) topics() error {
	v.Commands, v.Curl = []string{"cmq topic list" + formatFlags("search", v.formValue("search"))}, v.curl(frontend.ListTopic)
	return v.authorizedCall(frontend.ListTopic, "", func(ctx context.Context, all frontend.Target) error {
		page := v.requestedPage()
		total, list, err := v.config.Backend.ListTopicsWithShared(ctx, all, v.formValue("search"), (page-1)*pageSize, pageSize)
		if err != nil {
			return err
		}
		data := &topicList{Paging: newPaging(page, len(list), total)}
		loads, err := v.config.Backend.TopicLoads(ctx, all, list)
		if err != nil { // the list is useful without them
			loads = make([]api.TopicLoad, len(list))
		}
		for i, t := range list {
			data.Topics = append(data.Topics, topicRow{t, &loads[i]})
		}
		return v.renderPage("topics", v.t("menu.topics"), data)
	})
}

// topicLinks has the first topics of a search, for a page that is about queues.
type topicLinks struct {
	Search string
	Topics []*api.Topic
	Total  int
}

// findTopics returns nil if the user sees no topic with the text in its name, or if the list is unavailable.
func (v *pageRequest) findTopics(search string) *topicLinks {
	if v.Denied("ListTopic", "") != "" {
		return nil
	}
	found := &topicLinks{Search: search}
	err := v.authorizedCall(frontend.ListTopic, "", func(ctx context.Context, all frontend.Target) (err error) {
		found.Total, found.Topics, err = v.config.Backend.ListTopicsWithShared(ctx, all, search, 0, maxOverviewRows)
		return err
	})
	if err != nil || found.Total == 0 {
		return nil
	}
	return found
}

func (v *pageRequest) createTopic() error {
	name, filter := v.formValue("name"), api.FilterTags
	if v.formValue("filter") == "keys" {
		filter = api.FilterKeys
	}
	if err := v.checkTopicName(name); err != nil {
		return err
	}
	settings := api.TopicSettings{Filter: &filter}
	if v.formValue("fifo") == "true" {
		settings.Groups.FIFO = new(true)
	}
	return v.authorizedCall(frontend.CreateTopic, name, func(ctx context.Context, to frontend.Target) error {
		if _, err := v.config.Backend.CreateTopic(ctx, to, settings); err != nil {
			return err
		}
		return v.redirectDone("topic", "topic/"+name)
	})
}

// topicHead holds the data in the header of every topic page.
type topicHead struct {
	*api.Topic
	Messages int64
	Shared   bool // the topic belongs to another account
	Hidden   bool // the user may only publish, so only the name is set; see publisherHead

	Sub subscriptionRow // only on the pages of a subscription
}

// ByKeys reports whether the topic chooses subscriptions by routing keys.
func (t *topicHead) ByKeys() bool { return t.Filter == api.FilterKeys }

func (v *pageRequest) topicHead() (*topicHead, error) { return v.topicNamed(v.r.PathValue("name")) }

func (v *pageRequest) topicNamed(name string) (*topicHead, error) {
	t := &topicHead{}
	if !api.ValidTopicName(name) {
		return nil, api.ErrTopicNotExist
	}
	return t, v.authorizedCall(frontend.GetTopicAttributes, name, func(ctx context.Context, to frontend.Target) (err error) {
		t.Topic, t.Messages, err = v.config.Backend.TopicAttributes(ctx, to)
		t.Shared = to.Account() != v.Account
		if err == nil && t.Shared {
			t.Topic = new(*t.Topic)
			t.Name = name // the owner may know the topic under another name
		}
		return err
	})
}

// topicPage lists the subscriptions of a topic.
type topicPage struct {
	Paging
	Subscriptions []subscriptionRow
	Load          *api.TopicLoad
	Window        *api.HistoryStatus // nil if it is unknown
	Neighbours    *neighbours
	Trial         *api.DeliveryTestResult // the result of the test delivery that was just made, if any
	Unencrypted   []string                // see unencryptedNodes
	Notices       []string                // see subscriptionNotices
	Filter        string                  // see filterInUse
	Charts        *charts                 // nil if the topic has no subscription
	Charted       int                     // the subscriptions that the charts include
}

func (v *pageRequest) topic(t *topicHead) error {
	if t.Hidden {
		v.redirect("topic/" + t.Name + "/publish")
		return nil
	}
	return v.showTopic(t, &topicPage{Notices: v.subscriptionNotices(t, v.formValue("changed"))})
}

func (v *pageRequest) showTopic(t *topicHead, data *topicPage) error {
	list, err := v.subscriptions(t)
	if err != nil {
		return err
	}
	data.Load = &v.topicLoads(t.Topic)[0]
	data.Window = v.windowStatus(t)
	for _, s := range list {
		if v.Denied("GetSubscriptionAttributes", t.Name+"/"+s.Name) != "" {
			delete(data.Load.Subscriptions, s.ID)
			delete(data.Load.Problems, s.ID)
		}
	}
	data.Neighbours = v.topicNeighbours(t, list, data.Load)
	if len(list) > pageSize { // a shorter list keeps its order, so that a refresh moves no button
		list = byUrgency(list, data.Load)
	}
	data.Filter = v.filterInUse(t, list)
	if len(list) > 0 {
		data.Charts, data.Charted = v.topicCharts(t, list)
		if v.exporting() {
			return v.exportHistory(data.Charts)
		}
	}
	list, data.Paging = paged(v, list)
	for _, s := range list {
		row := subscriptionRow{Subscription: s}
		if v.Denied("GetSubscriptionAttributes", t.Name+"/"+s.Name) == "" {
			if full, err := v.subscriptionNamed(t, s.Name); err == nil {
				row = full
			}
		}
		row.Problems = problemsOf(s, data.Load)
		data.Subscriptions = append(data.Subscriptions, row)
	}
	v.Commands, v.Curl = []string{"cmq topic show " + t.Name, "cmq subscription list " + t.Name}, v.curl(frontend.ListSubscriptionByTopic, "topicName="+t.Name)
	data.Unencrypted = v.unencryptedNodes(t.SNS.Stored)
	return v.renderPage("topic", t.Name, data)
}

// filterInUse names the kind of filter that a topic's subscriptions use, or is "". Every topic that does not filter by
// routing keys has the type "tags", even one whose SNS clients know no such tags.
func (v *pageRequest) filterInUse(t *topicHead, list []*api.Subscription) string {
	switch {
	case t.ByKeys():
		return v.t("topic.keys")
	case slices.ContainsFunc(list, func(s *api.Subscription) bool { return len(s.Tags) > 0 }):
		return v.t("topic.tags")
	case slices.ContainsFunc(list, func(s *api.Subscription) bool { return s.Policy.Text != "" }):
		return v.t("topic.policies")
	}
	return ""
}

// byUrgency returns the failing subscriptions first, and then those with other problems, by their backlog.
func byUrgency(list []*api.Subscription, load *api.TopicLoad) []*api.Subscription {
	urgency := func(s *api.Subscription) int64 {
		switch problems := load.Problems[s.ID]; {
		case slices.ContainsFunc(problems, api.Problem.IsFailure):
			return math.MaxInt64
		case len(problems) > 0:
			return 1 + load.Subscriptions[s.ID].Messages()
		}
		return 0
	}
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b *api.Subscription) int { return cmp.Compare(urgency(b), urgency(a)) })
	return list
}

func (v *pageRequest) topicForm(t *topicHead) *form {
	table := api.TopicTable(new(api.TopicSettings), t.Topic, &v.config.Limits).Changeable()
	fields := v.settingFields(table.In(api.GeneralSection), "topicSetting")
	groups := table.In(api.GroupSection)
	if !t.Groups.FIFO {
		groups = api.SettingTable{*groups.Find("dedupWindowSeconds")}
	}
	fields = append(fields, v.settingFields(groups, "topicSetting")...)
	for _, item := range fields {
		if item.Options != nil {
			item.Hint = "" // the hints of the switches are about the deduplication window of a queue
		}
	}
	metadata := group{v.t("settings.metadata"), v.settingFields(table.In(api.MetadataSection))}
	return v.form(group{v.t("tab.messages"), fields}, v.sitePolicy(t.Site.Mode), metadata)
}

func (v *pageRequest) topicSettings(t *topicHead) error {
	v.Commands, v.Curl = []string{"cmq topic show " + t.Name}, v.curl(frontend.GetTopicAttributes, "topicName="+t.Name)
	return v.renderPage("topic-settings", v.t("title.settings", t.Name), v.topicForm(t))
}

func (v *pageRequest) setTopic(t *topicHead) error {
	f := v.topicForm(t)
	settings := api.TopicSettings{SiteMode: f.siteMode()}
	table := api.TopicTable(&settings, new(api.Topic), &v.config.Limits)
	f.read(table)
	if err := v.caller.SetRequestTags(table.Find("tags")); err != nil {
		return err
	}
	f.dryRun = func() error { return v.checkTopicChange(t, settings) }
	f.losses = func() []loss { return v.topicLosses(t, &settings) }
	f.notices = func() []string {
		undescribed := settings
		if f.deletes {
			undescribed.MsgRetentionSeconds = nil
		}
		return append(v.topicNotices(t, &undescribed), v.topicRateNotices(&settings)...)
	}
	return f.review(t.Name, "cmq topic set "+t.Name+siteFlags(settings.SiteMode), func() error {
		return v.authorizedCall(frontend.SetTopicAttributes, t.Name, func(ctx context.Context, to frontend.Target) error {
			if err := v.config.Backend.CompleteTopic(to, &settings); err != nil {
				return err
			}
			if err := v.config.Backend.SetTopicAttributes(ctx, to, settings); err != nil {
				return err
			}
			return v.redirectDone("changed", "topic/"+t.Name+"/settings")
		})
	})
}

// checkTopicChange returns the error with which the settings would be refused.
func (v *pageRequest) checkTopicChange(t *topicHead, settings api.TopicSettings) error {
	dry := v.config.Backend.DryRun()
	return v.authorizedCall(frontend.SetTopicAttributes, t.Name, func(ctx context.Context, to frontend.Target) error {
		if err := dry.CompleteTopic(to, &settings); err != nil {
			return err
		}
		if err := dry.SetTopicAttributes(ctx, to, settings); err != nil || t.Shared {
			return err
		}
		return errorOf(v.config.CheckChange(&meta.SetTopic{Owner: to.Account(), Name: t.Name, Settings: settings}))
	})
}

func (v *pageRequest) deleteTopic(t *topicHead) error {
	c := v.deletion(t.Name, v.t("topic.deleteAbout"), "cmq topic delete "+t.Name)
	if t.Rewind > 0 {
		c.destroys(loss{"window", v.t("window.messages", v.windowCount(t)) + " " + v.t("window.deletedWithTopic")})
		c.Says = append(c.Says, v.t("end.arrivals"))
	}
	if v.Denied("DeleteTopic", t.Name) == "" {
		c.destroys(v.shareLosses(true, t.Name)...)
	}
	c.Type = t.Name
	c.Back = "topic/" + t.Name
	c.Why = v.CannotDeleteTopic(t)
	if !v.confirmed(c) {
		return nil
	}
	if err := v.authorizedCall(frontend.DeleteTopic, t.Name, v.config.Backend.DeleteTopic); err != nil {
		return err
	}
	return v.redirectDone("topicDeleted", "topics")
}
