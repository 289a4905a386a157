package api

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func requireNoEmptyField(t *testing.T, v any) {
	t.Helper()
	value := reflect.ValueOf(v)
	for _, field := range reflect.VisibleFields(value.Type()) {
		require.False(t, value.FieldByIndex(field.Index).IsZero(), "give %T.%s a value in this test, and carry it", v, field.Name)
	}
}

func TestEveryFieldIsCarried(t *testing.T) {
	all := MessageAttributes{
		Typed: []TypedAttribute{
			{"b", "Binary.png", []byte{0, 0xff}}, {"empty", "String", nil}, {"n", "Number.int", []byte("007")},
			{"quotes", "String", []byte(strings.Repeat(`"`, 40))}, {"订单", "String", []byte("<two>\nlines")},
		},
		TraceHeader: "Root=1", Subject: "é", Structure: JSONStructure,
		GroupID: "g", DedupID: "d", Priority: PriorityLow, DedupScope: "2",
		Sender: "7", Sequence: 8, Copy: "00000000ab",
	}
	requireNoEmptyField(t, Content{[]byte("x"), all})
	requireNoEmptyField(t, all.Typed[0])
	require.Equal(t, all, all.Pack().Unpack())

	m := Message{ID: 9, Attributes: all.Pack()}
	fields := m.Fields(0)
	requireNoEmptyField(t, fields)
	listed := make(map[string]JSONText)
	for _, field := range fields.List() {
		listed[field.Name] = JSONText(*field.Value)
		if !field.IsJSON {
			listed[field.Name] = JSONText(Payload(*field.Value))
		}
	}
	require.JSONEq(t, string(Payload(fields)), string(Payload(listed)), "the protocols have the fields of the files")
	require.Equal(t, []string{"7", "8", "cc000000-00ab-4000-8000-000000000009"}, []string{fields.Sender, fields.TopicSequence, fields.UUID})

	var read MessageFields
	require.NoError(t, json.Unmarshal(Payload(fields), &read))
	copied, refusal := read.Pack()
	require.Nil(t, refusal)
	all.Sender, all.Sequence, all.Copy = "", 0, ""
	all.DedupScope = ""
	require.Equal(t, all, copied.Unpack())
}

func TestEachFieldSurvivesAlone(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[MessageAttributes]()) {
		var m MessageAttributes
		switch v := reflect.ValueOf(&m).Elem().FieldByIndex(field.Index); {
		case v.Kind() == reflect.String:
			v.SetString("x")
		case v.CanUint():
			v.SetUint(1)
		}
		require.Equal(t, m, m.Pack().Unpack(), field.Name)
	}
}

func TestPlainAttributesKeepTheOlderForm(t *testing.T) {
	packed, refusal := (&MessageFields{Headers: `{"b":"2"}`, Attributes: `[{"name":"a","type":"String","value":"1"}]`}).Pack()
	require.Nil(t, refusal)
	require.Equal(t, `{"a":"1","b":"2"}`, string(packed.Bytes()))
	require.Equal(t, MessageFields{Headers: `{"a":"1","b":"2"}`}, (&Message{Attributes: packed}).Fields(0))
}

func TestInvalidFieldsAreRefused(t *testing.T) {
	one := func(members string) MessageFields { return MessageFields{Attributes: JSONText("[{" + members + "}]")} }
	for want, fields := range map[string]MessageFields{
		"must be a JSON list":        {Attributes: `{}`},
		"after top-level value":      {Attributes: `[] []`},
		`unknown field "text"`:       one(`"name":"a","type":"String","text":"x"`),
		"both value and valueBase64": one(`"name":"a","type":"String","value":"x","valueBase64":"eA=="`),
		"must have a name":           one(`"name":"a b","type":"String"`),
		"must have the type String":  one(`"name":"a","type":"Number."`),
		"at least one byte":          one(`"name":"a","type":"Binary"`),
		"a value in UTF-8":           one(`"name":"a","type":"String","valueBase64":"/w=="`),
		"without control characters": one(`"name":"a","type":"String","value":"\u0001"`),
		"a number of at most":        one(`"name":"a","type":"Number","value":"one"`),
		`"a" has two values`:         one(`"name":"a","type":"String"},{"name":"a","type":"String"`),
		`"h" has two values`:         {Headers: `{"h":"1"}`, Attributes: `[{"name":"h","type":"Number","value":"2"}]`},
		"has 513 attributes":         one(strings.Repeat("},{", MaxAttributes)),
		`unknown field "SenderId"`:   {System: `{"SenderId":"1"}`},
		"AWSTraceHeader must be":     {System: `{"AWSTraceHeader":"\u0000"}`},
		"Subject must have":          {System: `{"Subject":"a\nb"}`},
		"MessageStructure must be":   {System: `{"MessageStructure":"xml"}`},
	} {
		_, refusal := fields.Pack()
		require.NotNil(t, refusal, want)
		require.Contains(t, refusal.Text, want)
	}
}

func TestEscapesDoNotDoubleAnAttribute(t *testing.T) {
	for _, character := range []string{`"`, "\n", "<", "\u2028", "订"} {
		a := MessageAttributes{Typed: []TypedAttribute{{"a", "String", []byte(strings.Repeat(character, 5000))}}}
		m := Message{Attributes: a.Pack()}
		require.Less(t, len(m.Fields(0).Attributes), m.Attributes.Len()*3/2, "%q", character)
	}
}

func TestAddKeepsTheListsParallel(t *testing.T) {
	var send Send
	send.Add(Content{Body: []byte("a")})
	require.Nil(t, send.Attributes)
	send.Add(Content{[]byte("b"), MessageAttributes{Sender: "1"}})
	send.Add(Content{Body: []byte("c")})
	require.Equal(t, []PackedAttributes{{}, (&MessageAttributes{Sender: "1"}).Pack(), {}}, send.Attributes)
}
