package sqs

import (
	"encoding/base64"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// newRigWithDeadLetterQueue returns a rig in which "q" is the dead-letter queue of "work".
func newRigWithDeadLetterQueue(t *testing.T) *rig {
	r := newRig(t)
	r.ok("CreateQueue", `{"QueueName":"work","Attributes":{"RedrivePolicy":%q}}`, redriveTo("q", 1))
	return r
}

func TestInvalidMoveTaskIsNotStarted(t *testing.T) {
	for name, c := range map[string]struct{ source, destination, want string }{
		"source is no dead-letter queue":                    {"work", "", "400 InvalidParameterValue"},
		"source is no dead-letter queue with a destination": {"work", arnOf + "q", "400 InvalidParameterValue"},
		"source in another case":                            {"Q", arnOf + "work", "404 ResourceNotFoundException"},
		"destination in another case":                       {"q", arnOf + "Work", "404 ResourceNotFoundException"},
		"destination of another account":                    {"q", "arn:aws:sqs:eu-west-1:000000000002:work", "404 ResourceNotFoundException"},
		"destination is no ARN":                             {"q", "work", "400 InvalidParameterValue"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigWithDeadLetterQueue(t)
			r.fails(c.want, "StartMessageMoveTask", `{"SourceArn":%q,"DestinationArn":%q}`, arnOf+c.source, c.destination)
			for _, queue := range []string{"q", "work"} {
				require.Equal(t, `{"Results":[]}`, r.ok("ListMessageMoveTasks", `{"SourceArn":%q}`, arnOf+queue))
			}
		})
	}
}

func TestRangesOfMoveTaskParameters(t *testing.T) {
	r := newRigWithDeadLetterQueue(t)
	const start, list = `{"SourceArn":"` + arnOf + `q","MaxNumberOfMessagesPerSecond":%d}`, `{"SourceArn":"` + arnOf + `q","MaxResults":%d}`
	for _, rate := range []int{-1, 0, 501} {
		r.fails("400 InvalidParameterValue", "StartMessageMoveTask", start, rate)
	}
	for _, results := range []int{0, 11} {
		r.fails("400 InvalidParameterValue", "ListMessageMoveTasks", list, results)
	}
	r.ok("StartMessageMoveTask", start, 500)
	require.Contains(t, r.ok("ListMessageMoveTasks", list, 10), `"MaxNumberOfMessagesPerSecond":500`)
}

func TestRefusedRequestsDoNotAffectARunningMoveTask(t *testing.T) {
	r := newRigWithDeadLetterQueue(t)
	const cancel = `{"TaskHandle":%q}`
	for _, queue := range []string{"q", "none"} {
		r.fails("404 ResourceNotFoundException", "CancelMessageMoveTask", cancel, formatTaskHandle(1, arnOf+queue))
		fromAWS := `{"taskId":"7c9e6679-7425-40de-944b-e07fc1f90ae7","sourceArn":"` + arnOf + queue + `"}`
		r.fails("404 ResourceNotFoundException", "CancelMessageMoveTask", cancel, base64.StdEncoding.EncodeToString([]byte(fromAWS)))
	}
	for range 40 { // at one message a second, the task runs longer than the test
		_, err := frontend.Ask(t.Context(), r.fake, "1", "q", &api.Send{Bodies: [][]byte{{'a'}, {'b'}, {'c'}, {'d'}, {'e'}}})
		require.NoError(t, err)
	}
	started := r.ok("StartMessageMoveTask", `{"SourceArn":%q,"DestinationArn":%q,"MaxNumberOfMessagesPerSecond":1}`, arnOf+"q", arnOf+"work")
	handle := parse[struct{ TaskHandle string }](t, started).TaskHandle

	r.fails("400 InvalidParameterValue", "StartMessageMoveTask", `{"SourceArn":%q}`, arnOf+"q")
	r.fails("404 ResourceNotFoundException", "CancelMessageMoveTask", cancel, formatTaskHandle(1, arnOf+"q"))
	newest := parse[struct{ Results []task }](t, r.ok("ListMessageMoveTasks", `{"SourceArn":%q}`, arnOf+"q")).Results[0]
	require.Equal(t, []string{"RUNNING", handle}, []string{newest.Status, newest.TaskHandle})

	r.ok("CancelMessageMoveTask", cancel, handle)
}
