package importer

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// FieldFlags are the flags that set the attributes and keys of the messages for which the input has none.
type FieldFlags struct {
	keys                        api.MessageFields
	headers, attributes, system []string
}

// Add adds the flags.
func (v *FieldFlags) Add(f *pflag.FlagSet) {
	f.StringArrayVar(&v.headers, "header", nil, "header to attach to each message, as `NAME=TEXT`; repeat the flag for up to 16 headers")
	f.StringArrayVar(&v.attributes, "attribute", nil, "typed attribute, as in SQS and SNS, to attach to each message, as `NAME:TYPE=VALUE`; TYPE is "+
		"String (the default), Number, or Binary with a value in base64; may be repeated")
	f.StringArrayVar(&v.system, "system-attribute", nil, "AWSTraceHeader, Subject or MessageStructure of each message, as `NAME=TEXT`; may be repeated")
	f.StringVar(&v.keys.GroupID, "group", "", "group `ID` of the messages; a FIFO queue delivers each group in order, and other queues serve groups in turn")
	f.StringVar(&v.keys.Priority, "priority", "", "priority of the messages: urgent, high, normal or low")
	f.StringVar(&v.keys.DedupID, "dedup-id", "", "deduplication `ID` of a single message; a topic, or a queue with "+
		"--dedup-window, stores only the first message with this id")
}

// Fields validates the flags. bodies are the messages on the command line; if there are none, in has the messages.
// It also tells the input which flags were given.
func (v *FieldFlags) Fields(bodies []string, in *Input) (fields api.MessageFields, err error) {
	fields = v.keys
	in.hasGroupFlag, in.hasPriorityFlag = fields.GroupID != "", fields.Priority != ""
	if fields.DedupID != "" && (len(bodies) > 1 || in.formatFlag() != "") {
		return fields, exit.Usagef("--dedup-id is for one message, because further messages with the same id would not be stored; " +
			"for many messages, use the field dedupId with --jsonl or --csv")
	}
	var errs [3]error
	fields.Headers, errs[0] = objectOf("header", v.headers)
	fields.System, errs[1] = objectOf("system-attribute", v.system)
	fields.Attributes, errs[2] = AttributesOf(v.attributes)
	if err := cmp.Or(errs[:]...); err != nil {
		return fields, err
	}
	switch name, refusal := normalize(&fields); {
	case refusal == nil:
		return fields, nil
	case name == headersField:
		return fields, exit.Usagef("--header is not valid: %s", advice.HeaderRule)
	default:
		flags := map[inputField]string{groupField: "group", dedupField: "dedup-id", priorityField: "priority", attributesField: "attribute", systemField: "system-attribute"}
		return fields, exit.Usagef("--%s is not valid: %s", flags[name], refusal.Text)
	}
}

// NoteIgnoredPriority prints a note if the flags give the attribute by which SQS clients set a priority, and no
// priority. From this command, it is an ordinary attribute or header.
func (v *FieldFlags) NoteIgnoredPriority(stderr io.Writer) {
	const name = "cmq.priority"
	isPriority := func(given string) bool {
		return strings.HasPrefix(given, name+"=") || strings.HasPrefix(given, name+":")
	}
	if v.keys.Priority == "" && slices.ContainsFunc(slices.Concat(v.attributes, v.headers), isPriority) {
		fmt.Fprintln(stderr, "cmq: "+name+" sets a priority only if an SQS client sends it; to set one, add --priority")
	}
}

// objectOf converts the values NAME=TEXT of a flag to a JSON object.
func objectOf(flag string, values []string) (api.JSONText, error) {
	all := make(map[string]string)
	for _, one := range values {
		name, text, ok := strings.Cut(one, "=")
		if _, twice := all[name]; !ok || twice {
			return "", exit.Usagef("--%s %s: write NAME=TEXT, and use each name only once", flag, output.OneLine(one, output.MaxErrorChars))
		}
		all[name] = text
	}
	if len(all) == 0 {
		return "", nil
	}
	return api.JSONText(api.Payload(all)), nil
}

// AttributesOf converts the values of --attribute to a JSON list.
func AttributesOf(values []string) (api.JSONText, error) {
	var list []api.TypedAttribute
	for _, one := range values {
		nameAndType, text, ok := strings.Cut(one, "=")
		name, dataType, isTyped := strings.Cut(nameAndType, ":")
		a := api.TypedAttribute{Name: name, Type: "String", Value: []byte(text)}
		if isTyped {
			a.Type = dataType
		}
		var err error
		if a.IsBinary() {
			a.Value, err = base64.StdEncoding.DecodeString(text)
		}
		if !ok || err != nil {
			return "", exit.Usagef("--attribute %s: write NAME=TEXT, NAME:Number=17, or NAME:Binary=BASE64", output.OneLine(one, output.MaxErrorChars))
		}
		list = append(list, a)
	}
	if len(list) == 0 {
		return "", nil
	}
	return api.JSONText(api.Payload(list)), nil
}
