package core_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
)

// The stored logs have the texts on which versions of Go are most likely to disagree, in each place where the core
// passes a text to package json or to the tables of Unicode. Release 0.9.0, built by Go 1.26.12, has written them,
// with the outcome of each entry. To record them again, copy this file to a checkout of that release, and run there:
//
//	GOTOOLCHAIN=go1.26.12 go test ./internal/core -run AnyGo -record-logs
var recordLogs = flag.Bool("record-logs", false, "write the logs of odd texts to testdata; needs Go 1.26")

const (
	oddLevel = 9
	oddTime  = 1_700_000_000_000
)

type storedEntry struct {
	Name    string
	Data    []byte
	Outcome outcome
}

// outcome is what replicas compare after an entry. A refusal counts with its codes, because its text is not stored.
type outcome struct {
	Digest   string
	Sum      uint64
	Refusals []string
}

func (o *outcome) addRefusal(err *api.Error) {
	if err != nil {
		o.Refusals = append(o.Refusals, fmt.Sprint(err.Code, "/", err.Module))
	}
}

func TestAnyGoAppliesMetadataAlike(t *testing.T) {
	s := meta.New()
	replayStored(t, "metadata", oddMetadataLog, func(data []byte) (o outcome) {
		batch, err := meta.ParseBatch(data)
		require.NoError(t, err)
		for _, r := range s.ApplyBatch(batch) {
			o.addRefusal(r.Err)
		}
		o.Digest = fmt.Sprintf("%x", s.Digest())
		o.Sum = s.Sum()
		return o
	})
}

func TestAnyGoAppliesMessagesAlike(t *testing.T) {
	b := broker.New(1)
	replayStored(t, "messages", oddMessageLog, func(data []byte) (o outcome) {
		batch, err := command.Parse(data)
		require.NoError(t, err)
		var out broker.Output
		require.NoError(t, b.Apply(b.Index()+1, batch, &out))
		for _, r := range out.Results {
			o.addRefusal(r.Err)
		}
		o.Digest = fmt.Sprintf("%x", b.Digest())
		o.Sum = b.Sum()
		return o
	})
}

func replayStored(t *testing.T, name string, build func() []storedEntry, apply func([]byte) outcome) {
	path := "testdata/odd-" + name + ".json.gz"
	if *recordLogs {
		record(t, path, build(), apply)
		return
	}
	packed, err := os.ReadFile(path)
	require.NoError(t, err)
	r, err := gzip.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	var log []storedEntry
	require.NoError(t, json.NewDecoder(r).Decode(&log))
	require.Len(t, log, len(build()), "the texts have changed; record the logs again")
	for i, e := range log {
		require.Equal(t, e.Outcome, apply(e.Data), "entry %d: %s", i+1, e.Name)
	}
}

