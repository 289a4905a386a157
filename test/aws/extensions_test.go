//go:build integration

package aws

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// extensionsShown is the output of each SDK's program for the queue setting sqs-extensions.
const extensionsShown = `a delay of 90 days arrives
a repeated id is stored once
an urgent message overtakes a backlog`

// newExtensionsShell returns a shell whose SDKs and commands use a new in-memory server with the queue "extended".
func newExtensionsShell(t *testing.T, binary, prefix string) *shell {
	s := newInMemoryShell(t, binary, prefix)
	s.write("queues.yaml", "queues:\n  extended: {sqs-extensions: true, dedup-window: 1h}\n")
	server := startInMemory(s)
	s.env = append(s.env, "CMQ_ADMIN="+server.Admin, "CMQ_ENDPOINT="+server.Endpoint,
		"CMQ_SECRET_ID="+server.SecretID, "CMQ_SECRET_KEY="+server.SecretKey,
		"AWS_ENDPOINT_URL="+server.Endpoint, "AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID="+server.SecretID, "AWS_SECRET_ACCESS_KEY="+server.SecretKey)
	return s
}

func requireExtensions(s *shell, script string) {
	output := s.run(script)
	s.t.Logf("%s\n%s", script, output)
	require.Equal(s.t, extensionsShown, output)
}

func TestExtensionsWithPythonAndJavaScript(t *testing.T) {
	cacheDir(t)
	binary := build(t)
	t.Run("boto3", func(t *testing.T) {
		s := newExtensionsShell(t, binary, installPython(t))
		s.copy("boto3")
		requireExtensions(s, "python3 extensions.py")

		blocks := codeBlocks(t, "docs/guides/clients.md", "SQS extensions", 2)
		s.write("example.py", blocks[1])
		s.run(blocks[0] + "python3 example.py; python3 example.py")
		require.Equal(t, "stop the shipment\nstop the shipment\ninvoice 17",
			s.run("cmq receive orders --limit 16 --body"))
	})
	t.Run("javascript", func(t *testing.T) {
		prefix := installNode(t)
		s := newExtensionsShell(t, binary, prefix)
		copyJavaScript(t, s, prefix)
		requireExtensions(s, "node extensions.mjs")
	})
}

func TestExtensionsWithJava(t *testing.T) {
	cacheDir(t)
	s := newExtensionsShell(t, build(t), "/usr")
	useJava(s, installMaven(t))
	requireExtensions(s, "javac -proc:none Extensions.java; java Extensions")
}
