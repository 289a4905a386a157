package cmqhttp

import (
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func (c *call) subscribe(ctx context.Context) error {
	subscription, err := c.subscription()
	if err != nil {
		return err
	}
	protocol, endpoint, err := c.target()
	if err != nil {
		return err
	}
	settings := api.SubscriptionSettings{Protocol: &protocol, Endpoint: &endpoint}
	if err := c.subscriptionSettings(ctx, subscription, &settings); err != nil {
		return err
	}
	if err := c.readReplayFrom(&settings); err != nil {
		return err
	}
	if err := c.checkTarget(protocol, endpoint, &settings); err != nil {
		if _, missing := c.backend().FindSubscription(ctx, subscription); missing == nil {
			return api.ErrSubscriptionExists // a client that subscribes at each start expects this answer
		}
		return err
	}
	id, err := c.backend().Subscribe(ctx, subscription, settings)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.text("subscriptionId", id.String())
	c.confirmFilterPolicy(&settings)
	return nil
}

// setSubscriptionAttributes changes the given attributes. A new URL has the parameter newEndpoint.
func (c *call) setSubscriptionAttributes(ctx context.Context) error {
	subscription, err := c.subscription()
	if err != nil {
		return err
	}
	var settings api.SubscriptionSettings
	if err := c.subscriptionSettings(ctx, subscription, &settings); err != nil {
		return err
	}
	if err := c.backend().SetSubscriptionAttributes(ctx, subscription, settings); err != nil {
		return err
	}
	c.envelope(nil)
	c.confirmFilterPolicy(&settings)
	return nil
}

// target reads the protocol and endpoint of a subscription. Some clients misspell the parameter as "protocal".
func (c *call) target() (protocol api.Protocol, endpoint string, err error) {
	name, err := c.find("protocal")
	if name == nil && err == nil {
		name, err = c.required("protocol")
	}
	if err != nil {
		return "", "", err
	}
	to, err := c.required("endpoint")
	if err != nil {
		return "", "", err
	}
	protocol, refusal := frontend.ParseProtocol(string(name))
	format, _ := c.find("notifyContentFormat") // subscriptionSettings reports an error
	switch {
	case refusal != nil:
	case !slices.Contains(c.server.config.Protocols, protocol) && !api.Format(format).OfSNS(): // as for SNS clients, messages wait for a mail server
		refusal = api.ErrProtocol
	default:
		refusal = frontend.CheckEndpoint(&c.server.config.Limits, protocol, string(to))
	}
	if refusal != nil {
		return "", "", refusal
	}
	return protocol, string(to), nil
}

// checkTarget checks that the server is allowed to deliver to the endpoint.
func (c *call) checkTarget(protocol api.Protocol, endpoint string, s *api.SubscriptionSettings) error {
	allow := c.server.config.Endpoint
	if allow == nil || protocol != api.ProtocolHTTP && protocol != api.ProtocolFunction || s.Agent != nil && *s.Agent != "" {
		return nil
	}
	if allow(endpoint) != nil {
		return api.ErrEndpoint // without the reason, which would reveal details of the server's network
	}
	return nil
}

// subscriptionSettings reads the attributes that Subscribe and SetSubscriptionAttributes have in common.
func (c *call) subscriptionSettings(ctx context.Context, subscription frontend.Target, s *api.SubscriptionSettings) (err error) {
	l := &c.server.config.Limits
	table := api.SubscriptionTable(s, new(api.Subscription), l)
	if err := c.readSettings(table); err != nil {
		return err
	}
	s.Tags, err = c.filter(spellings("filterTag", "filterTags"), l.Tags, api.ErrFilterTags, frontend.CheckTag)
	if err != nil {
		return err
	}
	s.Keys, err = c.filter(spellings("bindingKey", "bindindKey"), l.BindingKeys, api.ErrBindingKeys, frontend.CheckBindingKey)
	if err != nil {
		return err
	}
	s.Headers, err = c.headerFilter()
	if err != nil {
		return err
	}
	if err := c.checkFilterPolicy(s); err != nil {
		return err
	}
	if c.Action != frontend.Subscribe {
		if err := c.checkRepeatedSettings(ctx, subscription, table); err != nil {
			return err
		}
	}
	return c.backend().CompleteSubscription(ctx, subscription, s, table, c.host)
}

// checkRepeatedSettings checks the parameters of Subscribe in a change. The PHP client sends those that it has read.
func (c *call) checkRepeatedSettings(ctx context.Context, subscription frontend.Target, table api.SettingTable) error {
	protocol, err := c.find("protocal")
	if len(protocol) == 0 && err == nil {
		protocol, err = c.find("protocol")
	}
	if err != nil {
		return err
	}
	endpoint, err := c.find("endpoint")
	if err != nil {
		return err
	}
	return c.backend().CheckRepeatedSettings(ctx, subscription, string(protocol), string(endpoint), table)
}

// headerFilter reads the conditions on message headers. A single empty value clears the filter. The result is nil if the parameter
// is missing.
func (c *call) headerFilter() (*[]string, error) {
	list, err := c.entries("filterHeader", api.MaxHeaderFilters)
	switch {
	case err == errTooMany:
		return nil, api.ErrHeaderFilter
	case err != nil || len(list) == 0:
		return nil, err
	case len(list) == 1 && len(list[0]) == 0:
		return new([]string), nil
	}
	filter := frontend.CopyStrings(list)
	if refusal := api.CheckHeaderFilter(filter); refusal != nil {
		return nil, refusal
	}
	return &filter, nil
}

// spellings returns the accepted spellings of a list of tags or keys: the documented name, one client's misspelling, and the form
// "filterTag,1" that the C++ client uses to subscribe.
func spellings(name, misspelt string) []spelling {
	return []spelling{{name, '.'}, {misspelt, '.'}, {name, ','}}
}

// filter reads a list of tags or keys in the first spelling that the request uses. It returns nil if the request uses none.
// In a change, a single empty key removes the keys. Removing the tags is an action with its own permission.
func (c *call) filter(spellings []spelling, limit int, tooMany *api.Error, check func(*api.Limits, string, []byte) *api.Error) (*[]string, error) {
	for _, as := range spellings {
		list, err := c.entriesAs(as, limit)
		switch {
		case err == errTooMany:
			return nil, tooMany
		case err != nil:
			return nil, err
		case len(list) == 0:
			continue
		case len(list) == 1 && len(list[0]) == 0 && spellings[0].name == "bindingKey" && c.Action != frontend.Subscribe:
			return new([]string), nil
		}
		for _, entry := range list {
			if refusal := check(&c.server.config.Limits, as.name, entry); refusal != nil {
				return nil, refusal
			}
		}
		texts := frontend.CopyStrings(list)
		return &texts, nil
	}
	return nil, nil
}
