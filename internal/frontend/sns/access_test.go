package sns

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestQuota(t *testing.T) {
	r := newRig(t)
	r.quotas.Set(map[string]*api.AccountQuotas{"1": {Bytes: 100}})
	r.ok("Publish", message(string(make([]byte, 1000)))...)
	r.fails("400 Throttling", "Publish", message("m")...)
}

func TestRefusedActions(t *testing.T) {
	r := newRig(t)
	require.Contains(t, r.fails("400 InvalidAction", "CreatePlatformApplication"), "does not support mobile push")
	r.fails("400 InvalidAction", "SendMessage")
}
