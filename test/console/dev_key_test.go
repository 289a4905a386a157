//go:build integration

package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/node"
)

func TestOnlyTheKeyOfCmqDevOpensAllSections(t *testing.T) {
	t.Parallel()
	dev, production := open(t, enableMonitoring, func(o *node.Options) { o.TestServer.KeyOpensConsole = true }), open(t)
	dev.pageWithStatus(401, "cluster")
	dev.postAccepted("sign-in", "id", key.ID, "secret", key.Secret, "operator", "1")
	production.signIn(key)
	otherRootKey := dev.signedInAs(dev.newKey(""))
	for _, path := range []string{"access", "audit", "usage", "cluster", "sites", "alarms/rules"} {
		dev.page(path)
		otherRootKey.pageWithStatus(401, path)
		production.pageWithStatus(401, path)
	}
	require.Contains(t, production.pageWithStatus(401, "access"), "cmq user create admin", "a root user accepts no grants")
	dev.post("sign-out")
	dev.pageWithStatus(401, "cluster")
}
