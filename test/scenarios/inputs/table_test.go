package inputs

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/nodetest"
)

var update = flag.Bool("update", false, "rewrite testdata/table.txt")

// kind is a column of the table. Its settings, like all in this package, are words of the form NAME=VALUE.
type kind struct{ name, settings string }

// family has the kinds of queues, of topics or of subscriptions.
type family struct {
	name  string
	table api.SettingTable
	kinds []kind
	// samples has the values of the rows that are no switches. The first word of each is the setting under test. Both
	// objects get the other words. A setting with Choices has a row for each of them instead.
	samples map[string][]string
	// observe creates an object, and returns what a workload sees of it. The error is the refusal of the settings.
	observe func(w *world, settings params) (string, error)
}

var families = []family{
	{
		name: "queue", table: new(api.QueueSettings).Table(), observe: (*world).observeQueue,
		kinds: []kind{
			{"standard", ""}, {"fifo", "fifo=1 dedupWindowSeconds=300"}, {"dedup", "dedupWindowSeconds=300"},
			{"serial", "maxInFlight=1"}, {"retrying", "retryDelaySeconds=10"}, {"transactional", "transaction=1"},
		},
		samples: map[string][]string{
			"visibilityTimeout": {"visibilityTimeout=12"}, "pollingWaitSeconds": {"pollingWaitSeconds=2"},
			"msgRetentionSeconds": {"msgRetentionSeconds=60"}, "rewindSeconds": {"rewindSeconds=600"},
			"maxMsgHeapNum": {"maxMsgHeapNum=1000000"}, "maxMsgSize": {"maxMsgSize=1024"},
			"maxInFlight": {"maxInFlight=2"}, "delaySeconds": {"delaySeconds=7"},
			"maxInFlightPerGroup": {"maxInFlightPerGroup=1"}, "maxGroups": {"maxGroups=1"},
			"dedupWindowSeconds": {"dedupWindowSeconds=1"}, "maxDedupIds": {"maxDedupIds=1"},
			"retryDelaySeconds": {"retryDelaySeconds=25"}, "maxRetryDelaySeconds": {"maxRetryDelaySeconds=10"},
			"shards": {"shards=2"}, "firstQueryInterval": {"firstQueryInterval=9"}, "maxQueryCount": {"maxQueryCount=2"},
			"deadLetterPolicy": {`deadLetterPolicy={"deadLetterQueue":"$dead","policy":0,"maxReceiveCount":1}`},
			"awaitedDeadLetterPolicy": {
				`awaitedDeadLetterPolicy={"deadLetterQueue":"$late","policy":0,"maxReceiveCount":1}`,
			},
			"sitePolicy": {"sitePolicy=sync"}, "tags": {`tags={"a":"b"}`},
			"awsAttributes": {`awsAttributes={"KmsDataKeyReusePeriodSeconds":"600"}`},
		},
	},
	{
		name: "topic", table: new(api.TopicSettings).Table(), observe: (*world).observeTopic,
		kinds: []kind{{"tags", ""}, {"keys", "filterType=2"}, {"fifo", "fifo=1"}},
		samples: map[string][]string{
			"maxMsgSize": {"maxMsgSize=1024"}, "msgRetentionSeconds": {"msgRetentionSeconds=600"},
			"rewindSeconds": {"rewindSeconds=600"}, "sitePolicy": {"sitePolicy=sync"}, "tags": {`tags={"a":"b"}`},
			"awsAttributes":      {`awsAttributes={"DisplayName":"news"}`},
			"dedupWindowSeconds": {"dedupWindowSeconds=1", "dedupWindowSeconds=0"},
		},
	},
	{
		// Mail has the rules of SMS. Its client needs a real socket, which would stop the virtual clock.
		name: "subscription", table: new(api.SubscriptionSettings).Table().Initial(),
		observe: (*world).observeSubscription,
		kinds: []kind{
			{"queue", toQueue}, {"queue/keys", toQueue + " topic.filterType=2 bindingKey.1=#"},
			{"queue/fifo", toQueue + " topic.fifo=1"}, {"queue/sns", toQueue + " notifyContentFormat=SNS"},
			{"http", toHTTP}, {"https", "protocol=http endpoint=$https ca=$ca"}, {"ordered", toHTTP + " ordered=1"},
			{"fifo", toHTTP + " fifo=1"}, {"http/sns", toHTTP + " notifyContentFormat=SNS confirmation=confirmed"},
			{"function", "protocol=function endpoint=$http"}, {"sms", "protocol=sms endpoint=$phone"},
		},
		samples: map[string][]string{
			"filterTag": {"filterTag.1=even"}, "bindingKey": {"bindingKey.1=even"},
			"filterHeader":      {"filterHeader.1=n=even"},
			"filterPolicy":      {`filterPolicy={"n":["even"]}`},
			"filterPolicyScope": {`filterPolicyScope=MessageBody filterPolicy={"n":["even"]}`},
			"queueDelay":        {"queueDelay=1", "queueDelay=0"}, "pushSecret": {"pushSecret=" + secret},
			"rateLimit": {"rateLimit=1"}, "concurrency": {"concurrency=2"},
			"maxInFlightPerGroup":        {"maxInFlightPerGroup=1"},
			"deadLetterQueueName":        {"deadLetterQueueName=$dead", "deadLetterQueueName=$queue"},
			"awaitedDeadLetterQueueName": {"awaitedDeadLetterQueueName=$late", "awaitedDeadLetterQueueName=$queue"},
			"ca":                         {"ca=$ca"}, "agent": {"agent=absent"},
			"pushHeaders":      {`pushHeaders={"X-Shop":"a"}`},
			"standardWebhooks": {"standardWebhooks=1 pushSecret=" + secret}, "region": {"region=" + region},
			"awsAttributes": {`awsAttributes={"CmqSigningCertHost":"sns.example.com"}`},
		},
	},
}

