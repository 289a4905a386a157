package console

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend"
)

// subscriptionRow is a subscription with the number of its undelivered messages.
type subscriptionRow struct {
	*api.Subscription
	Waiting  int64
	Known    bool
	Problems []api.Problem
}

// LacksQueue reports whether the subscription's queue does not exist.
func (r subscriptionRow) LacksQueue() bool {
	return slices.Contains(r.Problems, api.ProblemQueueMissing)
}

// ReplayObstacles returns the problems that can hold up a replay. The others concern messages that it has passed.
func (r subscriptionRow) ReplayObstacles() []api.Problem {
	harmless := []api.Problem{api.ProblemFailed, api.ProblemLost, api.ProblemQueuePaused, api.ProblemQueueBlocked}
	return slices.DeleteFunc(slices.Clone(r.Problems), func(p api.Problem) bool { return slices.Contains(harmless, p) })
}

// runningReplay returns nil if no replay runs.
func (r subscriptionRow) runningReplay() *api.ReplayStatus {
	if replay := r.Push.Status.Replay; replay != nil && replay.State == api.ReplayRunning {
		return replay
	}
	return nil
}

// Unconfirmed returns the catalog key for the state of a subscription that an SNS client has created, or "" if it gets messages.
func (r subscriptionRow) Unconfirmed() string {
	switch r.SNS.Confirmation.State {
	case api.PendingConfirmation:
		return "subscription.pending"
	case api.Unsubscribed:
		return "subscription.unsubscribed"
	}
	return ""
}

func (v *pageRequest) subscriptions(t *topicHead) (list []*api.Subscription, err error) {
	err = v.authorizedCall(frontend.ListSubscriptionByTopic, t.Name, func(ctx context.Context, to frontend.Target) error {
		_, list, err = v.config.Backend.ListSubscriptions(ctx, to, "", 0, math.MaxInt32)
		return err
	})
	return list, err
}

func (v *pageRequest) subscriptionNamed(t *topicHead, name string) (row subscriptionRow, err error) {
	if !api.ValidName(name) {
		return row, api.ErrSubscriptionNotExist
	}
	err = v.authorizedCall(frontend.GetSubscriptionAttributes, t.Name+"/"+name, func(ctx context.Context, to frontend.Target) error {
		row.Subscription, row.Waiting, err = v.config.Backend.SubscriptionAttributes(ctx, to)
		return err
	})
	row.Known = err == nil
	return row, err
}

