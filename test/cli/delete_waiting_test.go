//go:build integration

package cli_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestDeletionOfWaitingMessagesFailsIfDeadLettersCannotLeave(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		state string // in which a peek lists the dead letter
		peeks int    // that find it
		want  int
	}{
		"pushes":              {"dead", 1000, exit.Failure},
		"delivers to a queue": {"ready", 1000, exit.Failure},
		"ordinary transfer":   {"dead", 2, exit.OK},
	} {
		f, endpoint := newFakeService(t)
		f.intercept = func(form url.Values) object {
			switch {
			case form.Get("Action") == "SetSubscriptionMessageState":
				return object{"code": 0, "msgCount": 0, "publishedBeforeMs": 1800000000000}
			case form.Get("Action") == "PeekSubscriptionMessage" && form.Get("state") == row.state && row.peeks > 0:
				row.peeks--
				return object{"code": 0, "msgInfoList": []object{{"msgId": "7", "msgBody": "x", "state": row.state}}}
			}
			return object{"code": 0}
		}
		code, out, errs := call(t, endpoint, "", strings.Fields("subscription delete-messages t f --waiting --yes")...)
		require.Equal(t, row.want, code, "%s: %s", name, errs)
		require.Regexp(t, `messages deleted +0\n`, out, name)
		require.Equal(t, code == exit.Failure, strings.Contains(errs, "consumer of the dead-letter queue"), name)
	}
}
