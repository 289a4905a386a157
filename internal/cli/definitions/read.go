package definitions

import (
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/settings"
	"github.com/opencmq/cmq/internal/cli/yamlfile"
	"github.com/opencmq/cmq/internal/node/config"
)

// Read reads several files as one set of definitions. The name "-" means standard input. The error lists the problems of
// all files.
func Read(files []string, prune bool, readFile func(name string) ([]byte, error)) (*Set, error) {
	if len(files) == 0 {
		return nil, exit.Usagef("no file was given; use -f FILE, or -f - for standard input")
	}
	r := definitionReader{all: new(Set), Checker: yamlfile.Checker{RejectNull: prune}}
	for _, name := range files {
		data, err := readFile(name)
		if err != nil {
			return nil, err
		}
		if name == "-" {
			name = "standard input"
		}
		r.read(name, data)
	}
	if len(r.Problems) == 0 && r.all.queues == nil && r.all.topics == nil {
		r.AddProblem(strings.Join(files, ", "), "has neither queues nor topics; to get a file to start from, run: cmq export")
	}
	if len(r.Problems) > 0 {
		return nil, exit.Usagef("nothing was done, because of these problems:\n%s", r.Report())
	}
	return r.all, nil
}

// definitionReader collects the definitions and the problems that it finds in files.
type definitionReader struct {
	yamlfile.Checker
	all *Set
}

func (r *definitionReader) read(path string, data []byte) {
	documents, at, err := config.Documents(path, data)
	if err != nil {
		r.AddProblem(at, "%v", err)
	}
	for _, doc := range documents {
		r.EachKey(path, "the file", doc, []string{"queues", "topics"}, func(_, kind string, all *yaml.Node) {
			if kind == "queues" {
				r.queues(path, all)
			} else {
				r.topics(path, all)
			}
		})
	}
}

func (r *definitionReader) queues(path string, section *yaml.Node) {
	if r.all.queues == nil {
		r.all.queues = make(map[string]*queueDefinition)
	}
	r.EachKey(path, "queues", section, nil, func(at, name string, section *yaml.Node) {
		q := &queueDefinition{definition: definition{name: name, position: at}}
		if old := r.all.queues[api.FoldName(name)]; old != nil {
			r.AddProblem(at, "the queue %s is given twice; the first is at %s", name, old.position)
			return
		}
		r.all.queues[api.FoldName(name)] = q
		var s settings.Queue
		q.flags = newFlagSet(name)
		s.AddFlags(q.flags)
		given := r.setFlags(path, "queue", section, q.flags, nil)
		var err error
		q.settings, err = s.Values(q.flags)
		if err == nil && given("dead-letter") && s.DeadLetter == "" {
			q.settings.DeadLetter = new(client.DeadLetterPolicy)
		}
		switch {
		case err != nil:
			r.AddProblem(at, "%s: %s", name, strings.ReplaceAll(err.Error(), "--", ""))
		case s.DeadLetter != "" && !api.ValidQueueName(s.DeadLetter):
			r.AddProblem(at, "%s: dead-letter %q is not a valid name: %s", name, s.DeadLetter, advice.NameRule)
		case !s.Transactional && (given("first-query") || given("max-queries")):
			r.AddProblem(at, "%s: first-query and max-queries need transactional: true", name)
		}
	})
}

func (r *definitionReader) topics(path string, section *yaml.Node) {
	if r.all.topics == nil {
		r.all.topics = make(map[string]*topicDefinition)
	}
	r.EachKey(path, "topics", section, nil, func(at, name string, section *yaml.Node) {
		t := &topicDefinition{definition: definition{name: name, position: at}}
		if old := r.all.topics[api.FoldName(name)]; old != nil {
			r.AddProblem(at, "the topic %s is given twice; the first is at %s", name, old.position)
			return
		}
		r.all.topics[api.FoldName(name)] = t
		var s settings.Topic
		t.flags = newFlagSet(name)
		s.AddFlags(t.flags)
		s.AddFIFOFlag(t.flags)
		filter := t.flags.String("filter", "", "tags or keys")
		given := r.setFlags(path, "topic", section, t.flags, map[string]func(*yaml.Node){
			"subscriptions": func(all *yaml.Node) { r.subscriptions(path, t, all) },
		})
		var err error
		t.settings, err = s.Values(t.flags)
		if err != nil {
			r.AddProblem(at, "%s: %s", name, strings.ReplaceAll(err.Error(), "--", ""))
		}
		if given("filter") {
			t.settings.Filter = settings.TopicFilters[*filter]
			if t.settings.Filter == 0 {
				r.AddProblem(at, "%s: filter %q is neither tags nor keys", name, *filter)
			}
		}
	})
}