// subscriptionForm returns the form with the filter settings, followed by the delivery settings.
func (v *pageRequest) subscriptionForm(t *topicHead, s *api.Subscription) *form {
	table := api.SubscriptionTable(new(api.SubscriptionSettings), s, &v.config.Limits)
	if s.ID != 0 {
		table = table.Changeable()
	}
	filter := &field{Name: "tags", Flag: "tag", Each: splitCommaStrings, Label: v.t("subscription.tags"), Now: strings.Join(s.Tags, ", "), Hint: v.t("subscription.tagsHint")}
	if t.ByKeys() {
		filter = &field{Name: "keys", Flag: "key", Each: splitCommaStrings, Label: v.t("subscription.keys"), Now: strings.Join(s.Keys, ", "), Hint: v.t("subscription.keysHint")}
	}
	headers := &field{Name: "headers", Flag: "filter-header", Each: nonBlankLines, Lines: true, Label: v.t("subscription.headers"), Now: strings.Join(s.Headers, "\n"), Hint: v.t("send.headersHint")}
	fields := func(table ...api.Setting) []*field { return v.settingFields(table, "subscriptionSetting") }
	delivery := fields(*table.Find("deadLetterQueueName"))
	if s.Protocol == api.ProtocolQueue && s.Format.OfSNS() {
		delivery = append(delivery, v.formatField(s))
	}
	if s.ID == 0 || (s.Protocol == api.ProtocolQueue && !s.Format.OfSNS()) {
		delivery = append(delivery, fields(*table.Find("queueDelay"))...)
	}
	if s.ID == 0 && t.Groups.FIFO { // it delivers only to queues
		format := v.formatField(s)
		forPushes := []api.Format{api.FormatJSON, api.FormatCloudEvents, api.FormatSCF}
		format.Options = slices.DeleteFunc(format.Options, func(o option) bool {
			return slices.Contains(forPushes, api.Format(o.Value))
		})
		delivery = append(delivery, format)
	} else if s.Protocol != api.ProtocolQueue {
		strategy := fields(*table.Find("notifyStrategy"))[0]
		strategy.Options = []option{{string(api.ExponentialRetry), v.t("subscription.exponential")}, {string(api.BackoffRetry), v.t("subscription.backoff")}}
		push := slices.DeleteFunc(table.In(api.DeliverySection), func(row api.Setting) bool { return row.Name == "deadLetterQueueName" || row.Name == "paused" })
		if s.ID != 0 && s.Protocol.SupportsAgents() && !s.Format.OfSNS() {
			url := fields(*table.Find("newEndpoint"))[0]
			url.Hide, url.Wide = api.MaskURL, true
			url.Masked = api.IsMasked(url.Now)
			delivery = append([]*field{url}, delivery...)
		} else if s.ID != 0 {
			push = slices.DeleteFunc(push, func(row api.Setting) bool { return row.Name == "pushHeaders" || row.Name == "standardWebhooks" })
		}
		delivery = slices.Concat(delivery, []*field{strategy, v.formatField(s)}, fields(push...))
		for _, item := range delivery {
			switch item.Name {
			case "ca":
				item.Lines, item.Flag = true, "" // the command takes a file
			case "pushHeaders":
				item.Hide = hideHeaderValues
				item.Now = maskedValue.ReplaceAllString(item.Now, "=") // an unchanged line keeps its value
			}
		}
	}
	if s.Format.OfSNS() {
		delivery = append(delivery, fields(table.In(api.MetadataSection)...)...)
	}
	filters := append([]*field{filter, headers}, v.filterPolicyFields(s.Policy)...)
	return v.form(group{v.t("subscription.filter"), filters}, group{v.t("subscription.delivery"), delivery})
}

var maskedValue = regexp.MustCompile(`(?m)=` + regexp.QuoteMeta(api.Mask) + `$`)

// hideHeaderValues hides the secrets in lines of the form NAME=VALUE. A line of another form may be a secret as a whole.
func hideHeaderValues(text string) string {
	lines := nonBlankLines(text)
	for i, line := range lines {
		switch name, value, hasValue := strings.Cut(line, "="); {
		case !hasValue || strings.ContainsAny(name, ": "):
			lines[i] = "SECRET"
		case api.IsHiddenHeader(name) && value == "":
			lines[i] = name + "=" + api.Mask
		case api.IsHiddenHeader(name) && value != api.Mask:
			lines[i] = name + "=SECRET"
		}
	}
	return strings.Join(lines, "\n")
}

// formatField offers the formats that can replace the current format, which is empty for a new subscription.
func (v *pageRequest) formatField(s *api.Subscription) *field {
	current, formats := s.Format, options(api.FormatJSON, api.FormatSimplified, api.FormatCloudEvents)
	switch {
	case s.HasFixedFormat():
		formats = options(current)
	case current == "":
		formats = slices.Concat([]option{{"", v.t("value.default")}}, formats,
			options(api.FormatSNS, api.FormatSNSRaw, api.FormatSCF))
	case current.OfSNS():
		formats = options(api.FormatSNS, api.FormatSNSRaw)
	case s.Protocol == api.ProtocolFunction:
		formats = append(formats, options(api.FormatSCF)...)
	}
	for i := range formats {
		formats[i].Label = v.catalog.term(formats[i].Label)
		if v.catalog.has("format." + formats[i].Value) {
			formats[i].Label = v.t("format." + formats[i].Value)
		}
	}
	flagValue := func(format string) []string { return []string{strings.ReplaceAll(strings.ToLower(format), "_", "-")} }
	return &field{Name: "notifyContentFormat", Flag: "format", Each: flagValue, Label: v.t("subscription.format"), Now: string(current), Options: formats}
}

