//go:build integration

package golden

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
)

// query is a request, with the response that the release gave. The present program must give the same response.
type query struct {
	// A request to the client API has an action. It is signed with Key, or with the key of the cluster if Key is nil.
	Action string         `json:"action,omitempty"`
	Params []client.Param `json:"params,omitempty"`
	Key    *accessKey     `json:"key,omitempty"`
	Assume *query         `json:"assume,omitempty"` // a request to STS, whose credentials take the place of Key

	// A request to the admin API has a path. It is a POST if it has a body. It is signed with Key unless that is nil.
	Path string          `json:"path,omitempty"`
	Body json.RawMessage `json:"body,omitempty"`

	// A request to SQS or SNS has a service and an action. A query may also open a link of an SNS message, or get what the subscriber has received.
	Service  string `json:"service,omitempty"`
	Link     string `json:"link,omitempty"`
	Delivery string `json:"delivery,omitempty"` // see subscriber.requests

	// A plain POST has the path of its URL. It sends Body with Key.
	Post string `json:"post,omitempty"`

	AtSite2     bool     `json:"atSite2,omitempty"`     // goes to the second of two sites, and is repeated until that site has caught up
	Ignore      []string `json:"ignore,omitempty"`      // names of members, at any depth, that depend on the time or on the running process
	Grows       bool     `json:"grows,omitempty"`       // lists in the response may gain elements
	NotInBackup bool     `json:"notInBackup,omitempty"` // a backup does not contain the data
	Only        string   `json:"only,omitempty"`        // the member that takes the place of the whole response
	Awaited     bool     `json:"awaited,omitempty"`     // is repeated until work in the background has led to the response

	// SequenceAbove is an earlier SequenceNumber. If the response has a higher one, higherSequence replaces it.
	SequenceAbove string `json:"sequenceAbove,omitempty"`

	Response any `json:"response"`

	wanted []string // texts that the response of the release must contain
}

// accessKey is a key as the command that created it printed it.
type accessKey struct {
	ID     string `json:"id"`
	Secret string `json:"secret"`
	Token  string `json:"token,omitempty"` // of temporary credentials
}

// addresses holds the host:port addresses of one node, and the clock with which its callers sign requests.
type addresses struct {
	http, admin string
	now         func() time.Time
	subscriber  *subscriber // that the node reaches at record.Subscriber
	secretKey   string      // of the first access key; empty: cluster.SecretKey
}

func (at addresses) firstKey() accessKey {
	return accessKey{ID: cluster.SecretID, Secret: cmp.Or(at.secretKey, cluster.SecretKey)}
}

func params(namesAndValues ...string) (all []client.Param) {
	for pair := range slices.Chunk(namesAndValues, 2) {
		all = append(all, client.Param{Name: pair[0], Value: pair[1]})
	}
	return all
}

func (q *query) String() string {
	return fmt.Sprintf("%s%s%s%s%s %v %s", q.Action, q.Path, q.Post, q.Link, q.Delivery, q.Params, q.Body)
}

func (q query) signedBy(key *accessKey) query {
	q.Key = key
	return q
}

func (q *query) siteOf(sites [2]addresses) addresses {
	if q.AtSite2 {
		return sites[1]
	}
	return sites[0]
}

// run sends the request and returns the response without the ignored members. If the client API refuses the request, its error codes are the response.
func (q *query) run(ctx context.Context, at addresses) (response any, err error) {
	switch {
	case q.Path != "":
		response, err = q.callAdmin(ctx, at)
	case q.Post != "":
		response, err = q.post(ctx, at)
	case q.Service != "" || q.Link != "" || q.Delivery != "":
		response, err = q.callAWS(ctx, at)
	default:
		response, err = q.callClient(ctx, at)
	}
	removeMembers(response, q.Ignore)
	if q.Only != "" {
		response = memberOf(response, q.Only)
	}
	return response, err
}

func (q *query) callClient(ctx context.Context, at addresses) (any, error) {
	key := at.firstKey()
	if q.Key != nil {
		key = *q.Key
	}
	if q.Assume != nil {
		issued, err := q.Assume.callService(ctx, at)
		if err != nil || issued.Refused() {
			return nil, errors.Join(fmt.Errorf("no credentials were issued: %v", issued), err)
		}
		key = *credentialsIn(issued)
	}
	credentials := client.WithCredentials(func(context.Context) (client.Credentials, error) {
		return client.Credentials{SecretID: key.ID, SecretKey: key.Secret, Token: key.Token}, nil
	})
	c, err := client.New("http://"+at.http, "", "", credentials, client.WithClock(at.now))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	var response map[string]any
	err = c.Call(ctx, q.Action, q.Params, &response)
	if q.Key != nil && q.Key.Token != "" && isGenuine(err) {
		return map[string]any{genuine: true}, nil
	}
	if refusal, ok := errors.AsType[*client.Error](err); ok && !client.Temporary(err) {
		return map[string]any{"code": float64(refusal.Code), "module": float64(refusal.Module)}, nil
	}
	delete(response, "requestId")
	delete(response, "message")
	return response, err
}