func (r *definitionReader) subscriptions(path string, t *topicDefinition, section *yaml.Node) {
	t.subscriptions = make(map[string]*subscriptionDefinition)
	r.EachKey(path, "subscriptions", section, nil, func(at, name string, section *yaml.Node) {
		d := &subscriptionDefinition{definition: definition{name: name, position: at}}
		t.subscriptions[api.FoldName(name)] = d
		var (
			f      settings.Subscription
			ca     string
			signed bool
			err    error
		)
		d.flags = newFlagSet(t.name, name)
		f.AddFlags(d.flags)
		f.AddTargetFlags(d.flags)
		f.To["mail"] = d.flags.String("mail", "", "address that gets the messages") // mail and sms subscriptions have no flags in cmq subscription create
		f.To["sms"] = d.flags.String("sms", "", "telephone number that gets the messages")
		d.flags.StringVar(&ca, "ca", "", "the only CA certificates to trust for an https URL, in PEM format")
		d.flags.BoolVar(&signed, "signed", false, "whether deliveries are signed")
		given := r.setFlags(path, "subscription", section, d.flags, nil)
		d.settings, err = f.Values(d.flags)
		if err == nil {
			d.settings.Protocol, d.settings.Endpoint, err = f.Target()
		}
		if err != nil {
			r.AddProblem(at, "%s: %s", name, strings.ReplaceAll(err.Error(), "--", ""))
			return
		}
		if given("tag") && isEmptyList(f.Tags) {
			d.settings.FilterTags = []string{}
		}
		if given("key") && isEmptyList(f.Keys) {
			d.settings.BindingKeys = []string{}
		}
		if given("filter-header") && f.Headers == nil {
			d.settings.FilterHeaders = []string{}
		}
		if given("ca") {
			d.settings.Push.CA = &ca
		}
		secret, length := d.settings.Push.Secret, api.DefaultLimits().PushSecret
		switch {
		case settings.DerefOrZero(secret) != "" && !length.Contains(int64(len(*secret))):
			r.AddProblem(at, "%s: push-secret has %d bytes; it must have %d to %d", name, len(*secret), length.Min, length.Max)
		case ca != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(ca)):
			r.AddProblem(at, "%s: ca has no certificate in PEM form; it takes the text of the certificates, not the name of a file", name)
		case f.Agent != "" && !api.Protocol(d.settings.Protocol).SupportsAgents():
			r.AddProblem(at, "%s: agent applies only to http and function", name)
		case given("signed") && secret != nil && signed != (*secret != ""):
			r.AddProblem(at, "%s: signed: %v contradicts push-secret, because pushes are signed only if a secret is set; remove one of them", name, signed)
		case given("signed"):
			d.signed = &signed
		case secret != nil:
			signed = *secret != ""
			d.signed = &signed
		}
	})
}

// isEmptyList reports whether a list was written as [] or as "".
func isEmptyList(values []string) bool {
	return len(values) == 0 || len(values) == 1 && values[0] == ""
}

// newFlagSet returns an empty set of flags that has the names as its arguments. The reader adds the flags, and sets them from the file.
func newFlagSet(names ...string) *pflag.FlagSet {
	flags := pflag.NewFlagSet("set", pflag.ContinueOnError)
	if err := flags.Parse(append([]string{"--"}, names...)); err != nil { // a queue's name may begin with a hyphen
		panic("BUG: arguments after -- were refused: " + err.Error())
	}
	return flags
}