// subscriptionChanges returns the settings that the form changes. It validates them as the API does.
func (v *pageRequest) subscriptionChanges(f *form) (s api.SubscriptionSettings, err error) {
	l := &v.config.Limits
	filter := func(name string, limit int, tooMany *api.Error, check func(*api.Limits, string, []byte) *api.Error) *[]string {
		if f.text(name) == nil {
			return nil
		}
		list := splitCommas(f.value(name))
		if len(list) > limit {
			err = tooMany
		}
		for _, item := range list {
			err = cmp.Or(err, errorOf(check(l, name, item)))
		}
		return new(frontend.CopyStrings(list))
	}
	s = api.SubscriptionSettings{
		Tags: filter("tags", l.Tags, api.ErrFilterTags, frontend.CheckTag), Keys: filter("keys", l.BindingKeys, api.ErrBindingKeys, frontend.CheckBindingKey),
	}
	f.read(api.SubscriptionTable(&s, new(api.Subscription), l))
	if text := f.text("headers"); text != nil {
		s.Headers = new(nonBlankLines(*text))
		err = cmp.Or(err, errorOf(api.CheckHeaderFilter(*s.Headers)))
	}
	_, invalidPolicy := f.filterPolicy()
	return s, cmp.Or(err, invalidPolicy, f.err)
}

// subscriptionPage holds the form of a subscription and, if the subscription exists, its metrics.
type subscriptionPage struct {
	subscriptionRow
	Settings  *form
	NewFormat *field // of a new subscription; it is not in the groups of Settings
	Protocols []api.Protocol
	Charts    *charts
	Trial     *api.DeliveryTestResult // see topicPage
}

func (v *pageRequest) newSubscriptionForm(t *topicHead) *form {
	s := api.DefaultSubscription()
	s.Format = "" // its default depends on the protocol
	return v.subscriptionForm(t, &s)
}

func (v *pageRequest) subscribePage(t *topicHead) error {
	v.Commands = []string{"cmq subscription create " + t.Name + " NAME --queue QUEUE"}
	data := &subscriptionPage{Settings: v.newSubscriptionForm(t), Protocols: v.config.Protocols}
	if t.Groups.FIFO {
		data.Protocols = []api.Protocol{api.ProtocolQueue}
	}
	data.NewFormat = data.Settings.detach("notifyContentFormat")
	data.NewFormat.Hint = v.t("subscription.formatHint")
	return v.renderPage("subscribe", t.Name, data)
}

func (v *pageRequest) subscribe(t *topicHead) error {
	return v.authorizedCall(frontend.Subscribe, t.Name+"/"+v.formValue("subscription"), func(ctx context.Context, to frontend.Target) error {
		protocol, endpoint := api.Protocol(v.formValue("protocol")), v.formValue("endpoint")
		if !slices.Contains(v.config.Protocols, protocol) {
			return api.ErrProtocol
		}
		s, err := v.subscriptionChanges(v.newSubscriptionForm(t))
		if err = cmp.Or(errorOf(frontend.CheckEndpoint(&v.config.Limits, protocol, endpoint)), err); err != nil {
			return err
		}
		if protocol.SupportsAgents() && s.Agent == nil && v.config.Endpoint(endpoint) != nil {
			return api.ErrEndpoint // without the reason, which would reveal details of the server's network
		}
		s.Protocol, s.Endpoint = &protocol, &endpoint
		if err := v.config.Backend.CompleteSubscription(ctx, to, &s, s.Table(), v.r.Host); err != nil {
			return err
		}
		if v.formValue("back") != "" {
			return v.subscribeFrom(ctx, t, to, s)
		}
		if _, err := v.config.Backend.Subscribe(ctx, to, s); err != nil {
			return err
		}
		return v.redirectDone("subscribed", "topic/"+t.Name, "changed", v.formValue("subscription"))
	})
}

