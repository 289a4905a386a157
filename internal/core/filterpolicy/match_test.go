package filterpolicy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func mustParse(t testing.TB, text string, onBody bool) *Policy {
	t.Helper()
	p, err := Parse(api.FilterPolicy{Text: text, OnBody: onBody})
	require.Nil(t, err, text)
	return p
}

func unlimited(headers, body []byte) *Message {
	return NewMessage(api.PackedFrom(headers), body, new(Budget))
}

func requireMatch(t *testing.T, want bool, p *Policy, m *Message, about ...string) {
	t.Helper()
	require.Equal(t, want, p.Match(m), "%q", about)
	require.Equal(t, want, p.Explain(m) == "", "%q", about)
}

func TestConditions(t *testing.T) {
	for _, row := range []struct{ condition, matching, others string }{ // values are separated by spaces
		{`"a"`, `"a" "\u0061" ["b",["a"]]`, `"A" "ab" [] {"a":"a"} null`},
		{`""`, `""`, `null 0 []`},
		{`100`, `100 100.0 1e2`, `"100" 100.00001 1e999`},
		{`0`, `0 -0`, `false null ""`},
		{`true`, `true`, `"true" false 1`},
		{`null`, `null [null]`, `"null" [] {}`},
		{`{"prefix":"1"}`, `"1" "12"`, `"21" 12`},
		{`{"suffix":"e"}`, `"e" "true"`, `"ea" true`},
		{`{"equals-ignore-case":"Äb"}`, `"äB"`, `"ab" "äbc"`},
		{`{"prefix":{"equals-ignore-case":"äk"}}`, `"ÄKx" "ä\u212ax"`, `"ä" "xäk"`},
		{`{"suffix":{"equals-ignore-case":"äk"}}`, `"xÄK" "ä\u212a"`, `"k" "äkx"`},
		{`{"wildcard":"ab*ba"}`, `"abba" "ab-ba"`, `"aba" "abbax"`},
		{`{"wildcard":"*a*b*"}`, `"ab" "xaxbx"`, `"ba" "b"`},
		{`{"wildcard":"\\*\\\\*"}`, `"*\\" "*\\x"`, `"x\\"`},
		{`{"wildcard":"a"}`, `"a"`, `"aa"`},
		{`{"anything-but":"a"}`, `"b" 1 null ["a","b"]`, `"a" ["a"] [] {}`},
		{`{"anything-but":[0,2]}`, `1 "2"`, `-0 2.0`},
		{`{"anything-but":{"prefix":["a","b"]}}`, `"ca" 1`, `"ax" "bx"`},
		{`{"anything-but":{"suffix":"a"}}`, `"ab"`, `"ba"`},
		{`{"anything-but":{"wildcard":"a*c"}}`, `"ab"`, `"abc"`},
		{`{"anything-but":{"equals-ignore-case":"a"}}`, `"b"`, `"A"`},
		{`{"numeric":["=",1.5]}`, `1.5 15e-1`, `1 2 "1.5"`},
		{`{"numeric":["<",0]}`, `-0.00001 -1e999`, `0 1 null`},
		{`{"numeric":[">",0,"<=",5]}`, `0.1 5`, `0 5.1 [0,6]`},
		{`{"numeric":[">=",0,"<",5]}`, `0 4.9`, `-1 5 "a"`},
		{`{"cidr":"10.0.0.9/24"}`, `"10.0.0.0" "10.0.0.255"`, `"10.0.1.0" "10.0.0.256" "::1" 10`},
		{`{"cidr":"2001:db8::/32"}`, `"2001:0DB8:0:0:0:0:0:1"`, `"2001:db9::" "10.0.0.1"`},
		{`{"exists":true}`, `"" 0 false [1]`, `null [] {} {"a":1}`},
		{`{"exists":false}`, `null [] {} {"a":1}`, `"" 0 false [null,1]`},
	} {
		p := mustParse(t, `{"k":[`+row.condition+`]}`, true)
		for want, values := range map[bool]string{true: row.matching, false: row.others} {
			for v := range strings.FieldsSeq(values) {
				requireMatch(t, want, p, unlimited(nil, []byte(`{"k":`+v+`}`)), row.condition, v)
			}
		}
		requireMatch(t, row.condition == `{"exists":false}`, p, unlimited(nil, []byte(`{}`)), row.condition)
	}
}

func TestStructureOfBodies(t *testing.T) {
	for _, row := range []struct{ policy, matching, others string }{
		{`{"a":{"b":[1]}}`, `{"a":{"b":1}} {"a.b":1} {"a":[[{"b":2},{"b":[1]}]]} {"a":[{"b":2}],"a.b":1}`, `{"a":1} {"b":1} {"a":{"c":{"b":1}}}`},
		{`{"a.b":[1],"a":{"c":[2]}}`, `{"a":{"b":1,"c":2}} {"a.c":2,"a":{"b":1}}`, `{"a":{"b":1}} {"a":[{"b":1},{"c":2}]}`},
		{`{"a":{"b":[1],"c":[{"exists":false}]}}`, `{"a":[{"b":1},{"c":1}]}`, `{"a":[{"b":1,"c":1},{}]}`},
		{`{"a":[1],"$or":[{"b":[1]},{"a":[2]}]}`, `{"a":1,"b":1} {"a":[1,2]}`, `{"a":1} {"a":2} {"b":1}`},
		{`{"a":{"$or":[{"b":[1]},{"$or":[{"c":[1]},{"d":[1]}]}]}}`, `{"a":{"b":1}} {"a":{"d":1}}`, `{"d":1}`},
		{`{"$or":[{"prefix":"a"},{"prefix":"b"}]}`, `{"$or":"ax"}`, `{"prefix":"a"}`},
		{`{"a":[1],"a":[2]}`, `{"a":2}`, `{"a":1}`},
		{`{"a":[{"exists":false}]}`, `{}`, `[] [{}] 1 "a" text { {}{}`},
		{`{}`, `{} text`, ``},
		{``, `{} text`, ``},
	} {
		p := mustParse(t, row.policy, true)
		require.Equal(t, row.others != "", p.ReadsBody())
		for want, bodies := range map[bool]string{true: row.matching, false: row.others} {
			for body := range strings.FieldsSeq(bodies) {
				requireMatch(t, want, p, unlimited(nil, []byte(body)), row.policy, body)
			}
		}
	}
}