// post sends a plain POST. Its status is the response.
func (q *query) post(ctx context.Context, at addresses) (any, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+at.http+q.Post, bytes.NewReader(q.Body))
	if err != nil {
		return nil, err
	}
	request.SetBasicAuth(q.Key.ID, q.Key.Secret)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return map[string]any{"status": float64(response.StatusCode)}, nil
}

// genuine is the only member of the response to recorded temporary credentials that the node recognizes.
const genuine = "genuine"

// isGenuine reports whether a request succeeded, or failed only because its temporary credentials have expired. They
// expire in real time, whatever the node's clock says. A node checks their rule and the signature before that.
func isGenuine(err error) bool {
	return err == nil || strings.Contains(err.Error(), api.ErrTokenExpired.Text)
}

// callAdmin returns the response as one JSON value. The audit log, which has a value on each line, is returned as a list.
func (q *query) callAdmin(ctx context.Context, at addresses) (any, error) {
	method := http.MethodGet
	if q.Body != nil {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+at.admin+q.Path, bytes.NewReader(q.Body))
	if err != nil {
		return nil, err
	}
	if q.Key != nil {
		adminapi.Sign(request, q.Body, q.Key.ID, []byte(q.Key.Secret), time.Now())
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", q.Path, response.Status, data)
	}
	if q.Path == adminapi.GetAuditLog.Path {
		data = []byte("[" + strings.ReplaceAll(strings.TrimSpace(string(data)), "\n", ",") + "]")
	}
	var value any
	err = json.Unmarshal(data, &value)
	return value, err
}

// callAdmin sends a request to the admin API and decodes the response. It is a POST unless body is nil.
func callAdmin[T any](ctx context.Context, at addresses, path string, body any) (result T, err error) {
	q := query{Path: path}
	if body != nil {
		q.Body = toJSON(body)
	}
	response, err := q.callAdmin(ctx, at)
	if err == nil {
		err = json.Unmarshal(toJSON(response), &result)
	}
	return result, err
}

func toJSON(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}

func removeMembers(value any, names []string) {
	switch value := value.(type) {
	case map[string]any:
		for _, name := range names {
			delete(value, name)
		}
		for _, member := range value {
			removeMembers(member, names)
		}
	case []any:
		for _, element := range value {
			removeMembers(element, names)
		}
	}
}

// onlyKnown returns "now" without the fields that "was" lacks, because a later release may add fields to a response. Lists keep all their elements.
func onlyKnown(now, was any) any {
	switch now := now.(type) {
	case map[string]any:
		was, _ := was.(map[string]any)
		known := map[string]any{}
		for name, member := range now {
			if old, ok := was[name]; ok {
				known[name] = onlyKnown(member, old)
			}
		}
		return known
	case []any:
		was, _ := was.([]any)
		known := slices.Clone(now)
		for i := range min(len(now), len(was)) {
			known[i] = onlyKnown(now[i], was[i])
		}
		return known
	}
	return now
}

// onlyNodesDiffer reports whether two responses differ, but only in members named "nodes".
func onlyNodesDiffer(a, b any) bool {
	withoutNodes := func(value any) (copied any) {
		if err := json.Unmarshal(toJSON(value), &copied); err != nil {
			panic(err)
		}
		removeMembers(copied, []string{"nodes"})
		return copied
	}
	return !assert.ObjectsAreEqual(a, b) && assert.ObjectsAreEqual(withoutNodes(a), withoutNodes(b))
}

// withoutAgentCredentials corrects a recorded list of policies. In release 0.2.0 the presets had ListSubscriptionByAgent, which gave every consumer the
// push secrets. The changelog lists the correction.
func (q *query) withoutAgentCredentials() *query {
	corrected := *q
	corrected.Response = nil
	recorded := strings.ReplaceAll(string(toJSON(q.Response)), `\"cmqtopic:ListSubscriptionByAgent\",`, "")
	if err := json.Unmarshal([]byte(recorded), &corrected.Response); err != nil {
		panic(err)
	}
	return &corrected
}

// newPresetActions match the actions that releases 0.4.0 and 0.8.0 have added, and that a preset therefore has in addition.
var newPresetActions = []*regexp.Regexp{
	regexp.MustCompile(`,\\"(cmqqueue:SetMessage(State|Delay)|cmqtopic:SetSubscriptionMessageState)\\"`),
	regexp.MustCompile(`,\\"cmqtopic:RewindTopic\\"`),
}