func (v *pageRequest) subscription(t *topicHead) error { return v.showSubscription(t, nil) }

func (v *pageRequest) showSubscription(t *topicHead, trial *api.DeliveryTestResult) error {
	s := t.Sub
	if !s.Known {
		_, denied := v.subscriptionNamed(t, s.Name)
		return cmp.Or(denied, error(api.ErrSubscriptionNotExist))
	}
	v.Commands = []string{"cmq subscription show " + t.Name + " " + s.Name}
	v.Curl = v.curl(frontend.GetSubscriptionAttributes, "subscriptionName="+s.Name, "topicName="+t.Name)
	name := t.Name + "/" + s.Name
	data := &subscriptionPage{subscriptionRow: s, Settings: v.subscriptionForm(t, s.Subscription), Trial: trial}
	panels := messagePanels[:2]
	if s.Protocol == api.ProtocolQueue { // its messages are received and deleted in the queue
		panels = []chartPanel{messagePanels[0], {"chart.flow", []api.Metric{api.MetricIn}}}
	}
	data.Charts = v.charts(panels, "subscription "+t.Name+" "+s.Name, v.historyOf(frontend.GetSubscriptionHistory, name))
	if v.exporting() {
		return v.exportHistory(data.Charts)
	}
	return v.renderPage("subscription", t.subscriptionTitle(), data)
}

// setSubscription handles the forms on the page of a subscription.
func (v *pageRequest) setSubscription(t *topicHead) error {
	switch v.formValue("do") {
	case "rewind":
		return v.rewindSubscription(t)
	case "resend":
		return v.resendToSubscription(t, pagePath(t.SubscriptionPath()))
	case "cancel-replay":
		return v.cancelReplay(t)
	case "test", "pause", "resume", "unsubscribe":
		return v.changeSubscription(t)
	}
	s, err := v.subscriptionNamed(t, v.r.PathValue("subscription"))
	if err != nil {
		return err
	}
	f := v.subscriptionForm(t, s.Subscription)
	settings, err := v.subscriptionChanges(f)
	if err != nil {
		return err
	}
	command := "cmq subscription set " + t.Name + " " + s.Name
	clears := settings.Tags != nil && len(*settings.Tags) == 0 // clearing the tags needs a separate permission
	if clears {
		settings.Tags = nil
		f.field("tags").Flag = ""
		if f.flags() == "" && settings.CA == nil {
			command = t.command("clear-tags")
		} else {
			command = t.command("clear-tags") + "\n" + command
		}
	}
	if settings.CA != nil {
		command += " --ca-file FILE"
	}
	f.dryRun = func() error { return v.checkSubscriptionChange(t, settings, clears) }
	return f.review(subscriptionLabel(s.Name, s.Destination()), command, func() error {
		err := v.applySubscription(t.Name+"/"+s.Name, settings)
		if err == nil && clears {
			err = v.authorizedCall(frontend.ClearSubscriptionFilterTags, t.Name+"/"+s.Name, v.config.Backend.ClearFilterTags)
		}
		if err != nil {
			return err
		}
		done := "changed"
		if settings.NewEndpoint != nil || (settings.Paused != nil && !*settings.Paused) {
			done = v.doneAfterHurry(s.Subscription, done)
		}
		return v.redirectDone(done, "topic/"+t.Name)
	})
}

func (v *pageRequest) applySubscription(name string, settings api.SubscriptionSettings) error {
	b := v.config.Backend
	return v.authorizedCall(frontend.SetSubscriptionAttributes, name, func(ctx context.Context, to frontend.Target) error {
		if err := b.CompleteSubscription(ctx, to, &settings, settings.Table(), v.r.Host); err != nil {
			return err
		}
		return b.SetSubscriptionAttributes(ctx, to, settings)
	})
}

