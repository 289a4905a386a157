//go:build integration

package manual

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

var update = flag.Bool("update", false, "write the answers into the pages")

// endpoint is the push endpoint that the pages use.
const endpoint = "http://10.20.0.7"

// run holds the state while the examples of all pages run in sequence.
type run struct {
	*service
	meant       map[string]string // maps the pages' ids and times to those of this run
	deadLetters int               // how many messages the examples have dead-lettered
}

// TestExamples sends every request of the pages, and compares the response with the documented one.
func TestExamples(t *testing.T) {
	t.Parallel()
	r := &run{service: startService(t), meant: map[string]string{}}
	for _, page := range actionPages {
		text := read(t, page)
		if now := r.page(page, text); *update {
			require.NoError(t, os.WriteFile(filepath.Join(apiPages, page), []byte(now), 0o644))
		}
	}
	r.workedExample(read(t, "README.md"))
}

// page runs the examples of a page, and returns the page with the correct responses.
func (r *run) page(name, text string) string {
	var now strings.Builder
	written, all := 0, blocks(text)
	for i, b := range all {
		switch {
		case strings.Contains(b.text, ".SendPrepared("):
			r.prepare(b.text)
		case strings.HasPrefix(b.text, "Action="):
			require.Less(r.t, i+1, len(all), "%s: the last request has no answer", name)
			answer := all[i+1]
			require.Equal(r.t, "json", answer.language, "%s: no answer to\n%s", name, b.text)
			now.WriteString(text[written:answer.at])
			now.WriteString(r.example(name, &b, answer.text))
			written = answer.end
		}
	}
	return now.String() + text[written:]
}

// example sends a request, and returns the response as the page should show it.
func (r *run) example(page string, request *block, want string) string {
	params := request.params()
	for i := range params {
		p := &params[i]
		p.value = strings.ReplaceAll(p.value, endpoint, r.endpoint)
		if value, known := r.meant[p.value]; known {
			p.value = value
		}
	}
	said := r.call(params)
	if strings.HasSuffix(params[0].value, "DeadLetterMessage") {
		r.awaitDeadLetters(strings.Count(request.text, "receiptHandle"))
	}
	got := strings.ReplaceAll(said, r.endpoint, endpoint)
	got = strings.Replace(got, `,"agents":1`, "", 1) // a node reports this only after 15 seconds
	got = r.learn(want, requestID.ReplaceAllString(got, `"requestId":"5203864"`))
	if *update {
		return readable(r.t, got)
	}
	require.Equal(r.t, readable(r.t, got), want, "%s:\n%s\nIf the answer is right, write it down with: go test -tags integration ./test/manual -update", page, request.text)
	return want
}

// deadLetterQueue is the dead-letter queue that the pages use.
const deadLetterQueue = "odd-orders"

// awaitDeadLetters waits until n more messages have arrived in the dead-letter queue. The server moves them after its response, and
// the example that removes the dead-letter policy would return them to their source if they were still in transit.
func (r *run) awaitDeadLetters(n int) {
	r.deadLetters += n
	require.NoError(r.t, cluster.Eventually(waitLimit, func() error {
		var queue struct{ ActiveMsgNum int }
		answer := r.call([]param{{"Action", "GetQueueAttributes"}, {"queueName", deadLetterQueue}})
		require.NoError(r.t, json.Unmarshal([]byte(answer), &queue))
		if queue.ActiveMsgNum != r.deadLetters {
			return fmt.Errorf("%s does not have %d dead letters: %s", deadLetterQueue, r.deadLetters, answer)
		}
		return nil
	}))
}

// varying matches the JSON members whose values differ in every run.
var varying = regexp.MustCompile(`"(queueId|topicId|subscriptionId|msgId|msgUuid|receiptHandle|originalQueueId|version|addr|http|tcp|producerAddress|sent|jobId|values|(?:searched|done|leaving)MsgNum|\w*Time(?:Ms)?|timeMs|untilMs|tookMilliseconds)":\s*("(?:[^"\\]|\\.)*"|\d+|\[[^\]]*\])`)

