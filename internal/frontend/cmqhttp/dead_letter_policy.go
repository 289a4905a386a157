package cmqhttp

import (
	"bytes"
	"encoding/json"
	"io"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// maxDeadLetterPolicy limits the JSON text of a dead-letter policy, which has about a hundred bytes.
const maxDeadLetterPolicy = 8 << 10

// A dead-letter policy travels as a string that holds a JSON object:
//
//	{"deadLetterQueue":"dlq","policy":0,"maxReceiveCount":3}
//	{"deadLetterQueue":"dlq","policy":1,"maxTimeToLive":600}

// parseDeadLetterPolicy parses a policy. It ignores unknown members, and the count or time that the policy does not use. Errors, in
// the order of the checks:
//
//	10710  not a JSON object of at most maxDeadLetterPolicy bytes
//	10720  duplicate member
//	10760  deadLetterQueue is missing, empty or not a string
//	10730  deadLetterQueue is not a valid queue name
//	10770  policy is missing, or neither 0 nor 1
//	10720  the policy's limit is missing, not an integer or out of range
func parseDeadLetterPolicy(text []byte, limits *api.Limits) (*api.DeadLetterSettings, error) {
	if len(text) > maxDeadLetterPolicy {
		return nil, api.ErrDeadLetterJSON.Because("it has %d bytes, and the limit is %d", len(text), maxDeadLetterPolicy)
	}
	members, err := objectMembers(text)
	if err != nil {
		return nil, err
	}
	d := new(api.DeadLetterSettings)
	if json.Unmarshal(members["deadLetterQueue"], &d.Queue) != nil || d.Queue == "" {
		return nil, api.ErrDeadLetterQueue
	}
	if !api.ValidQueueName(d.Queue) {
		return nil, api.ErrDeadLetterNotExist
	}
	policy, ok := parseDecimal(members["policy"])
	if !ok || policy != api.PolicyReceives && policy != api.PolicyAge {
		return nil, api.ErrDeadLetterPolicy
	}
	d.Policy = int(policy)
	number, in, to := "maxReceiveCount", limits.MaxReceiveCount, &d.MaxReceiveCount
	if d.Policy == api.PolicyAge {
		number, in, to = "maxTimeToLive", limits.MaxTimeToLive, &d.MaxTimeToLive
	}
	*to, ok = parseDecimal(members[number])
	if !ok || !in.Contains(*to) {
		return nil, api.ErrDeadLetterParams
	}
	return d, nil
}

// objectMembers splits a JSON object into its members. Names are case-sensitive, unlike struct fields in encoding/json.
func objectMembers(text []byte) (map[string]json.RawMessage, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	if opening, err := decoder.Token(); err != nil || opening != json.Delim('{') {
		return nil, api.ErrDeadLetterJSON
	}
	members := make(map[string]json.RawMessage)
	for decoder.More() {
		name, err := decoder.Token()
		if err != nil {
			return nil, api.ErrDeadLetterJSON
		}
		var value json.RawMessage
		if decoder.Decode(&value) != nil {
			return nil, api.ErrDeadLetterJSON
		}
		if _, twice := members[name.(string)]; twice {
			return nil, api.ErrDeadLetterParams
		}
		members[name.(string)] = value
	}
	if _, err := decoder.Token(); err != nil {
		return nil, api.ErrDeadLetterJSON
	}
	if _, err := decoder.Token(); err != io.EOF {
		return nil, api.ErrDeadLetterJSON
	}
	return members, nil
}

// formatDeadLetterPolicy returns a policy with all four members; the one that is not used is 0.
func formatDeadLetterPolicy(queue string, p api.DeadLetterPolicy) string {
	to := appendString([]byte(`{"deadLetterQueue":`), queue)
	to = strconv.AppendInt(append(to, `,"policy":`...), int64(p.Policy), 10)
	to = strconv.AppendInt(append(to, `,"maxReceiveCount":`...), int64(p.MaxReceiveCount), 10)
	to = strconv.AppendInt(append(to, `,"maxTimeToLive":`...), int64(p.MaxTimeToLive/time.Second), 10)
	return string(append(to, '}'))
}
