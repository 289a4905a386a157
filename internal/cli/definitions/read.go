package definitions

import (
	"cmp"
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
	"github.com/opencmq/cmq/internal/cli/iampolicy"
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
	r := definitionReader{all: new(Set), RejectNull: prune}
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
	if len(r.Problems) == 0 && r.all.queues == nil && r.all.topics == nil && r.all.trust == nil {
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
		if iampolicy.IsPolicy(doc) {
			r.AddProblem(path, "this is a policy of AWS IAM; convert it with: cmq policy import NAME FILE")
			continue
		}
		r.EachKey(path, "the file", doc, []string{"queues", "topics", "trust"}, func(_, kind string, all *yaml.Node) {
			switch kind {
			case "queues":
				r.queues(path, all)
			case "topics":
				r.topics(path, all)
			default:
				r.trust(path, all)
			}
		})
	}
}

func (r *definitionReader) queues(path string, section *yaml.Node) {
	if r.all.queues == nil {
		r.all.queues = make(map[string]*queueDefinition)
	}
	r.EachKey(path, "queues", section, nil, func(at, name string, section *yaml.Node) {
		q := &queueDefinition{name: name, position: at}
		if old := r.all.queues[api.FoldName(name)]; old != nil {
			r.AddProblem(at, "the queue %s is given twice; the first is at %s", name, old.position)
			return
		}
		r.all.queues[api.FoldName(name)] = q
		var s settings.Queue
		q.flags = newFlagSet(name)
		s.AddFlags(q.flags)
		unlessExported := q.addPausedAtExport()
		given := r.setFlags(path, "queue", section, &q.definition, settings.QueueTable(), nil)
		var err error
		q.settings, err = s.Values(q.flags)
		q.settings.Paused = unlessExported(q.settings.Paused)
		if (given("dead-letter") || given("awaited-dead-letter")) && q.settings.DeadLetter == nil {
			q.settings.DeadLetter = new(client.DeadLetterPolicy)
		}
		dead := settings.DerefOrZero(cmp.Or(q.settings.AwaitedDeadLetter, q.settings.DeadLetter)).Queue
		switch visibility := q.settings.VisibilityTimeout; {
		case err != nil:
			r.AddProblem(at, "%s: %s", name, strings.ReplaceAll(err.Error(), "--", ""))
		case dead != "" && !api.ValidQueueName(dead) && !api.LooksLikeAddress(dead):
			r.AddProblem(at, "%s: dead-letter %q is not a valid name: %s", name, dead, advice.QueueNameRule)
		case !given("transactional") && (given("first-query") || given("max-queries")):
			r.AddProblem(at, "%s: first-query and max-queries need transactional: true", name)
		case visibility != nil && *visibility == 0 && !settings.DerefOrZero(q.settings.AWSRules):
			r.AddProblem(at, "%s: visibility-timeout 0s is out of range: it must be 1s to 12h, unless the queue has aws-rules: true", name)
		}
	})
}

func (r *definitionReader) topics(path string, section *yaml.Node) {
	if r.all.topics == nil {
		r.all.topics = make(map[string]*topicDefinition)
	}
	r.EachKey(path, "topics", section, nil, func(at, name string, section *yaml.Node) {
		t := &topicDefinition{name: name, position: at}
		if old := r.all.topics[api.FoldName(name)]; old != nil {
			r.AddProblem(at, "the topic %s is given twice; the first is at %s", name, old.position)
			return
		}
		r.all.topics[api.FoldName(name)] = t
		var s settings.Topic
		t.flags = newFlagSet(name)
		s.AddFlags(t.flags, settings.TopicTable())
		r.setFlags(path, "topic", section, &t.definition, settings.TopicTable(), map[string]func(*yaml.Node){
			"subscriptions": func(all *yaml.Node) { r.subscriptions(path, t, all) },
			"shared": func(value *yaml.Node) {
				var err error
				t.shared, err = strconv.ParseBool(yamlfile.ResolveAlias(value).Value)
				if err != nil {
					r.AddProblem(at, "%s: shared is neither true nor false", name)
				}
			},
		})
		t.flags.VisitAll(func(f *pflag.Flag) {
			if t.shared && f.Changed {
				r.AddProblem(at, "%s: only the owner of a shared topic can set %s; remove the line", name, f.Name)
			}
		})
		var err error
		t.settings, err = s.Values(t.flags)
		if err != nil {
			r.AddProblem(at, "%s: %s", name, strings.ReplaceAll(err.Error(), "--", ""))
		}
	})
}