func record(t *testing.T, path string, log []storedEntry, apply func([]byte) outcome) {
	require.Contains(t, runtime.Version(), "go1.26", "the outcomes must be those of the Go that has built the release")
	for i := range log {
		log[i].Outcome = apply(log[i].Data)
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	require.NoError(t, json.NewEncoder(w).Encode(log))
	require.NoError(t, w.Close())
	require.NoError(t, os.WriteFile(path, packed.Bytes(), 0o644))
}

// oddTexts has invalid UTF-8, characters that JSON may escape, and characters that Unicode has added or paired since
// version 15.0. No text needs an escape between the quotes of a JSON string.
var oddTexts = []string{
	"plain", "PLAIN", "\xff", "a\xe4\xb8", "\xed\xa0\x80", "\xc0\x80", "\xf4\x90\x80\x80", "\ufffd", "\ufffd\xff",
	"<&>\u2028\u2029\x7f", "\u212a", "k", "\u017f", "\u0264", "\ua7cb", "\u0390", "\u1fd3", "\ufb05", "\ufb06",
	"\U00010d50", "\U00010d70", "\U0001fae9",
	`\ud83d`, `\ude00`, `\ude00\ud83d`, `\ud83d\ud83d\ude00`, `\ud83d\u0041`, `\ud83d\ude00`, `\ufffd`, `\u0000`,
	`\n` + "\xff", `\n\ufffd`,
}

// oddValues returns JSON values, and texts that are nearly JSON values.
func oddValues() []string {
	values := []string{
		"0", "-0", "1", "1.0", "1E0", "9007199254740993", "9007199254740992", "18446744073709551616", "1e308", "1e999",
		"-1e999", "1e-999", strings.Repeat("9", 400), "null", "true",
		"01", "1.", "+1", ".5", "1e", "NaN", "tru", "'a'", `"\x"`, `"\u12"`, "\"\t\"", "1,", "\ufeff1", "\f1", "",
	}
	for _, text := range oddTexts {
		values = append(values, `"`+text+`"`)
	}
	return values
}

// oddDocuments returns objects with repeated and odd names, and nested around the limits of policies and package json.
func oddDocuments() []string {
	documents := []string{
		`{"a":["plain"],"a":["k"]}`, `{"a":["k"],"a":["plain"]}`, `{"a":["k"],"A":["plain"]}`, `{"A":["plain"]}`,
		`{"\u0061":["plain"]}`, `{"a":["k"],"\u0061":["plain"]}`, `{"a":"k","a":"plain"}`, `{"a":"k","A":"plain"}`,
		`{"a":"plain"}{}`, `{"a":"plain"} `, "null", "[]",
	}
	for _, text := range oddTexts {
		documents = append(documents, `{"`+text+`":["plain"]}`)
	}
	for _, depth := range []int{149, 999, 1000, 9999, 10000} {
		nested := strings.Repeat("[", depth) + `"plain"` + strings.Repeat("]", depth)
		documents = append(documents, `{"a":`+nested+`}`, `{"a":["plain"],"b":`+nested+`}`, `{"a":`+nested[:depth])
	}
	return documents
}

func oddPolicies() []string {
	policies := oddDocuments()
	for _, value := range oddValues() {
		policies = append(policies, `{"a":[`+value+`]}`)
		if !strings.HasPrefix(value, `"`) {
			policies = append(policies, `{"a":[{"numeric":[">=",`+value+`]}]}`)
			continue
		}
		ignoringCase := `{"equals-ignore-case":` + value + `}`
		policies = append(policies, `{"a":[`+ignoringCase+`]}`,
			`{"a":[{"prefix":`+ignoringCase+`}]}`, `{"a":[{"suffix":`+ignoringCase+`}]}`)
	}
	return policies
}

func oddMetadataLog() (log []storedEntry) {
	add := func(text string, commands ...meta.Command) {
		var encoded [][]byte
		for _, c := range commands {
			encoded = append(encoded, meta.Encode(c))
		}
		data := meta.EncodeBatch(oddLevel, 1, uint64(len(log)+1), oddTime, encoded)
		log = append(log, storedEntry{Name: fmt.Sprintf("%T with %+.60q", commands[0], text), Data: data})
	}
	const owner = "1"
	nodes := []api.NodeID{1}
	quotas := meta.Quotas{Queues: 99, Topics: 99, Subscriptions: 99, Usage: time.Hour, Audit: time.Hour}
	add("", &meta.Bootstrap{
		Cluster: 77, Nodes: []api.Node{{ID: 1}}, Sets: []api.Set{{ID: 0, Replicas: nodes}, {ID: 1, Replicas: nodes}},
		Key: api.AccessKey{ID: "AKID", Secret: "s", Owner: owner, Enabled: true},
	})
	add("", &meta.RaiseLevel{Level: oddLevel}, &meta.SetQuotas{Node: 1, Quotas: quotas})
	add("", &meta.CreateTopic{Owner: owner, Name: "news"})
	subscribe := func(endpoint, policy string) meta.Command {
		settings := api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: &endpoint, FilterPolicy: &policy}
		settings.SNS.Identity = &api.SNSIdentity{UUID: "u", TopicARN: "arn:aws:sns:r:1:news"}
		return &meta.Subscribe{Owner: owner, Topic: "news", Name: "s", Settings: settings}
	}
	unsubscribe := &meta.Unsubscribe{Owner: owner, Topic: "news", Name: "s"}
	for i, text := range oddTexts {
		actor := api.Actor{Account: owner, Key: text, Address: text, Request: text}
		refused := api.AuditCount{Actor: actor, Action: text, On: text, Refusal: text, Times: 1}
		add(text, &meta.RecordRequests{List: []api.AuditCount{refused}})
		add(text, subscribe("http://"+text+"/", ""), &meta.WithActor{Actor: actor, Command: unsubscribe})

		block := api.SubjectBlock{Issuer: "issuer", Subject: text}
		add(text, &meta.BlockSubject{SubjectBlock: meta.BlockOfSub(block, "issuer", text)})

		// An audit record that is too long is shortened, so the length of an escape decides where.
		document := strings.Repeat(text, 6000/len(text))
		policy := api.Policy{Account: owner, Name: "policy", Document: document, Version: uint64(i + 1)}
		add(text, &meta.PutPolicy{Policy: policy})

		sites := api.Sites{Revision: uint64(i), Witness: text, Addrs: map[api.NodeID]string{10: text, 9: text}}
		sites.LinkedClusterID = 1<<64 - 1
		add(text, &meta.PutSites{Sites: sites, Action: text})
	}
	for _, policy := range oddPolicies() {
		add(policy, subscribe("http://host/", policy), unsubscribe)
	}
	return log
}

