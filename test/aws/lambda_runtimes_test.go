//go:build integration

package aws

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The code blocks in the guide's section on runtimes.
const (
	nodeCommand = iota
	pythonCommand
	javaCommand
	runtimeCommands
)

const lambdaReference = "docs/reference/lambda.md"

// runGuideCommand checks that a command of the manual passes a message to its handler.
func (r *consumerRig) runGuideCommand(block int) {
	r.run("cmq queue create orders; cmq send orders hello")
	script := codeBlocks(r.t, lambdaReference, "Node.js, Python and Java", runtimeCommands)[block]
	require.Equal(r.t, []string{"hello"}, r.consume("orders", script, 1))
}

// npm installs version 3 of the runtime client for Node.js 20, and version 4 from Node.js 22 on.
func TestLambdaHandlersInNode(t *testing.T) {
	for version, project := range map[string]string{"20": "lambda-node20", "26": "lambda-node"} {
		t.Run(version, func(t *testing.T) {
			prefix := installConda(t, "nodejs="+version, "libcurl")
			r := newConsumerRig(t, prefix)
			r.copy("lambda-node")
			require.NoError(t, os.Symlink(installNPM(t, prefix, project), filepath.Join(r.dir, "node_modules")))
			r.run("sh build-client.sh " + prefix)

			r.runGuideCommand(nodeCommand)
			start := func(handler string) string {
				return "_HANDLER=" + handler + " node_modules/.bin/aws-lambda-ric " + handler
			}
			testLambdaHandlers(r, start("index.handler"), start("index.fifo"), start("index.sns"))
		})
	}
}

func TestLambdaHandlersInPython(t *testing.T) {
	cacheDir(t)
	binary := build(t)
	prefix := installPip(t, "lambda-python")
	r := newConsumerRigFor(t, startCluster(t, binary), binary, prefix)
	r.copy("lambda-python")
	r.runGuideCommand(pythonCommand)
	const runtime = "python3 -m awslambdaric "
	testLambdaHandlers(r, runtime+"app.handler", runtime+"app.handler", runtime+"app.sns")

	r.run("cmq send orders own")
	script := codeBlocks(t, lambdaReference, "A handler's own calls", 1)[0]
	script = strings.ReplaceAll(script, "127.0.0.1:7670", r.c.Nodes[0].HTTP)
	script += "cmq receive orders --follow --lambda 127.0.0.1:0 --exec '" + runtime + "own_calls.handler'"
	require.Equal(t, []string{"own"}, r.consume("orders", script, 1))
}

func TestLambdaHandlersInJava(t *testing.T) {
	cacheDir(t)
	r := newConsumerRig(t, "/usr")
	libraries := installMaven(t)
	requireListed(t, libraries, "aws-lambda-java-runtime-interface-client")
	useJava(r.shell, libraries)
	r.run("javac -proc:none Handler.java")
	r.runGuideCommand(javaCommand)
	const runtime = "java com.amazonaws.services.lambda.runtime.api.client.AWSLambda Handler::"
	testLambdaHandlers(r, runtime+"handleRequest", runtime+"handleRequest", runtime+"sns")
}