var requestID = regexp.MustCompile(`"requestId":"\d+"`)

// learn replaces the ids and times in the response with those of the page, and records their real values. If the page has different
// members, the response stays unchanged.
func (r *run) learn(page, answer string) string {
	old, now := varying.FindAllStringSubmatch(page, -1), varying.FindAllStringSubmatch(answer, -1)
	at := 0
	return varying.ReplaceAllStringFunc(answer, func(member string) string {
		i := at
		at++
		if len(old) != len(now) || old[i][1] != now[i][1] {
			return member
		}
		name, was, is := now[i][1], old[i][2], now[i][2]
		if strings.HasSuffix(name, "Time") && (was == "0") != (is == "0") {
			return member // a time of 0 has a meaning, so keep the difference
		}
		was, is = strings.Trim(was, `"`), strings.Trim(is, `"`)
		if known := r.meant[was]; known != "" && known != is && strings.HasSuffix(name, "Id") {
			return member // the page uses this id for another object
		}
		if !strings.HasSuffix(name, "MsgNum") {
			r.meant[was] = is
		}
		return `"` + name + `":` + old[i][2]
	})
}

// widest is the maximum length of a line of a response.
const widest = 110

// readable formats a response: a short one on one line, as the server sends it, and a long one on several.
func readable(t *testing.T, answer string) string {
	var out bytes.Buffer
	require.NoError(t, json.Compact(&out, []byte(answer)), "%s", answer)
	if out.Len() <= widest {
		return out.String() + "\n"
	}
	out.Reset()
	require.NoError(t, json.Indent(&out, []byte(answer), "", "  "))
	return leaf.ReplaceAllStringFunc(strings.TrimSpace(out.String()), func(v string) string {
		parts := strings.Fields(v) // no string in a response has two spaces in a row or a line feed
		if line := parts[0] + strings.Join(parts[1:len(parts)-1], " ") + parts[len(parts)-1]; len(line) <= widest {
			return line
		}
		return v
	}) + "\n"
}

// leaf matches a JSON object or array that has only scalar values.
var leaf = regexp.MustCompile(`[{\[]\n[^{}\[\]]+\n\s*[}\]]`)

var sendPrepared = regexp.MustCompile(`c\.Queue\("(\w+)"\)\.SendPrepared\(ctx, "([^"]+)", time\.Minute\)`)

// prepare sends the prepared message of the page's Go example, which is not possible over HTTP.
func (r *run) prepare(code string) {
	call := sendPrepared.FindStringSubmatch(code)
	require.NotNil(r.t, call, "%s", code)
	c, err := client.New("tcp://"+r.tcp, secretID, secretKey)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { c.Close() })
	_, err = c.Queue(call[1]).SendPrepared(r.t.Context(), call[2], time.Minute)
	require.NoError(r.t, err)
}

// workedExample checks each intermediate text of the signing example, and sends the request exactly as printed.
func (r *run) workedExample(page string) {
	all := blocks(page)
	require.Greater(r.t, len(all), 3)
	params := all[0].params()
	text := stringToSign("POST", "127.0.0.1:7670", "/", params)
	require.Equal(r.t, text+"\n", all[1].text)
	signature := sign(secretKey, text)
	require.Equal(r.t, signature+"\n", all[2].text)
	head, body, _ := strings.Cut(all[3].text, "\n\n")
	body = strings.ReplaceAll(body, "\n", "") // the page has it in several lines
	require.Equal(r.t, form(append(params, param{"Signature", signature})), body)
	require.Contains(r.t, head+"\n", fmt.Sprintf("\nContent-Length: %d\n", len(body)))

	conn, err := net.Dial("tcp", r.http)
	require.NoError(r.t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, strings.ReplaceAll(head, "\n", "\r\n")+"\r\n\r\n"+body)
	require.NoError(r.t, err)
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(r.t, err)
	defer answer.Body.Close()
	said, err := io.ReadAll(answer.Body)
	require.NoError(r.t, err)
	require.Contains(r.t, string(said), `{"code":0,`)
}