func oddMessageLog() (log []storedEntry) {
	add := func(text string, shard api.ShardID, call api.Call) {
		header := command.Header{Level: oddLevel, Proposer: 1, Number: uint64(len(log) + 1)}
		builder := command.NewBuilder()
		builder.Reset(header)
		builder.Add(command.Op{Shard: shard, Call: call})
		log = append(log, storedEntry{Name: fmt.Sprintf("%T with %+.60q", call, text), Data: builder.Finish(oddTime)})
	}
	add("", 0, &api.RaiseLevel{Level: oddLevel})
	topic := api.TopicID(1).Shard()
	subscribe := func(text string, s api.Subscriber) {
		s.Topic, s.Filter = topic, api.FilterTags
		open := &api.OpenShard{Version: 1, Attributes: api.DefaultQueueAttributes().ShardAttributes, Subscriber: &s}
		add(text, api.SubscriptionID(len(log)+1).Shard(), open)
	}
	for _, policy := range oddPolicies() {
		subscribe(policy, api.Subscriber{Policy: api.FilterPolicy{Text: policy}})
		subscribe(policy, api.Subscriber{Policy: api.FilterPolicy{Text: policy, OnBody: true}})
	}
	for _, text := range oddTexts {
		subscribe(text, api.Subscriber{Headers: []string{"A=" + text}})
	}
	publish := func(text, body string, attributes api.PackedAttributes) {
		add(text, topic, &api.Publish{Bodies: [][]byte{[]byte(body)}, Attributes: []api.PackedAttributes{attributes}})
	}
	for _, value := range oddValues() {
		document := `{"a":` + value + `}`
		publish(document, document, api.PackedFrom([]byte(document))) // headers are stored as a JSON object
		array := api.TypedAttribute{Name: "a", Type: "String.Array", Value: []byte("[" + value + "]")}
		attributes := api.MessageAttributes{Typed: []api.TypedAttribute{array}}
		publish(value, "body", attributes.Pack())
	}
	for _, document := range oddDocuments() {
		publish(document, document, api.PackedAttributes{})
	}
	publish("repeated header", "body", api.PackedFrom([]byte(`{"a":"k","a":"plain"}`)))
	return log
}