func TestAttributes(t *testing.T) {
	attribute := func(name, dataType, text string) api.TypedAttribute {
		return api.TypedAttribute{Name: name, Type: dataType, Value: []byte(text)}
	}
	attributes := api.MessageAttributes{Subject: "s", Typed: []api.TypedAttribute{
		attribute("a.b", "String", "dotted"), attribute("array", "String.Array", `["x", 2, true, null]`), attribute("binary", "Binary", "x"),
		attribute("broken", "String.Array", "[x"), attribute("long", "Number.java.lang.Long", "+007"), attribute("text", "String.label", "7"),
	}}
	typed, headers := unlimited(attributes.Pack().Bytes(), nil), unlimited([]byte(`{"Text":"x","text":"7"}`), nil)
	for policy, want := range map[string][2]bool{
		`{"text":["7"]}`:                  {true, true},
		`{"text":[7]}`:                    {false, false},
		`{"TEXT":["7"]}`:                  {false, false},
		`{"long":[7]}`:                    {true, false},
		`{"long":["+007"]}`:               {false, false},
		`{"a.b":["dotted"]}`:              {true, false},
		`{"a":[{"exists":false}]}`:        {true, true},
		`{"binary":[{"exists":true}]}`:    {false, false},
		`{"array":["x"],"text":["7"]}`:    {true, false},
		`{"array":[{"numeric":[">",1]}]}`: {true, false},
		`{"array":[null]}`:                {true, false},
		`{"array":[false]}`:               {false, false},
		`{"broken":["[x"]}`:               {true, false},
	} {
		p := mustParse(t, policy, false)
		require.False(t, p.ReadsBody())
		requireMatch(t, want[0], p, typed, policy)
		requireMatch(t, want[1], p, headers, policy)
	}
	requireMatch(t, true, mustParse(t, `{"a":[{"exists":false}]}`, false), unlimited(nil, nil))
}

func TestPolicyAppliesToTheDefaultTextOfAStructuredMessage(t *testing.T) {
	attributes := api.MessageAttributes{Structure: api.JSONStructure}
	m := unlimited(attributes.Pack().Bytes(), []byte(`{"default":"{\"a\":1}","sqs":"x"}`))
	requireMatch(t, true, mustParse(t, `{"a":[1]}`, true), m)
	requireMatch(t, false, mustParse(t, `{"sqs":["x"]}`, true), m)
}

func TestExplain(t *testing.T) {
	for _, row := range [][3]string{
		{`{"a":{"b":["x",  "y"]}}`, `{"a":{"b":"z"}}`, `key "a.b" is "z", but the policy requires ["x", "y"]`},
		{`{"a":[1],"b":[2]}`, `{"a":1}`, `key "b" is missing, but the policy requires [2]`},
		{`{"a":[9]}`, `{"a":` + array(7) + `}`, `key "a" is 0, 1, 2, 3, 4, and 2 more, but the policy requires [9]`},
		{`{"a":[1]}`, `{"a":{}}`, `key "a" has only objects or an empty array, but the policy requires [1]`},
		{`{"a":[1],"$or":[{"b":[1]},{"c":[1]}]}`, `{}`, `key "a" is missing, but the policy requires [1]`},
		{
			`{"$or":[{"b":[1]},{"c":[1]}]}`, `{"b":2}`,
			`no alternative of $or matches: key "b" is 2, but the policy requires [1]; key "c" is missing, but the policy requires [1]`,
		},
		{`{"a":[1]}`, `[1]`, `the body is not a JSON object`},
		{`{"a":[1]}`, ``, `the body cannot be read as JSON: unexpected end of JSON input`},
		{`{"b":[1]}`, `{"b":1,"a":` + nested(maxNesting-1, "1") + `}`, ``},
		{
			`{"b":[1]}`, `{"b":1,"a":` + nested(maxNesting, "1") + `}`,
			`the body cannot be read as JSON: arrays and objects are nested more than 1000 levels deep`,
		},
	} {
		require.Equal(t, row[2], mustParse(t, row[0], true).Explain(unlimited(nil, []byte(row[1]))))
	}
	require.Equal(t, `attribute "a" is missing, but the policy requires [1]`, mustParse(t, `{"a":[1]}`, false).Explain(unlimited(nil, nil)))
}

func TestWorkIsLimitedWhateverTheMessageHasCached(t *testing.T) {
	p := mustParse(t, `{"a":`+array(100)+`}`, true)
	body := func(n int) *Message { return unlimited(nil, []byte(`{"a":[`+strings.Repeat("-1,", n)+`0]}`)) }
	within, beyond := body(9998), body(9999)
	for range 2 {
		requireMatch(t, true, p, within)
		requireMatch(t, false, p, beyond)
	}
	require.Contains(t, p.Explain(beyond), "more than 1000000 comparisons")
	requireMatch(t, true, mustParse(t, `{"a":[0]}`, true), beyond)
}