func (r *definitionReader) subscriptions(path string, t *topicDefinition, section *yaml.Node) {
	t.subscriptions = make(map[string]*subscriptionDefinition)
	r.EachKey(path, "subscriptions", section, nil, func(at, name string, section *yaml.Node) {
		d := &subscriptionDefinition{name: name, position: at}
		t.subscriptions[api.FoldName(name)] = d
		var (
			f      settings.Subscription
			start  settings.Start
			signed bool
			err    error
		)
		d.flags = newFlagSet(t.name, name)
		table := settings.SubscriptionTable().Initial()
		f.AddFlags(d.flags, table)
		f.AddTargetFlags(d.flags)
		start.AddFrom(d.flags)
		unlessExported := d.addPausedAtExport()
		d.flags.BoolVar(&signed, "signed", false, "whether deliveries are signed")
		given := r.setFlags(path, "subscription", section, &d.definition, table, nil)
		d.settings, err = f.Values(d.flags)
		d.settings.Push.Paused = unlessExported(d.settings.Push.Paused)
		if err == nil {
			d.settings.Protocol, d.settings.Endpoint, err = f.Target()
		}
		if err == nil && given(start.Flag) {
			d.start = &start
			_, err = start.Time(time.Now())
		}
		if err != nil {
			r.AddProblem(at, "%s: %s", name, strings.ReplaceAll(err.Error(), "--", ""))
			return
		}
		if headers := d.settings.Push.Headers; headers != nil && !makeCanonical(headers) {
			r.AddProblem(at, "%s: push-headers has a name twice; names are compared without case", name)
		}
		if given("tag") && isEmptyList(d.settings.FilterTags) {
			d.settings.FilterTags = []string{}
		}
		if given("key") && isEmptyList(d.settings.BindingKeys) {
			d.settings.BindingKeys = []string{}
		}
		if given("filter-header") && d.settings.FilterHeaders == nil {
			d.settings.FilterHeaders = []string{}
		}
		ifRefused := func(format string, args ...any) {
			d.outOfRange = append(d.outOfRange, at+": "+name+": "+fmt.Sprintf(format, args...))
		}
		settings.CheckHeaderFilterSize(&d.settings, ifRefused)
		ca := settings.DerefOrZero(d.settings.Push.CA)
		secret, length := d.settings.Push.Secret, api.DefaultLimits().PushSecret
		if settings.DerefOrZero(secret) != "" && !length.Contains(int64(len(*secret))) {
			ifRefused("push-secret has %d bytes; it must have %d to %d", len(*secret), length.Min, length.Max)
		}
		switch {
		case ca != "" && table.Find("ca").Check(ca) != nil:
			r.AddProblem(at, "%s: ca has no certificate in PEM form, has other text too, or exceeds 16 KiB; it takes the text of the certificates, not the name of a file", name)
		case settings.DerefOrZero(d.settings.Push.Agent) != "" && !api.Protocol(d.settings.Protocol).SupportsAgents():
			r.AddProblem(at, "%s: agent applies only to http and function", name)
		case settings.DerefOrZero(d.settings.Push.QueueDelay) && d.settings.Protocol != client.ToQueue:
			r.AddProblem(at, "%s: queue-delay applies only to queue", name)
		case d.settings.NotifyContentFormat == client.FormatSCF && d.settings.Protocol != client.ToFunction:
			r.AddProblem(at, "%s: format scf applies only to function", name)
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
	path, kind string, section *yaml.Node, d *definition, table api.SettingTable, others map[string]func(*yaml.Node),
) (given func(string) bool) {
	flags := d.flags
	flagvalue.ForceDecimal(flags)
	l := api.DefaultLimits()
	limits := map[string]api.Range{"max-receives": l.MaxReceiveCount, "max-ttl": l.MaxTimeToLive}
	byKey := make(map[string]*pflag.Flag)
	flags.VisitAll(func(f *pflag.Flag) {
		if !flagvalue.IsFileFlag(f.Name) { // a definition file holds contents, never the names of other files
			byKey[f.Name] = f
		}
	})
	for _, row := range table {
		delete(byKey, row.Flag)
		byKey[settings.FileKey(&row)] = flags.Lookup(row.Flag)
		if row.Type <= api.SecondsSetting && row.Choices == nil {
			limits[row.Flag] = row.Range
		}
	}
	known := slices.Concat(slices.Sorted(maps.Keys(others)), slices.Sorted(maps.Keys(byKey)), []string{unsetKey})
	d.lines = make(map[string]string)
	r.EachKey(path, "a "+kind, section, known, func(at, key string, value *yaml.Node) {
		d.lines[key] = at
		if key == unsetKey {
			r.readUnset(at, value, d, table)
			return
		}
		if do := others[key]; do != nil {
			do(value)
			return
		}
		f := byKey[key]
		f.Changed = true
		if err := setFlag(f, value); err != nil {
			r.AddProblem(at, "%s %v", key, err)
		} else if limit, has := limits[key]; has && !limit.Contains(numericFlagValue(f.Value)) {
			problem := fmt.Sprintf("%s: %s %s is out of range: %s", at, key, value.Value, f.Usage)
			d.outOfRange = append(d.outOfRange, problem)
			if numericFlagValue(f.Value) <= 0 { // the SDK may omit such a value, so that the server cannot refuse it
				r.Problems = append(r.Problems, problem)
			}
		}
	})
	return flags.Changed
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
	switch entries := f.Value.(type) {
	case *settings.Entries:
		return setEntries(entries, value)
	case *settings.SecretEntries:
		return setHeaders(&entries.Entries, value)
	}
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

// setEntries reads tags or attributes. A value that is a section, such as a policy, becomes JSON.
func setEntries(entries *settings.Entries, section *yaml.Node) error {
	if section.Kind != yaml.MappingNode {
		return errors.New(`must have lines of the form "NAME: VALUE", or be {}`)
	}
	entries.Values = make(map[string]string)
	for pair := range slices.Chunk(section.Content, 2) {
		name, value := yamlfile.ResolveAlias(pair[0]), yamlfile.ResolveAlias(pair[1])
		_, repeated := entries.Values[name.Value]
		switch {
		case name.Kind != yaml.ScalarNode || name.ShortTag() == "!!merge":
			return errors.New("can have only plain keys")
		case repeated:
			return fmt.Errorf("has %q twice", name.Value)
		case value.ShortTag() == "!!null":
			return fmt.Errorf(`has no value for %q; for an empty value, write ""`, name.Value)
		case value.Kind == yaml.ScalarNode:
			entries.Values[name.Value] = value.Value
		default:
			text, err := appendPolicyJSON(nil, value)
			if err != nil {
				return fmt.Errorf("%s %w", name.Value, err)
			}
			entries.Values[name.Value] = string(text)
		}
	}
	return nil
}
