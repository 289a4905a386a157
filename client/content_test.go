package client_test

import (
	"bytes"
	"cmp"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
	"github.com/opencmq/cmq/client/internal/wire"
	"github.com/opencmq/cmq/internal/api"
)

func TestTheSDKHasEveryFieldOfTheModel(t *testing.T) {
	for i, field := range new(api.MessageFields).List() {
		require.Equal(t, field.Name, wire.FieldNames[i])
	}
	require.Len(t, wire.SentFields{}, api.SentFields)
	require.True(t, reflect.TypeFor[client.SystemAttributes]().ConvertibleTo(reflect.TypeFor[api.SystemAttributes]()))
	for i, field := range reflect.VisibleFields(reflect.TypeFor[api.MessageFields]()) {
		holders := []any{client.Message{}, client.PublishedMessage{}}
		if i < api.SentFields {
			holders = append(holders, client.Content{}, client.SendOptions{}, client.PublishOptions{})
		}
		for _, holder := range holders {
			_, found := reflect.TypeOf(holder).FieldByName(field.Name)
			require.True(t, found, "%T lacks %s", holder, field.Name)
		}
	}
}

func TestEveryFieldIsCarried(t *testing.T) {
	sent := client.Content{
		Body: `{"default":"d"}`, Headers: map[string]string{"z": "header"},
		Attributes: []client.MessageAttribute{
			{Name: "b", Type: "Binary.png", Binary: []byte{0, 0xff}}, {Name: "n", Type: "Number.int", Text: "007"},
			{Name: "quotes", Type: "String", Text: strings.Repeat(`"`, 40)}, {Name: "t", Type: "String", Text: "<订单>\n😀"},
		},
		System:  client.SystemAttributes{TraceHeader: "Root=1", Subject: "é", Structure: "json"},
		GroupID: "g", DedupID: "d", Priority: client.PriorityLow,
	}
	for _, v := range []reflect.Value{reflect.ValueOf(sent), reflect.ValueOf(sent.System)} {
		for _, field := range reflect.VisibleFields(v.Type()) {
			if field.Name == "Delay" { // it is not stored with the message
				continue
			}
			require.False(t, v.FieldByIndex(field.Index).IsZero(), "give %s a value in this test, and carry it", field.Name)
		}
	}
	want := sent
	want.Headers, want.Attributes = nil, append(sent.Attributes, client.MessageAttribute{Name: "z", Type: "String", Text: "header"})
	options := client.SendOptions{
		Headers: sent.Headers, Attributes: sent.Attributes, System: sent.System, GroupID: sent.GroupID, DedupID: sent.DedupID, Priority: sent.Priority,
	}
	overBothProtocols(t, func(t *testing.T, c *client.Client) {
		ctx := t.Context()
		for name, send := range map[string]func(q *client.Queue) error{
			"single": func(q *client.Queue) error { return errorOf(q.SendWith(ctx, sent.Body, options)) },
			"batch": func(q *client.Queue) error {
				return errorOf(q.SendMessages(ctx, []client.Content{sent}, client.SendOptions{}))
			},
			"copy": func(q *client.Queue) error {
				return errorOf(q.SendMessages(ctx, []client.Content{want}, client.SendOptions{}))
			},
			"producer": func(q *client.Queue) error {
				p := q.NewProducer(client.ProducerOptions{})
				return cmp.Or(errorOf(p.SendWith(ctx, sent.Body, options)), p.Close(ctx))
			},
			"session": func(q *client.Queue) error {
				s, err := q.OpenSession(ctx)
				return cmp.Or(err, errorOf(q.SendNumberedMessages(ctx, s, 1, []client.Content{sent}, client.SendOptions{})))
			},
		} {
			dead := createQueue(t, c, name+"-dead", client.Settings{})
			q := createQueue(t, c, name, client.Settings{
				DedupWindow: new(time.Hour), Rewind: new(time.Hour), DeadLetter: &client.DeadLetterPolicy{Queue: dead.Name(), MaxReceiveCount: 5},
			})
			require.NoError(t, send(q), name)
			page, err := q.Peek(ctx, client.PeekOptions{})
			require.NoError(t, err)
			require.Equal(t, want, page.Messages[0].Content(), name)
			require.Equal(t, want.Attributes, page.Messages[0].Attributes.All(), name)
			m, err := q.Receive(ctx, 0)
			require.NoError(t, err)
			require.Equal(t, want, m.Content(), name)
			require.Equal(t, "007", m.Headers.Get("n"))
			require.NoError(t, q.Delete(ctx, m.Handle))
			require.NoError(t, q.Rewind(ctx, m.Enqueued.Add(-time.Minute)))
			m, err = q.Receive(ctx, 20*time.Second)
			require.NoError(t, err)
			require.Equal(t, want, m.Content(), name)
			require.NoError(t, q.DeadLetter(ctx, m.Handle, "why"))
			letters, err := dead.BatchReceive(ctx, 16, 20*time.Second)
			require.NoError(t, err)
			require.Equal(t, want, letters[0].Content(), name)
		}
	})
}

