package advice

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/sentence"
)

func forPeople(c *Command, err error) string {
	problem, _ := c.Explain(err)
	return c.ForPeople(err, problem)
}

func TestNoPublishedTextReachesPeople(t *testing.T) {
	list, err := os.ReadFile("../../../test/surface/errors.txt")
	require.NoError(t, err)
	checked := 0
	for line := range strings.Lines(string(list)) {
		e := &client.Error{Action: "Act", RequestID: "77"}
		if _, err := fmt.Sscan(line, &e.Code, &e.Module); err != nil {
			continue
		}
		e.Message = strings.SplitN(strings.TrimSpace(line), " ", 3)[2]
		if sentence.In(e.Message) == e.Message {
			continue
		}
		checked++
		shown := forPeople(new(Command), e)
		assert.NotContains(t, shown, e.Message)
		assert.Contains(t, shown, fmt.Sprintf("(code %d/%d, request 77)", e.Code, e.Module))
	}
	assert.Greater(t, checked, 90)
}

func TestFlagsReplaceParameters(t *testing.T) {
	c := &Command{Flags: pflag.NewFlagSet("", pflag.ContinueOnError)}
	require.NoError(t, c.Flags.Parse([]string{"maxGroups"}))
	for message, want := range map[string]string{
		"rateLimit would have no effect":                    "--rate would have no effect",
		"queue maxGroups has maxInFlight 1":                 "queue maxGroups has --max-in-flight 1",
		"queue my-maxInFlight is full":                      "queue my-maxInFlight is full",
		"wait, or keep it (keepOriginal in the API)":        "wait, or keep it with --keep",
		"delete it forcibly (force in the API), which does": "delete it with --force, which does",
	} {
		refusal := &client.Error{Code: 4000, Module: 11480, Message: message}
		assert.Equal(t, want+" (code 4000/11480)", forPeople(c, refusal))
	}
	assert.Equal(t, "file maxInFlight is empty", forPeople(c, errors.New("file maxInFlight is empty")))
}