// setFlags sets the flags of a queue, topic or subscription from a YAML mapping. Keys in others are not flags, and are passed to their functions. The returned
// function reports whether the mapping had a key.
func (r *definitionReader) setFlags(
	path, kind string, section *yaml.Node, flags *pflag.FlagSet, others map[string]func(*yaml.Node),
) (given func(string) bool) {
	flagvalue.ForceDecimal(flags)
	limits := flagLimits(kind)
	known := slices.Sorted(maps.Keys(others))
	flags.VisitAll(func(f *pflag.Flag) {
		if !flagvalue.IsFileFlag(f.Name) { // a definition file holds contents, never the names of other files
			known = append(known, f.Name)
		}
	})
	r.EachKey(path, "a "+kind, section, known, func(at, key string, value *yaml.Node) {
		if do := others[key]; do != nil {
			do(value)
			return
		}
		f := flags.Lookup(key)
		f.Changed = true
		if err := setFlag(f, value); err != nil {
			r.AddProblem(at, "%s %v", key, err)
		} else if limit, has := limits[key]; has && !limit.Contains(numericFlagValue(f.Value)) {
			r.AddProblem(at, "%s %s is out of range: %s", key, value.Value, f.Usage)
		}
	})
	return flags.Changed
}

// flagLimits returns the ranges that the service accepts, by flag name. They are checked locally, because the service would refuse a
// value only after other objects have been changed.
func flagLimits(kind string) map[string]api.Range {
	l := api.DefaultLimits()
	switch kind {
	case "queue":
		l.MsgRetentionSeconds.Min = api.MinShortRetention
		limits := map[string]api.Range{"max-receives": l.MaxReceiveCount, "max-ttl": l.MaxTimeToLive}
		for _, n := range api.NumericSettings(new(api.QueueSettings), new(api.QueueAttributes), &l) {
			limits[n.Flag] = n.Range
		}
		return limits
	case "topic":
		return map[string]api.Range{"max-size": l.MaxMsgSize, "retention": l.TopicRetention}
	}
	return map[string]api.Range{"rate": l.PushRate, "concurrency": l.PushConcurrency}
}

// numericFlagValue returns a flag's value in the service's unit: seconds, bytes or a count.
func numericFlagValue(v pflag.Value) int64 {
	if d, is := v.(*flagvalue.Duration); is {
		return int64(time.Duration(*d) / time.Second)
	}
	n, _ := strconv.ParseInt(v.String(), 10, 64) // Set has already parsed it as a number
	return n
}

// setFlag sets a flag from a YAML value.
func setFlag(f *pflag.Flag, value *yaml.Node) error {
	if f.Name == "filter-policy" && yamlfile.ResolveAlias(value).Kind == yaml.MappingNode {
		policy, err := appendPolicyJSON(nil, value)
		if err != nil {
			return err
		}
		return f.Value.Set(string(policy))
	}
	values := []*yaml.Node{value}
	if value.Kind == yaml.SequenceNode && f.Value.Type() == "stringArray" {
		values = value.Content
	}
	for _, v := range values {
		v = yamlfile.ResolveAlias(v)
		if v.ShortTag() == "!!null" {
			if f.Name == "key" {
				return errors.New(`has no value; # starts a comment, so write the wildcard in quotes: "#"`)
			}
			return errors.New("has no value; give it one, or remove the line")
		}
		if v.Kind != yaml.ScalarNode {
			return errors.New("must be a single value, not a list or section")
		}
		var number *strconv.NumError
		err := f.Value.Set(v.Value)
		switch {
		case f.Value.Type() == "bool" && err != nil:
			return fmt.Errorf("%q is neither true nor false", v.Value)
		case errors.As(err, &number) && errors.Is(number, strconv.ErrRange):
			return fmt.Errorf("%q is too large or too small", v.Value)
		case errors.As(err, &number):
			return fmt.Errorf("%q is not a whole number", v.Value)
		case err != nil:
			return fmt.Errorf("%q: %w", v.Value, err)
		}
		if d, is := f.Value.(*flagvalue.Duration); is && flagvalue.RoundUpToSecond(time.Duration(*d)) != time.Duration(*d) {
			return fmt.Errorf("%q: the service accepts only whole seconds", v.Value)
		}
	}
	return nil
}