func errorOf[T any](_ T, err error) error { return err }

func TestMessagesOfOneRequestKeepTheirOwnFields(t *testing.T) {
	sent := []client.Content{
		{Body: "none"},
		{Body: "typed", Attributes: []client.MessageAttribute{{Name: "n", Type: "Number", Text: "1"}}},
		{Body: "headers", Headers: map[string]string{"h": "v"}},
		{Body: "\xff", System: client.SystemAttributes{TraceHeader: "Root=1"}},
		{Body: "none again"},
	}
	overBothProtocols(t, func(t *testing.T, c *client.Client) {
		ctx := t.Context()
		q, topic := createQueue(t, c, "q", client.Settings{}), c.Topic("news")
		require.NoError(t, errorOf(c.CreateTopic(ctx, "news", client.TopicSettings{})))
		require.NoError(t, errorOf(topic.Subscribe(ctx, "s", client.Subscription{Protocol: client.ToQueue, Endpoint: "q"})))
		require.NoError(t, errorOf(topic.PublishMessages(ctx, sent, client.PublishOptions{})))
		var got []client.Content
		for len(got) < len(sent) {
			messages, err := q.BatchReceive(ctx, 16, 20*time.Second)
			require.NoError(t, err)
			for _, m := range messages {
				got = append(got, m.Content())
			}
		}
		require.Equal(t, sent, got)
	})
}

func TestInvalidAttributesAreRefused(t *testing.T) {
	binary := func(size int) []client.MessageAttribute {
		return []client.MessageAttribute{{Name: "b", Type: "Binary", Binary: bytes.Repeat([]byte{1}, size)}}
	}
	overBothProtocols(t, func(t *testing.T, c *client.Client) {
		q := createQueue(t, c, "q", client.Settings{MaxMsgSize: new(1024)})
		send := func(messages ...client.Content) error {
			return errorOf(q.SendMessages(t.Context(), messages, client.SendOptions{}))
		}
		require.NoError(t, send(client.Content{Body: strings.Repeat("x", 1024), Attributes: binary(4000)}))
		require.ErrorIs(t, send(client.Content{Body: "x", Attributes: binary(5000)}), client.ErrMsgSize)
		require.ErrorContains(t, send(client.Content{Body: "x", Attributes: []client.MessageAttribute{{Name: "t", Type: "String", Text: "\xff"}}}), "UTF-8")
		require.ErrorContains(t, send(client.Content{Body: "x", System: client.SystemAttributes{Structure: "json"}}), `"default"`)
		require.NotErrorIs(t, send(client.Content{Attributes: binary(1)}), client.ErrAttributesUnsupported)
		_, err := q.BatchSendWith(t.Context(), strings.Fields(strings.Repeat("x ", 16)), client.SendOptions{Attributes: binary(66000)})
		require.ErrorContains(t, err, "total message size")
	})
}

