package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

func topicSettings(f *form, s *api.TopicSettings) {
	o := f.options(1)
	option(&o, &s.MaxMsgSize, signed)
	option(&o, &s.MsgRetentionSeconds, signed)
	option(&o, &s.Filter, intField)
	option(&o, &s.Trace, boolean)
	option(&o, &s.SiteMode, unsigned)
	if o.present(hasSNSTopicSettings(s)) {
		snsTopicSettings(f, s)
	}
	option(&o, &s.RewindSeconds, signed)
	option(&o, &s.DedupWindowSeconds, signed) // the last bit of the bitmap
}

func subscriptionSettings(f *form, s *api.SubscriptionSettings) {
	o := f.options(2)
	option(&o, &s.Protocol, text)
	option(&o, &s.Endpoint, text)
	option(&o, &s.Strategy, text)
	option(&o, &s.Format, text)
	option(&o, &s.Tags, texts)
	option(&o, &s.Keys, texts)
	option(&o, &s.Secret, text)
	option(&o, &s.Rate, signed)
	option(&o, &s.Concurrency, signed)
	option(&o, &s.Ordered, boolean)
	option(&o, &s.Paused, boolean)
	option(&o, &s.DeadLetter, text)
	option(&o, &s.CA, func(f *form, v *string) { longText(f, v, maxCertificates) })
	option(&o, &s.Agent, text)
	option(&o, &s.Headers, texts)
	added := s.Added()
	later := s.QueueDelay != nil || added.AnyGiven() || s.IfVersion != nil || s.ReplayFrom != nil
	if o.present(hasGroupSettings(s) || hasSNSSubscriptionSettings(s) || later) {
		level3SubscriptionSettings(f, s, added)
	}
}

// hasGroupSettings reports whether one of the settings for groups is given.
func hasGroupSettings(s *api.SubscriptionSettings) bool {
	return s.FIFO != nil || s.MaxInFlightPerGroup != nil
}

// level3SubscriptionSettings has a bitmap of its own, because the bitmap of the other settings is full.
func level3SubscriptionSettings(f *form, s *api.SubscriptionSettings, added api.SettingTable) {
	o := f.options(1)
	option(&o, &s.FIFO, boolean)
	option(&o, &s.MaxInFlightPerGroup, signed)
	if o.present(hasSNSSubscriptionSettings(s)) {
		snsSubscriptionSettings(f, s)
	}
	option(&o, &s.QueueDelay, boolean)
	if o.present(added.AnyGiven()) {
		addedSettings(f, added)
	}
	option(&o, &s.IfVersion, unsigned)
	option(&o, &s.ReplayFrom, signed)
	o.failIfEmptyOrUnknown("setting of a subscription")
}

// checkTopicRanges refuses values that no front end accepts and that would overflow here.
func checkTopicRanges(s *api.TopicSettings) *api.Error {
	if err := checkNumbers(s.Table()); err != nil {
		return err
	}
	switch {
	case s.Filter != nil && *s.Filter != api.FilterTags && *s.Filter != api.FilterKeys:
		return api.ErrParameterRange("filterType")
	case s.SNS.Delivery != nil:
		return checkDeliveryPolicy(&s.SNS.Delivery.Default)
	}
	return nil
}

// checkSubscriptionSettings refuses values that no front end accepts and that could not be stored. It need not check the length of
// strings, because decoding the command has already done so. sns allows the formats of SNS.
func checkSubscriptionSettings(s *api.SubscriptionSettings, sns bool) *api.Error {
	limits := api.DefaultLimits()
	formats := []api.Format{api.FormatJSON, api.FormatSimplified, api.FormatCloudEvents, api.FormatSCF}
	switch {
	case s.Endpoint != nil && *s.Endpoint == "", s.NewEndpoint != nil && *s.NewEndpoint == "":
		return api.ErrEndpointFormat
	case s.Strategy != nil && *s.Strategy != api.BackoffRetry && *s.Strategy != api.ExponentialRetry:
		return api.ErrStrategy
	case s.Format != nil && !slices.Contains(formats, *s.Format) && !(sns && s.Format.OfSNS()):
		return api.ErrFormat
	case s.Tags != nil && len(*s.Tags) > limits.Tags:
		return api.ErrFilterTags
	case s.Keys != nil && len(*s.Keys) > limits.BindingKeys:
		return api.ErrBindingKeys
	case s.Headers != nil && api.CheckHeaderFilter(*s.Headers) != nil:
		return api.ErrHeaderFilter
	case s.Rate != nil && (*s.Rate < 0 || *s.Rate > maxSeconds):
		return api.ErrParameterRange("rate")
	case s.Concurrency != nil && (*s.Concurrency < 0 || *s.Concurrency > maxSeconds):
		return api.ErrParameterRange("concurrency")
	case s.MaxInFlightPerGroup != nil && !limits.MaxInFlightPerGroup.Contains(*s.MaxInFlightPerGroup):
		return api.ErrParameterRange("maxInFlightPerGroup")
	}
	return checkNumbers(s.Added())
}
