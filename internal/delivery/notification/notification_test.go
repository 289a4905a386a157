package notification

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

const topicARN = "arn:aws:sns:us-east-1:000000000001:news"

// keys is the source of a Builder's key.
type keys struct {
	private *rsa.PrivateKey
	stored  *api.SigningKey
	err     error
}

func newKeys(t testing.TB, certificate string) *keys {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	return &keys{private: private, stored: &api.SigningKey{PrivateKey: base64.StdEncoding.EncodeToString(der), Certificate: certificate}}
}

func (k *keys) get(context.Context) (*api.SigningKey, error) { return k.stored, k.err }

// verified checks that the envelope's signature covers exactly signedText, and returns the other members.
func (k *keys) verified(t *testing.T, c *Content, hash crypto.Hash, signedText string) (members map[string]any) {
	require.NoError(t, json.Unmarshal(c.Body, &members))
	signature, err := base64.StdEncoding.DecodeString(members["Signature"].(string))
	require.NoError(t, err)
	h := hash.New()
	h.Write([]byte(signedText))
	require.NoError(t, rsa.VerifyPKCS1v15(&k.private.PublicKey, hash, h.Sum(nil), signature))
	delete(members, "Signature")
	return members
}

func subscription(protocol api.Protocol, format api.Format) *api.Subscription {
	s := &api.Subscription{Protocol: protocol, Format: format}
	s.SNS.SNSIdentity = api.SNSIdentity{UUID: "u1", TopicARN: topicARN, BaseURL: "http://node.example"}
	return s
}

func message(body string, attributes api.MessageAttributes) *api.Message {
	return &api.Message{ID: 7, Body: []byte(body), Attributes: attributes.Pack(), Enqueued: time.UnixMilli(1_767_225_600_120)}
}

func notify(t *testing.T, b *Builder, topic *api.Topic, s *api.Subscription, m *api.Message) *Content {
	f, err := b.For(t.Context(), topic, s)
	require.NoError(t, err)
	c, err := f.Notification(m)
	require.NoError(t, err)
	return c
}

func TestNotification(t *testing.T) {
	k, id := newKeys(t, "certificate"), api.MsgID(7).TopicUUID(0)
	b := NewBuilder(Config{SigningKey: k.get, PublicURL: "https://public.example/"})
	m := message("a <b>\n", api.MessageAttributes{Subject: "hello", Typed: []api.TypedAttribute{
		{Name: "b", Type: "Binary", Value: []byte{2, 3, 4}}, {Name: "n", Type: "Number", Value: []byte("1.0")},
	}})
	signed := "Message\na <b>\n\nMessageId\n" + id + "\nSubject\nhello\nTimestamp\n2026-01-01T00:00:00.120Z\nTopicArn\n" + topicARN + "\nType\nNotification\n"
	for version, hash := range map[string]crypto.Hash{"1": crypto.SHA1, "2": crypto.SHA256} {
		topic := &api.Topic{SNS: api.SNSTopic{SignWithSHA256: version == "2"}}
		require.Equal(t, map[string]any{
			"Type": "Notification", "MessageId": id, "TopicArn": topicARN, "Subject": "hello", "Message": "a <b>\n", "Timestamp": "2026-01-01T00:00:00.120Z",
			"SignatureVersion": version, "SigningCertURL": "https://public.example" + CertificatePath("certificate"),
			"UnsubscribeURL":    "https://public.example/?Action=Unsubscribe&SubscriptionArn=" + topicARN + ":u1",
			"MessageAttributes": map[string]any{"b": map[string]any{"Type": "Binary", "Value": "AgME"}, "n": map[string]any{"Type": "Number", "Value": "1.0"}},
		}, k.verified(t, notify(t, b, topic, subscription(api.ProtocolQueue, api.FormatSNS), m), hash, signed))
	}
}

func TestConfirmationIsSignedAndNeverRaw(t *testing.T) {
	k, s := newKeys(t, "certificate"), subscription(api.ProtocolHTTP, api.FormatSNSRaw)
	link := "http://node.example/?Action=ConfirmSubscription&TopicArn=" + topicARN + "&Token=secret"
	for state, kind := range map[api.ConfirmationState]string{api.PendingConfirmation: "SubscriptionConfirmation", api.Unsubscribed: "UnsubscribeConfirmation"} {
		s.SNS.Confirmation = api.Confirmation{State: state, Token: "secret", Since: 1_767_225_600_000}
		f, err := NewBuilder(Config{SigningKey: k.get}).For(t.Context(), new(api.Topic), s)
		require.NoError(t, err)
		c, err := f.Confirmation()
		require.NoError(t, err)
		var e struct{ Message string }
		require.NoError(t, json.Unmarshal(c.Body, &e))
		signed := fmt.Sprintf("Message\n%s\nMessageId\n%s\nSubscribeURL\n%s\nTimestamp\n2026-01-01T00:00:00.000Z\nToken\nsecret\nTopicArn\n%s\nType\n%s\n",
			e.Message, c.MessageID, link, topicARN, kind)
		require.Equal(t, map[string]any{
			"Type": kind, "MessageId": c.MessageID, "Token": "secret", "TopicArn": topicARN, "Message": e.Message, "SubscribeURL": link,
			"Timestamp": "2026-01-01T00:00:00.000Z", "SignatureVersion": "1", "SigningCertURL": "http://node.example" + CertificatePath("certificate"),
		}, k.verified(t, c, crypto.SHA1, signed))
	}
}

