package plainpost

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
)

// options are the parameters of the URL. The slices point into the request.
type options struct {
	delay      time.Duration
	group      string
	tags       [][]byte
	routingKey []byte
	keep       []string // names of headers

	filtered api.FilteredRule // from the parameter unmatched
}

// parameters lists the names that the URL of a queue and of a topic may have.
var parameters = map[string][]string{
	"queue": {"delay", "group", "keep"},
	"topic": {"tag", "routing-key", "group", "keep", "unmatched"},
}

// maxParameters is above the number of tags and headers that a message can have.
const maxParameters = 256

// readOptions parses the query. It refuses an unknown parameter, which is probably a misspelled one.
func (c *call) readOptions() (o options, err error) {
	params, err := httpcall.ParseForm(nil, c.request.Query, "uri", maxParameters)
	if err != nil {
		return o, errOption("the query must have at most %d URL-encoded parameters", maxParameters)
	}
	if c.config.Backend.SharedLevel() >= api.FeatureFilteredPosts {
		o.filtered = api.FilteredIfUnwanted
	}
	known, given := parameters[c.kind()], map[string]bool{}
	for _, p := range params {
		name := string(p.Name)
		switch {
		case c.key.appearIn(p.Name), c.key.appearIn(p.Value):
			return o, errKeyInURL
		case !slices.Contains(known, name):
			return o, errOption("the URL of a %s has no parameter %.40q; it can have: %s",
				c.kind(), name, strings.Join(known, ", "))
		case len(p.Value) == 0:
			return o, errOption("the parameter %s is empty; give it a value, or remove it", name)
		case given[name] && name != "tag" && name != "keep":
			return o, errOption("the parameter %s may be given only once", name)
		}
		given[name] = true
		if err := o.set(name, p.Value, &c.config.Limits); err != nil {
			return o, err
		}
	}
	return o, nil
}

func (o *options) set(name string, value []byte, limits *api.Limits) error {
	switch name {
	case "delay":
		seconds, err := strconv.ParseInt(string(value), 10, 64)
		delay, refusal := frontend.ReadDelay(limits, seconds)
		if err != nil || refusal != nil {
			return errOption("delay must be a number of seconds from %d to %d",
				limits.DelaySeconds.Min, limits.DelaySeconds.Max)
		}
		o.delay = delay
	case "group":
		o.group = string(value)
	case "tag":
		o.tags = append(o.tags, value)
		if len(o.tags) > limits.Tags || frontend.CheckTag(limits, name, value) != nil {
			return errOption("a message can have %d tags, each a text of up to %d characters", limits.Tags, limits.TagLength)
		}
	case "routing-key":
		o.routingKey = value
		if frontend.CheckKey(limits, name, value) != nil {
			return errOption("routing-key must be a text of up to %d bytes and %d dots", limits.KeyLength, limits.KeyDots)
		}
	case "unmatched":
		switch string(value) {
		case "accept":
			o.filtered = api.FilteredIfConfirmed
		case "refuse":
			o.filtered = api.FilteredNever
		default:
			return errOption("unmatched can only be accept or refuse")
		}
	case "keep":
		return o.addKept(string(value))
	}
	return nil
}

// secretHeaders carry credentials, which no consumer may get.
var secretHeaders = []string{"authorization", "proxy-authorization", "cookie"}

// addKept validates the name even if this request lacks the header, so that the first test of a URL shows the mistake.
func (o *options) addKept(name string) error {
	if slices.Contains(secretHeaders, strings.ToLower(name)) {
		return errOption("the header %s has credentials, and cannot be kept; remove keep=%[1]s from the URL", name)
	}
	if !o.keeps(name) {
		o.keep = append(o.keep, name)
	}
	if !api.ValidHeaderName(name) || len(o.keep) > api.MaxHeaders {
		return errOption("keep takes one header name of up to %d letters, digits, hyphens, underscores and periods; "+
			"repeat keep for up to %d headers", api.MaxHeaderName, api.MaxHeaders)
	}
	return nil
}

func (o *options) keeps(header string) bool {
	return slices.ContainsFunc(o.keep, func(name string) bool { return strings.EqualFold(name, header) })
}

// keptHeaders returns those of the named headers that the request has, as api.MessageFields.Headers. The values of a
// repeated header are joined as HTTP defines it.
func (c *call) keptHeaders(names []string) (api.JSONText, error) {
	kept, size := map[string]string{}, 0
	for _, name := range names {
		var values [][]byte
		for given, value := range c.request.Headers.All() {
			if len(value) > 0 && bytes.EqualFold(given, []byte(name)) {
				values = append(values, value)
			}
		}
		if strings.EqualFold(name, "host") && c.request.Host != "" { // net/http removes it from the headers
			values = [][]byte{[]byte(c.request.Host)}
		}
		if values == nil {
			continue
		}
		value := bytes.Join(values, []byte(", "))
		size += len(name) + len(value)
		switch {
		case c.key.appearIn(value):
			return "", errOption("the header %s has the secret key, and cannot be kept; remove keep=%[1]s from the URL", name)
		case !utf8.Valid(value) || bytes.ContainsRune(value, '\t'):
			return "", errOption("the header %s cannot be kept, because it has a tab or is not UTF-8", name)
		case size > api.MaxHeaderBytes:
			return "", errOption("the headers to keep have more than %d bytes; keep fewer", api.MaxHeaderBytes)
		}
		kept[name] = string(value)
	}
	if len(kept) == 0 {
		return "", nil
	}
	return api.JSONText(api.CompactJSON(kept)), nil
}
