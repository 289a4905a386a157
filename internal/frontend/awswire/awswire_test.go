package awswire

import (
	"encoding/json"
	"encoding/xml"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/iam/auth"
)

type value struct {
	Text  Text   `json:",omitempty"`
	Bytes []byte `json:",omitempty"`
}

type embedded struct {
	URL string `json:"Url" query:"Url"`
}

type example struct {
	embedded
	Count  *int64
	On     bool             `json:",omitempty"`
	Names  []string         `query:"Name"`
	Values map[string]value `query:"Value,Key,Content"`
}

// params splits a form without escapes.
func params(form string) (list []auth.Param) {
	for pair := range strings.SplitSeq(form, "&") {
		name, text, _ := strings.Cut(pair, "=")
		list = append(list, auth.Param{Name: []byte(name), Value: []byte(text)})
	}
	return list
}

func TestDecodeQuery(t *testing.T) {
	for form, want := range map[string]example{
		"Unknown.1.x=1":                   {},
		"Url=u&Count=0&On=True":           {embedded: embedded{"u"}, Count: new(int64(0)), On: true},
		"Url=u&Url=u":                     {embedded: embedded{"u"}},
		"Name.10=c&Name.2=b&Name.1=a":     {Names: []string{"a", "b", "c"}},
		"Names.1=plural":                  {Names: []string{"plural"}},
		"Name=unnumbered":                 {Names: []string{"unnumbered"}},
		"Name=":                           {Names: []string{}},
		"Value.Key=k&Value.Content.Text=": {Values: map[string]value{"k": {}}},
		"Value.1.Key=a&Value.1.Content.Text=t&Value.2.Key=b&Value.2.Content.Bytes=AgME": {Values: map[string]value{"a": {Text: "t"}, "b": {Bytes: []byte{2, 3, 4}}}},
	} {
		var got example
		require.NoError(t, DecodeQuery(params(form), &got), form)
		require.Equal(t, want, got, form)
	}
	for form, want := range map[string]string{
		"Count=1.5":                             `"Count" must be a whole number`,
		"On=yes":                                `"On" must be true or false`,
		"Url=a&Url=b":                           `"Url" is given twice`,
		"Value.1.Content.Text=t":                `"Value.1.Key" is missing`,
		"Value.1.Key=k&Value.2.Key=k":           `"k" is given twice`,
		"Value.1.Key=k&Value.1.Content.Bytes=!": `"Value.1.Content.Bytes" must be Base64`,
	} {
		require.ErrorContains(t, DecodeQuery(params(form), new(example)), want)
	}
}

func TestTextKeepsWhatJSONWouldReplace(t *testing.T) {
	for literal, valid := range map[string]bool{
		`"plain 你"`: true, `"\ud83d\ude00"`: true, `"\\ud83d"`: true, `"\ufffd\n"`: true,
		`"\ud83d"`: false, `"\ude00\ud83d"`: false, `"\ud83d\n"`: false, `"\ud83dx"`: false, "\"\xff\"": false, "\"\\n\xff\"": false, `"\u0000"`: false, `"\uffff"`: false,
	} {
		var v value
		require.NoError(t, DecodeJSON([]byte(`{"Text":`+literal+`}`), &v))
		require.Equal(t, valid, ValidText(v.Text), literal)
	}
	require.ErrorContains(t, DecodeJSON([]byte(`{"Count":"1"}`), new(example)), `"Count" has the wrong type`)
	require.ErrorContains(t, DecodeJSON([]byte(`{`), new(example)), "not a valid JSON object")
}

func TestDecodeJSONNamesTheMemberWithTheWrongType(t *testing.T) {
	for body, member := range map[string]string{
		`{"Url":1}`:                              `"Url"`,
		`{"n":1e99}`:                             `"n"`,
		`{"Text":1}`:                             `"Text"`,
		`{"Text":["\n"]}`:                        `"Text"`,
		`{"List":[{},{"Count":"1"}]}`:            `"List.1.Count"`,
		`{"List":[{"Values":{"k":{"Text":1}}}]}`: `"List.0.Values.k.Text"`,
	} {
		require.ErrorContains(t, DecodeJSON([]byte(body), new(document)), "the member "+member+" has the wrong type", body)
	}
}

func TestDecodeJSONLimitsTheNumberOfValues(t *testing.T) {
	require.ErrorContains(t, DecodeJSON([]byte(`{"Names":[`+strings.Repeat(`"",`, maxValues)+`""]}`), new(example)), "more than 1024 values")
	require.NoError(t, DecodeJSON([]byte(`{"Text":"\"`+strings.Repeat(",", 2*maxValues)+`"}`), new(value)))
}

func TestEncodeResponse(t *testing.T) {
	result := &example{embedded{"a&<>\r\n"}, new(int64(-1)), false, []string{"x", "y"}, map[string]value{"b": {Bytes: []byte{2, 3, 4}}, "a": {Text: "t"}}}
	require.Equal(t, `<?xml version="1.0" encoding="UTF-8"?><DoResponse xmlns="ns"><DoResult><Url>a&amp;&lt;&gt;&#xD;`+"\n"+`</Url><Count>-1</Count>`+
		`<Name>x</Name><Name>y</Name><Value><Key>a</Key><Content><Text>t</Text></Content></Value><Value><Key>b</Key><Content><Bytes>AgME</Bytes></Content></Value>`+
		`</DoResult><ResponseMetadata><RequestId>1</RequestId></ResponseMetadata></DoResponse>`, string(EncodeResponse("Do", "ns", "1", result)))
	require.NotContains(t, string(EncodeResponse("Do", "ns", "1", nil)), "DoResult")
}

func TestQueryResponseAsJSONHasListsUnderTheNamesOfAWS(t *testing.T) {
	result := struct {
		Messages  []value  `json:",omitempty"`
		QueueURLs []string `json:"QueueUrls,omitempty"`
	}{Messages: []value{{Text: "t"}}}
	const want = `{"DoResponse":{"DoResult":{"messages":[{"Text":"t"}],"queueUrls":null},"ResponseMetadata":{"RequestId":"1"}}}`
	require.Equal(t, want, string(EncodeResponseAsJSON("Do", "1", &result)))
}

func FuzzDecodeQuery(f *testing.F) {
	f.Add("Value.1.Key=a&Value.1.Content.Bytes=AgME&Name.1=x&Count=3&..=&Name..1=")
	f.Fuzz(func(t *testing.T, form string) {
		if err := DecodeQuery(params(form), new(example)); err != nil {
			require.True(t, ValidText(err.Error()), "an error response can carry the text")
		}
	})
}

// FuzzText checks that a Text is either refused or reaches an XML client unchanged.
func FuzzText(f *testing.F) {
	f.Add(`"a\r\n<\ud83d\ude00]]>"`)
	f.Add(`"\ud83d\\"`)
	f.Add(`"\ud83d\ude0x"`)
	f.Fuzz(func(t *testing.T, literal string) {
		var sent value
		if DecodeJSON([]byte(`{"Text":`+literal+`}`), &sent) != nil || !ValidText(sent.Text) {
			return
		}
		var plain, received struct{ Text string }
		require.NoError(t, json.Unmarshal([]byte(`{"Text":`+literal+`}`), &plain))
		require.True(t, utf8.ValidString(plain.Text))
		require.NoError(t, xml.Unmarshal(EncodeXML("R", "ns", sent), &received))
		require.Equal(t, plain.Text, received.Text)
	})
}