// withoutNewPresetActions removes the actions that the release of the recorded policies did not have.
func withoutNewPresetActions(policies, recorded any) (older any) {
	text := toJSON(policies)
	for _, added := range newPresetActions {
		if !added.Match(toJSON(recorded)) {
			text = added.ReplaceAll(text, nil)
		}
	}
	if err := json.Unmarshal(text, &older); err != nil {
		panic(err)
	}
	return older
}

// unescapeHandle gives a receipt handle the hyphens that the recorded one has. A ReceiveRequestAttemptId that is repeated at
// level 6 returns the same handle without them. The changelog lists the correction.
func (q *query) unescapeHandle(now any) {
	const name = "Message.ReceiptHandle"
	recorded, _ := memberOf(q.Response, name).(string)
	escaped := "B" + strings.NewReplacer("_", "_0", "-", "_1").Replace(recorded)
	if strings.Contains(recorded, "-") && memberOf(now, name) == escaped {
		now.(map[string]any)[name] = recorded
	}
}

// Releases up to 0.9.0 took the test for the command of 0.2.0, and hid the later metrics from it. Alarms and rules then
// have an empty metric, and a history lacks those series. The changelog lists the correction.

// withoutHiddenMetrics removes the empty metrics from a recorded response about alarms.
func (q *query) withoutHiddenMetrics() *query {
	corrected := *q
	corrected.Response = nil
	recorded := regexp.MustCompile(`"metric":"",|,"metric":""`).ReplaceAll(toJSON(q.Response), nil)
	if err := json.Unmarshal(recorded, &corrected.Response); err != nil {
		panic(err)
	}
	return &corrected
}

// removeLaterSeries removes from a history the series whose metric the recorded one does not have in that scope.
func removeLaterSeries(history, recorded any) {
	kindOf := func(series any) [2]any { return [2]any{memberOf(series, "scope"), memberOf(series, "metric")} }
	known := map[[2]any]bool{}
	for _, series := range memberOf(recorded, "series").([]any) {
		known[kindOf(series)] = true
	}
	if all, ok := memberOf(history, "series").([]any); ok {
		history.(map[string]any)["series"] = slices.DeleteFunc(all, func(series any) bool { return !known[kindOf(series)] })
	}
}

// fromUpgradedAgent returns the query as an agent sends it that the present program serves. Agents that declare a level
// below the floor are refused. The recorded level 6 stands for an agent without push headers, which need declare none.
func (q *query) fromUpgradedAgent() *query {
	upgraded := *q
	upgraded.Params = nil
	for _, p := range q.Params {
		if p.Name == "agentLevel" {
			level, _ := strconv.Atoi(p.Value)
			if level <= api.Level6 {
				continue
			}
			p.Value = strconv.Itoa(max(level, api.FloorLevel))
		}
		upgraded.Params = append(upgraded.Params, p)
	}
	return &upgraded
}

// check sends the request and compares the response with the recorded one. It repeats a request that fails, as it may during an election.
// It also waits until a trace names all nodes that have an event: a new leader knows that only when each of them has answered it.
// It repeats a receive of SQS until the recorded message has arrived.
func (q *query) check(ctx context.Context, t testing.TB, at addresses) {
	var now any
	q = q.fromUpgradedAgent()
	if strings.HasPrefix(q.Path, "/cluster/policies") {
		q = q.withoutAgentCredentials()
	}
	if strings.HasPrefix(q.Path, adminapi.ListAlarms.Path) {
		q = q.withoutHiddenMetrics()
	}
	require.NoError(t, cluster.Eventually(waitTimeout, func() (err error) {
		now, err = q.run(ctx, at)
		if q.Path == adminapi.QueryHistory.Path {
			removeLaterSeries(now, q.Response)
		}
		q.unescapeHandle(now)
		switch {
		case err != nil || q.Grows:
			return err
		case onlyNodesDiffer(onlyKnown(now, q.Response), q.Response):
			return fmt.Errorf("the response names other nodes than the release did: %s", toJSON(now))
		case isEmpty(now) && !isEmpty(q.Response):
			return errors.New("the message has not arrived")
		case (q.AtSite2 || q.Awaited) && !contains(now, q.Response):
			return fmt.Errorf("the cluster has not caught up: %s", toJSON(now))
		}
		return nil
	}), "%v", q)
	if strings.HasPrefix(q.Path, "/cluster/policies") {
		now = withoutNewPresetActions(now, q.Response)
	}
	assert.Equal(t, memberOf(q.Response, "Error.Code"), memberOf(now, "Error.Code"), "%v", q) // onlyKnown would drop a new error of SQS or SNS
	if !q.Grows {
		assert.Equal(t, q.Response, onlyKnown(now, q.Response), "%v", q)
	} else if !contains(now, q.Response) {
		t.Errorf("%v: the response lacks something that the release had\nnow %s\nwas %s", q, toJSON(now), toJSON(q.Response))
	}
}