const (
	toQueue = "protocol=queue endpoint=$queue"
	toHTTP  = "protocol=http endpoint=$http"
	secret  = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
	region  = "ap-south-1"
)

// The results of a cell.
const (
	refused   = "refused"
	effect    = "effect"
	usual     = "usual"
	tolerated = "tolerated"
	elsewhere = "elsewhere"
)

// withoutDifference has the cells in which the workload need not see a difference, by the beginning of their rows. The
// values name the result and the columns, or all columns if they name none.
var withoutDifference = map[string]string{
	// The object does what the value says, also without it.
	"queue trace": usual, "topic trace": usual, "topic filterType=1": usual,
	"queue maxInFlightPerGroup":       usual + " serial",
	"subscription notifyStrategy=EXP": usual, "subscription pacing=adaptive": usual,
	"subscription notifyContentFormat=JSON":        usual + " http https ordered fifo",
	"subscription notifyContentFormat=SIMPLIFIED":  usual + " queue queue/keys queue/fifo function sms",
	"subscription notifyContentFormat=CLOUDEVENTS": usual + " function",
	"subscription notifyContentFormat=SNS":         usual + " sms",
	"subscription confirmation=confirmed":          usual + " queue/sns",
	"subscription confirmation=pending":            usual + " http/sns",
	"subscription queueDelay=0":                    usual + " http https ordered fifo http/sns function sms",
	"subscription queueDelay=1":                    usual + " queue/sns",

	// Tencent's clients send the value without being asked. The commands and the console refuse it.
	"queue firstQueryInterval=":              tolerated + " standard fifo dedup serial retrying",
	"queue maxQueryCount=":                   tolerated + " standard fifo dedup serial retrying",
	"subscription notifyStrategy=BACKOFF":    tolerated + " queue queue/keys queue/fifo queue/sns",
	"subscription notifyContentFormat=JSON ": tolerated + " queue queue/keys queue/fifo function sms",

	// The effect needs a million messages, a second site, another user or a producer that is connected over TCP.
	"queue maxMsgHeapNum": elsewhere, // internal/core/broker
	"queue sitePolicy":    elsewhere, // TestSynchronousSendCostsOneRoundTrip
	// TestSynchronousTopicAtTheStandbyRefusesPublishesInAnOutage
	"topic sitePolicy":         elsewhere,
	"queue tags":               elsewhere,                    // TestDenialByTheTagOfAQueue
	"topic tags":               elsewhere,                    // TestConditionsOnTheTagsOfARequest
	"queue shards":             elsewhere,                    // TestShardsTakeTurns
	"queue firstQueryInterval": elsewhere + " transactional", // TestUndecidedMessages
	"queue maxQueryCount":      elsewhere + " transactional",
	// TestWithFixedPacingOnlyAnOpenCircuitHoldsBackOtherMessages
	"subscription pacing=fixed": elsewhere + " ordered fifo",

	"subscription authenticateOnUnsubscribe": elsewhere + " http/sns", // TestSNSAuthenticateOnUnsubscribe

	// These only store what AWS clients read, or widen what a request may give; see TestExportAndApplyCopyEverything.
	"queue awsAttributes": elsewhere, "topic awsAttributes": elsewhere, "subscription awsAttributes": elsewhere,
	"queue awsRules": elsewhere, "topic awsRules": elsewhere,
}

