package meta

import "github.com/opencmq/cmq/internal/cmq"

func topicSettings(f *form, s *cmq.TopicSettings) {
	o := f.options(1)
	option(&o, &s.MaxMsgSize, signed)
	option(&o, &s.MsgRetentionSeconds, signed)
	option(&o, &s.Filter, small)
	option(&o, &s.Trace, boolean)
	option(&o, &s.SiteMode, unsigned)
}

func subscriptionSettings(f *form, s *cmq.SubscriptionSettings) {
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
}

// checkTopicSettings refuses what no door lets through and what would overflow here.
func checkTopicSettings(s *cmq.TopicSettings) *cmq.Error {
	switch {
	case s.MaxMsgSize != nil && (*s.MaxMsgSize < 0 || *s.MaxMsgSize > maxSeconds):
		return cmq.ErrParameterRange("maxMsgSize")
	case s.MsgRetentionSeconds != nil && (*s.MsgRetentionSeconds < 0 || *s.MsgRetentionSeconds > maxSeconds):
		return cmq.ErrParameterRange("msgRetentionSeconds")
	case s.Filter != nil && *s.Filter != cmq.FilterTags && *s.Filter != cmq.FilterKeys:
		return cmq.ErrParameterRange("filterType")
	}
	return nil
}

// checkSubscriptionSettings refuses what no door lets through and what could not be stored. Texts that are longer than
// the encoding takes do not get here.
func checkSubscriptionSettings(s *cmq.SubscriptionSettings) *cmq.Error {
	limits := cmq.DefaultLimits()
	switch {
	case s.Endpoint != nil && *s.Endpoint == "":
		return cmq.ErrEndpointFormat
	case s.Strategy != nil && *s.Strategy != cmq.BackoffRetry && *s.Strategy != cmq.ExponentialRetry:
		return cmq.ErrStrategy
	case s.Format != nil && *s.Format != cmq.FormatJSON && *s.Format != cmq.FormatSimplified && *s.Format != cmq.FormatCloudEvents:
		return cmq.ErrFormat
	case s.Tags != nil && len(*s.Tags) > limits.Tags:
		return cmq.ErrFilterTags
	case s.Keys != nil && len(*s.Keys) > limits.BindingKeys:
		return cmq.ErrBindingKeys
	case s.Headers != nil && cmq.CheckHeaderFilter(*s.Headers) != nil:
		return cmq.ErrHeaderFilter
	case s.Rate != nil && (*s.Rate < 0 || *s.Rate > maxSeconds):
		return cmq.ErrParameterRange("rate")
	case s.Concurrency != nil && (*s.Concurrency < 0 || *s.Concurrency > maxSeconds):
		return cmq.ErrParameterRange("concurrency")
	}
	return nil
}