func TestDuplicatesAreReported(t *testing.T) {
	withIDs := func(ids string) (messages []client.Content) {
		for id := range strings.FieldsSeq(ids) {
			messages = append(messages, client.Content{Body: id, GroupID: id, DedupID: id})
		}
		return messages
	}
	overBothProtocols(t, func(t *testing.T, c *client.Client) {
		ctx := t.Context()
		q := createQueue(t, c, "q", client.Settings{DedupWindow: new(time.Hour)})
		sharded := createQueue(t, c, "sharded", client.Settings{DedupWindow: new(time.Hour), Shards: new(3)})
		copies, topic := createQueue(t, c, "copies", client.Settings{FIFO: new(true)}), c.Topic("news")
		require.NoError(t, errorOf(c.CreateTopic(ctx, "news", client.TopicSettings{FIFO: new(true)})))
		require.NoError(t, errorOf(topic.Subscribe(ctx, "s", client.Subscription{Protocol: client.ToQueue, Endpoint: "copies"})))
		for name, send := range map[string]func([]client.Content) (client.SendResult, error){
			"queue": func(m []client.Content) (client.SendResult, error) {
				return q.SendMessages(ctx, m, client.SendOptions{})
			},
			"sharded": func(m []client.Content) (client.SendResult, error) {
				return sharded.SendMessages(ctx, m, client.SendOptions{})
			},
			"topic": func(m []client.Content) (client.SendResult, error) {
				return topic.PublishMessages(ctx, m, client.PublishOptions{})
			},
		} {
			for _, step := range []struct {
				ids  string
				want []int
			}{{"a b", nil}, {"c a d d b e f", []int{1, 3, 4}}, {"f e", []int{0, 1}}} {
				result, err := send(withIDs(step.ids))
				require.NoError(t, err)
				require.Equal(t, step.want, result.DuplicateIndexes, "%s: %s", name, step.ids)
				require.Equal(t, len(step.want), result.Duplicates, "%s: %s", name, step.ids)
			}
		}
		m, err := copies.Receive(ctx, 20*time.Second)
		require.NoError(t, err)
		require.NotEmpty(t, m.TopicSequence)

		p := q.NewProducer(client.ProducerOptions{})
		var futures []client.Future
		for _, id := range []string{"a", "new"} {
			f, err := p.SendWithAsync(ctx, id, client.SendOptions{DedupID: id})
			require.NoError(t, err)
			futures = append(futures, f)
		}
		require.NoError(t, p.Close(ctx))
		require.Equal(t, []bool{true, false}, []bool{futures[0].Duplicate(), futures[1].Duplicate()})
	})
}

func TestAnotherServiceStoresNoMessageWithoutItsAttributes(t *testing.T) {
	check := func(t *testing.T, c *client.Client) {
		_, err := c.Queue("q").SendWith(t.Context(), "x", client.SendOptions{System: client.SystemAttributes{TraceHeader: "Root=1"}})
		require.ErrorIs(t, err, client.ErrAttributesUnsupported)
		require.Equal(t, client.NotStored, client.OutcomeOf(err))
	}
	check(t, newClient(t, service(t, func(params url.Values) string {
		if params.Has("msgBody") {
			return `{"code":0,"message":"","requestId":"1","msgId":"7"}`
		}
		return `{"code":4000,"message":"(10390)lacked of required parameter msgBody","requestId":"1"}`
	}).URL))
	request := wire.Request{Cmd: wire.Send, Body: "x", Fields: wire.FieldLists{wire.Attributes: {"[]"}}}
	require.NotContains(t, string(wire.Append(nil, &request)), "\x12\x01x", "the body must not be in field 2")
	tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		n.Start("a:1", answering(new(tcptest.Request), &tcptest.Answer{Result: 10120, Error: "message body can't be empty"}))
		check(t, c)
	})
}