// excuseFor returns the result of a cell that is in withoutDifference, or "".
func excuseFor(row, column string) string {
	for prefix, text := range withoutDifference {
		words := strings.Fields(text)
		if strings.HasPrefix(row+" ", prefix) && (len(words) == 1 || slices.Contains(words[1:], column)) {
			return words[0]
		}
	}
	return ""
}

// rows returns at least one sample for each setting, so that a new setting gets its row.
func (f *family) rows(t *testing.T) (rows []string) {
	for _, s := range f.table {
		switch {
		case f.samples[s.Name] != nil:
			rows = append(rows, f.samples[s.Name]...)
		case s.Choices != nil:
			for _, c := range s.Choices {
				rows = append(rows, s.Name+"="+c.Value)
			}
		case s.Type == api.SwitchSetting:
			rows = append(rows, s.Name+"=1")
		default:
			t.Errorf("the setting %s of a %s needs a sample", s.Name, f.name)
		}
	}
	return rows
}

// cell returns the result of a row in a column.
func (f *family) cell(w *world, row string, k kind) string {
	with := parse(k.settings + " " + row)
	name, value, _ := strings.Cut(strings.Fields(row)[0], "=")
	without := maps.Clone(with)
	delete(without, name)
	if own, has := parse(k.settings)[name]; has && own != value {
		without[name] = own
	}
	if name == "queueDelay" && k.settings != toQueue+" notifyContentFormat=SNS" && with["protocol"] == "queue" {
		without[name] = map[string]string{"0": "1", "1": "0"}[value] // whichever is the default
	}
	seen, err := f.observe(w, with)
	if err != nil {
		return refused
	}
	control, err := f.observe(w, without)
	if err != nil || control != seen {
		return effect
	}
	if excuse := excuseFor(f.name+" "+row, k.name); excuse != "" {
		return excuse
	}
	w.t.Errorf("a %s of the kind %s accepts %s, and behaves as without it:\n%s", f.name, k.name, row, seen)
	return "IGNORED"
}

// column returns the cells of a kind. It first checks that the workload sees no difference where there is none.
func (f *family) column(t *testing.T, k kind, rows []string) []string {
	w, cells := newWorld(t), make([]string, len(rows))
	var all sync.WaitGroup
	var controls [3]string
	for i := range controls {
		all.Go(func() {
			var err error
			controls[i], err = f.observe(w, parse(k.settings))
			assert.NoError(t, err)
		})
	}
	for i, row := range rows {
		all.Go(func() { cells[i] = f.cell(w, row, k) })
	}
	all.Wait()
	require.Equal(t, [3]string{controls[0], controls[0], controls[0]}, controls, "the workload is not deterministic")
	return cells
}

func TestEverySettingTakesEffectOrIsRefused(t *testing.T) {
	t.Parallel()
	var text strings.Builder
	for _, f := range families {
		rows, columns := f.rows(t), make([][]string, len(f.kinds))
		passed := t.Run(f.name, func(t *testing.T) {
			for i, k := range f.kinds {
				t.Run(k.name, func(t *testing.T) {
					nodetest.Run(t, func(t *testing.T) { columns[i] = f.column(t, k, rows) })
				})
			}
		})
		if passed && !slices.ContainsFunc(columns, func(cells []string) bool { return cells == nil }) {
			f.write(&text, rows, columns)
		}
	}
	if t.Failed() {
		return
	}
	const path = "testdata/table.txt"
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(text.String()), 0o644))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), text.String(), "if the change is intended, run with -update")
}

func (f *family) write(text *strings.Builder, rows []string, columns [][]string) {
	table := tabwriter.NewWriter(text, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, strings.ToUpper(f.name))
	for _, k := range f.kinds {
		fmt.Fprint(table, "\t", k.name)
	}
	for i, row := range rows {
		fmt.Fprintf(table, "\n%.40s", strings.Fields(row)[0])
		for _, cells := range columns {
			fmt.Fprint(table, "\t", cells[i])
		}
	}
	fmt.Fprint(table, "\n\n")
	_ = table.Flush() // a Builder does not fail
}