// checkSubscriptionChange returns the error with which the settings of t.Sub would be refused.
func (v *pageRequest) checkSubscriptionChange(t *topicHead, settings api.SubscriptionSettings, clearsTags bool) error {
	dry, name := v.config.Backend.DryRun(), t.SubscriptionPath()
	check := func(ctx context.Context, to frontend.Target) error {
		if err := dry.CompleteSubscription(ctx, to, &settings, settings.Table(), v.r.Host); err != nil {
			return err
		}
		if err := dry.SetSubscriptionAttributes(ctx, to, settings); err != nil || t.Shared {
			return err
		}
		change := &meta.SetSubscription{Owner: to.Account(), Topic: t.Name, Name: t.Sub.Name, Settings: settings}
		return errorOf(v.config.CheckChange(change))
	}
	err := v.authorizedCall(frontend.SetSubscriptionAttributes, name, check)
	if err == nil && clearsTags {
		return v.authorizedCall(frontend.ClearSubscriptionFilterTags, name, dry.ClearFilterTags)
	}
	return err
}

// unsubscription returns the confirmation for deleting a subscription.
func (v *pageRequest) unsubscription(t *topicHead, s subscriptionRow) *confirmation {
	name := t.Name + "/" + s.Name
	says := v.t("subscription.sure", s.Endpoint, formatNumber(s.stored()))
	c := v.deletion(subscriptionLabel(name, s.Destination()), says, "cmq subscription delete "+t.Name+" "+s.Name)
	c.actsOn(s.ID)
	if failed := s.Push.Status.FailedMessages; failed > 0 {
		c.destroys(loss{"failed", v.t("end.failed", formatNumber(failed))})
	}
	if replay := s.runningReplay(); replay != nil {
		c.destroys(loss{"replay", v.t("end.replay", formatNumber(replay.Remaining))})
	}
	c.Says = append(c.Says, v.t("end.arrivals"))
	c.Check = func() string { return v.refusalOf(frontend.Unsubscribe, name, v.config.Backend.DryRun().Unsubscribe) }
	return c
}

// changeSubscription handles the buttons of a subscription, on its own page and in the list of its topic.
func (v *pageRequest) changeSubscription(t *topicHead) error {
	own := v.r.PathValue("subscription") // empty on the topic's page
	s, err := v.subscriptionNamed(t, cmp.Or(own, v.formValue("subscription")))
	if err != nil {
		return err
	}
	done := "access"
	switch name, do := t.Name+"/"+s.Name, v.formValue("do"); do {
	case "test":
		return v.authorizedCall(frontend.TestSubscription, name, func(ctx context.Context, to frontend.Target) error {
			body := v.config.Backend.TestMessage(ctx, to, "a test from the console, "+formatTimestamp(v.config.Clock.Now()))
			trial, err := v.config.Backend.TestSubscription(ctx, to, body)
			if err != nil {
				return err
			}
			if own != "" {
				return v.showSubscription(t, trial)
			}
			return v.showTopic(t, &topicPage{Trial: trial})
		})
	case "unsubscribe":
		if !v.confirmed(v.unsubscription(t, s)) {
			return nil
		}
		err = v.authorizedCall(frontend.Unsubscribe, name, v.config.Backend.Unsubscribe)
	case "pause", "resume":
		err = v.applySubscription(name, api.SubscriptionSettings{Paused: new(do == "pause")})
		if do == "resume" {
			done = v.doneAfterHurry(s.Subscription, done)
		}
		if err == nil && own != "" {
			return v.redirectDone(done, pagePath(name))
		}
	default:
		err = api.ErrParameters
	}
	if err != nil {
		return err
	}
	return v.redirectDone(done, "topic/"+t.Name)
}
