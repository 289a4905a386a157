package definitions

import (
	"errors"
	"maps"
	"net/textproto"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/settings"
	"github.com/opencmq/cmq/internal/cli/yamlfile"
)

// notShown stands for a secret of a file. It differs from api.Mask, which stands for a secret of the cluster.
const notShown = "(not shown)"

// setHeaders is setEntries for push headers. It does not repeat a key such as NAME=VALUE, which contains a secret.
func setHeaders(entries *settings.Entries, section *yaml.Node) error {
	for pair := range slices.Chunk(section.Content, 2) {
		if strings.ContainsAny(yamlfile.ResolveAlias(pair[0]).Value, "=: ") {
			return errors.New(`must have lines of the form "NAME: VALUE", with a space after the colon`)
		}
	}
	return setEntries(entries, section)
}

// makeCanonical gives push headers the names under which the service stores them. It returns false if two names
// differ only in case.
func makeCanonical(headers *client.Entries) bool {
	given := headers.Values
	headers.Values = make(map[string]string)
	for name, value := range given {
		headers.Values[textproto.CanonicalMIMEHeaderKey(name)] = value
	}
	return len(headers.Values) == len(given)
}

// withoutHiddenValues returns push headers for display. headers may be nil.
func withoutHiddenValues(headers *client.Entries) *client.Entries {
	if headers == nil {
		return nil
	}
	shown := &client.Entries{Values: maps.Clone(headers.Values)}
	for name, value := range shown.Values {
		if api.IsHiddenHeader(name) && value != api.Mask {
			shown.Values[name] = notShown
		}
	}
	return shown
}

// keepHiddenHeaders replaces the values of the file by api.Mask where the cluster has a hidden value, which then stays.
func (p *Plan) keepHiddenHeaders(want *client.PushSettings, current *client.Entries) {
	if want.Headers == nil {
		return
	}
	want.Headers = &client.Entries{Values: maps.Clone(want.Headers.Values)}
	for name, value := range want.Headers.Values {
		if current.Values[name] == api.Mask && value != api.Mask {
			want.Headers.Values[name] = api.Mask
			p.skippedHeaders++
		}
	}
}

// checkNewEndpoint returns why the subscription old cannot get the destination of d, or "".
func checkNewEndpoint(topic string, d, old *subscriptionDefinition) string {
	hasURL := api.Protocol(old.settings.Protocol).SupportsAgents()
	switch {
	case d.settings.Protocol != old.settings.Protocol || !hasURL || old.ofSNS():
		return "the endpoint of a subscription cannot be changed, unless it is a URL that stays under the same key (http " +
			"or function), and the format is not sns or sns-raw; give the new subscription another name, or first " +
			"delete the old one with its undelivered messages: cmq subscription delete " + topic + " " + d.name
	case api.IsMasked(d.settings.Endpoint):
		return maskedURLRule(d.settings.Endpoint)
	}
	return ""
}

// maskedURLRule says why a URL for which api.IsMasked is true cannot be stored.
func maskedURLRule(address string) string {
	if api.HasHiddenPath(address) {
		return "its URL has " + api.Mask + " in the place of the path, as cmq export writes it for a key that may " +
			"not subscribe; write the whole URL there"
	}
	return "its URL has " + api.Mask + " in the place of a credential, as cmq export writes it; " +
		"write the real credential there"
}

// uncomparedURL says which part of the URL of d could not be compared with that of old, or returns "".
func uncomparedURL(topic string, d, old *subscriptionDefinition) string {
	switch {
	case old == nil || !sameDestination(&d.settings, &old.settings):
		return ""
	case api.HasHiddenPath(old.settings.Endpoint):
		return "the path of its URL could not be compared, because only a key that may subscribe can read it"
	case api.HasHiddenPath(d.settings.Endpoint):
		return "the path of its URL could not be compared, because the file hides it; the stored URL is kept"
	case !api.HasCredentials(d.settings.Endpoint) || !api.IsMasked(old.settings.Endpoint):
		return ""
	}
	how := "run: cmq subscription set " + topic + " " + old.name + " --url URL"
	if d.ofSNS() || old.ofSNS() {
		how = "give the subscription another name"
	}
	return "the credentials in its URL cannot be compared with the stored ones, and stay as they are; " +
		"to change them, " + how
}

// HiddenPaths counts the subscriptions whose URL has a hidden path.
func (all *Set) HiddenPaths() (n int) {
	for _, t := range all.topics {
		for _, d := range t.subscriptions {
			if api.HasHiddenPath(d.settings.Endpoint) {
				n++
			}
		}
	}
	return n
}