func TestEnvelopesWithoutSignatureNeedNoKey(t *testing.T) {
	k := &keys{err: errors.New("no leader")}
	b, queue := NewBuilder(Config{SigningKey: k.get, UnsignedForQueues: true}), subscription(api.ProtocolQueue, api.FormatSNS)
	require.NotContains(t, string(notify(t, b, new(api.Topic), queue, message("m", api.MessageAttributes{})).Body), "Sign")
	_, err := b.For(t.Context(), new(api.Topic), subscription(api.ProtocolHTTP, api.FormatSNS))
	require.ErrorIs(t, err, k.err, "an HTTP endpoint always gets a signature")

	fifo := &api.Topic{Groups: api.TopicGroups{FIFO: true}}
	require.JSONEq(t, `{"Type":"Notification", "MessageId":"`+api.MsgID(7).TopicUUID(0)+`", "SequenceNumber":"100000000000000000012", "TopicArn":"`+topicARN+`",
		"Message":"m", "Timestamp":"2026-01-01T00:00:00.120Z", "UnsubscribeURL":"http://node.example/?Action=Unsubscribe&SubscriptionArn=`+topicARN+`:u1"}`,
		string(notify(t, NewBuilder(Config{SigningKey: k.get}), fifo, queue, message("m", api.MessageAttributes{Sequence: 12})).Body))
}

func TestMessagesOfCMQClients(t *testing.T) {
	b, s := NewBuilder(Config{UnsignedForQueues: true}), subscription(api.ProtocolQueue, api.FormatSNS)
	binary := string(notify(t, b, new(api.Topic), s, &api.Message{Body: []byte{0xff}, Attributes: api.PackedFrom([]byte(`{"k":"v"}`))}).Body)
	require.Contains(t, binary, `"Message":"/w=="`)
	require.Contains(t, binary, `"MessageAttributes":{"cmq.bodyEncoding":{"Type":"String","Value":"base64"},"k":{"Type":"String","Value":"v"}}`)
	require.Contains(t, string(notify(t, b, new(api.Topic), s, &api.Message{Body: []byte("\x00\uffff")}).Body), `"Message":"\u0000\uffff"`)
}

func TestMessageIsSignedOnceForEachKey(t *testing.T) {
	k := newKeys(t, "first")
	b, m := NewBuilder(Config{SigningKey: k.get}), message("m", api.MessageAttributes{})
	for i := range 3 {
		s := subscription(api.ProtocolQueue, api.FormatSNS)
		s.SNS.UUID = fmt.Sprint(i)
		notify(t, b, new(api.Topic), s, m)
	}
	first := b.signer.Load()
	require.Len(t, first.recent, 1)
	for i := range 3 * cacheGeneration {
		first.signatureOf(crypto.SHA1, fmt.Append(nil, i), time.Time{})
	}
	require.LessOrEqual(t, len(first.recent)+len(first.older), 2*cacheGeneration)

	*k = *newKeys(t, "second")
	signed := "Message\nm\nMessageId\n" + m.ID.TopicUUID(0) + "\nTimestamp\n2026-01-01T00:00:00.120Z\nTopicArn\n" + topicARN + "\nType\nNotification\n"
	k.verified(t, notify(t, b, new(api.Topic), subscription(api.ProtocolQueue, api.FormatSNS), m), crypto.SHA1, signed)
}

func TestText(t *testing.T) {
	const body = `{"default":"d", "sqs":"q", "https":"s", "http":null, "email":{"a":1}, "email-json":"j", "SMS":"x"}`
	structured := message(body, api.MessageAttributes{Structure: api.JSONStructure})
	for _, row := range []struct {
		sub  api.Subscription
		want string
	}{
		{api.Subscription{Protocol: api.ProtocolQueue}, "q"},
		{api.Subscription{Protocol: api.ProtocolHTTP, Endpoint: "https://a.example"}, "s"},
		{api.Subscription{Protocol: api.ProtocolHTTP, Endpoint: "http://a.example"}, "d"},
		{api.Subscription{Protocol: api.ProtocolMail, Format: api.FormatSNSRaw}, "d"},
		{api.Subscription{Protocol: api.ProtocolMail, Format: api.FormatSNS}, "j"},
		{api.Subscription{Protocol: api.ProtocolSMS}, "d"},
	} {
		require.Equal(t, row.want, string(Text(&row.sub, structured)), protocolName(&row.sub))
		require.Equal(t, body, string(Text(&row.sub, message(body, api.MessageAttributes{}))))
	}
}

// BenchmarkEnvelope builds envelopes for a text of 1 KiB. The first subscriber of a message computes the signature; the others find it
// in the cache.
func BenchmarkEnvelope(b *testing.B) {
	k := newKeys(b, "certificate")
	for _, name := range []string{"unsigned", "first subscriber", "other subscribers"} {
		b.Run(name, func(b *testing.B) {
			builder := NewBuilder(Config{SigningKey: k.get, UnsignedForQueues: name == "unsigned"})
			f, err := builder.For(b.Context(), new(api.Topic), subscription(api.ProtocolQueue, api.FormatSNS))
			require.NoError(b, err)
			m := message(strings.Repeat("x", 1024), api.MessageAttributes{})
			for b.Loop() {
				if name == "first subscriber" {
					m.ID++
				}
				if _, err := f.Notification(m); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
