package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFiltersOnEnvelopesWithAndWithoutUnwrap(t *testing.T) {
	const envelope = `{"Type" : "Notification", "MessageId": "id-55", "TopicArn": "arn:news", "Subject": "Gr\u00fc\u00dfe",
		"Message": "{\"order\":{\"id\":17,\"item\":\"\\u8336 \\\"pot\\\"\"}}", "Signature": "ab99cd",
		"MessageAttributes": {"region": {"Type": "String", "Value": "eu"}, "key": {"Type": "Binary", "Value": "AP8="}}}`
	const binary = `{"Type":"Notification","TopicArn":"a","Message":"/3RlYQ==",
		"MessageAttributes":{"cmq.bodyEncoding":{"Type":"String","Value":"base64"}}}`
	for name, row := range map[string]struct {
		body             string
		filter           Peek
		plain, unwrapped bool
	}{
		"path":                  {envelope, Peek{JSON: "order.id", Value: new("17")}, false, true},
		"other value":           {envelope, Peek{JSON: "order.id", Value: new("1")}, false, false},
		"path through Message":  {envelope, Peek{JSON: "$.Message.order.id"}, false, true},
		"escaped value":         {envelope, Peek{JSON: "order.item", Value: new(`茶 "pot"`)}, false, true},
		"escaped text":          {envelope, Peek{Word: []byte(`茶 "pot"`)}, true, true},
		"text with quotes":      {envelope, Peek{Word: []byte(`"id":17`)}, true, true},
		"text in the subject":   {envelope, Peek{Word: []byte("grüße")}, true, true},
		"text in an attribute":  {envelope, Peek{Word: []byte("EU")}, true, true},
		"text in the signature": {envelope, Peek{Word: []byte("99")}, false, false},
		"member name":           {envelope, Peek{Word: []byte("topic")}, false, false},
		"empty message":         {`{"Type":"Notification","TopicArn":"a","Message":""}`, Peek{Word: []byte("topic")}, false, false},
		"topic":                 {envelope, Peek{Word: []byte("arn:news")}, true, true},
		"part of the topic":     {envelope, Peek{Word: []byte("news")}, false, false},
		"published id":          {envelope, Peek{Word: []byte("id-55")}, true, true},
		"envelope's own path":   {envelope, Peek{JSON: "TopicArn", Word: []byte("pot")}, true, true},
		"path and signature":    {envelope, Peek{JSON: "TopicArn", Word: []byte("99")}, false, false},
		"attribute":             {envelope, Peek{JSON: "TopicArn", Header: "Region", HeaderValue: new("eu")}, false, true},
		"other attribute value": {envelope, Peek{JSON: "order", Header: "region", HeaderValue: new("us")}, false, false},
		"binary attribute":      {envelope, Peek{Header: "key", HeaderValue: new("AP8=")}, false, true},
		"subject":               {envelope, Peek{Header: "subject", HeaderValue: new("Grüße")}, false, true},
		"no subject":            {binary, Peek{Header: "subject"}, false, false},
		"binary message":        {binary, Peek{Word: []byte("tea")}, false, true},
		"raw delivery":          {`{"order":{"id":17}}`, Peek{JSON: "order.id"}, true, true},
		"similar body":          {`{"Type":"Notification","Message":"{\"a\":1}"}`, Peek{JSON: "a"}, false, false},
	} {
		for unwrap, want := range map[bool]bool{false: row.plain, true: row.unwrapped} {
			row.filter.Unwrap = unwrap
			matches, err := row.filter.Matcher()
			require.NoError(t, err)
			var m Message
			m.Body, m.Enqueued = []byte(row.body), time.Unix(1, 0)
			require.Equal(t, want, matches(&m), "%s, unwrap %v", name, unwrap)
		}
	}
}
