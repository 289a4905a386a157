//go:build integration

package aws

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
)

const (
	migrationGuide = "docs/guides/from-sqs.md"
	motoAccount    = "123456789012"
	motoRegion     = "eu-west-1"
)

// migration is moto in place of AWS, a cluster, and the shell of the user who follows the guide.
type migration struct {
	*shell
	cluster       *cluster.Cluster
	moto, metrics string // URL of moto, and address of the relay's metrics
}

// motoServer runs moto so that its threads change only when they wait. It does not lock its queues, and could otherwise lose messages.
const motoServer = `exec python -c 'import sys; sys.setswitchinterval(60); from moto.server import main; main()' -H %s -p %s`

func newMigration(t *testing.T, binary, prefix string) *migration {
	reserve := func() string {
		addr, err := loopback.Reserve()
		require.NoError(t, err)
		return addr
	}
	addr := reserve()
	host, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	require.NoError(t, newShellWithoutEndpoint(t, installPip(t, "moto")).start(fmt.Sprintf(motoServer, host, port)).awaitOutput("Running on"))

	m := &migration{shell: newShellWithoutEndpoint(t, prefix), moto: "http://" + addr, metrics: reserve()}
	m.cluster = cluster.Start(t, cluster.Options{
		Binary: binary, Config: "storage: {segment_bytes: 4MiB}\nsqs: {account_numbers: [1=" + motoAccount + "]}",
	})
	m.env = append(m.env, "PATH="+filepath.Dir(binary)+":"+filepath.Join(prefix, "bin")+":/usr/bin:/bin",
		"CMQ_ENDPOINT=http://"+m.cluster.Nodes[0].HTTP, "CMQ_SECRET_ID="+cluster.SecretID, "CMQ_SECRET_KEY="+cluster.SecretKey,
		"AWS_ENDPOINT_URL_STS="+m.moto, "AWS_REGION="+motoRegion)
	require.NoError(t, os.Mkdir(filepath.Join(m.dir, ".aws"), 0o700))
	m.write(".aws/credentials", "[default]\naws_access_key_id = user\naws_secret_access_key = secret\n")
	m.write(".aws/config", "[profile production]\nrole_arn = arn:aws:iam::"+motoAccount+":role/import\nsource_profile = default\n")
	return m
}

// commands returns the code blocks of a section of the guide, with the addresses of the test.
func (m *migration) commands(heading string, count int) []string {
	blocks := codeBlocks(m.t, migrationGuide, heading, count)
	for i := range blocks {
		blocks[i] = strings.NewReplacer("https://sqs.eu-west-1.amazonaws.com", m.moto, "127.0.0.1:9464", m.metrics).Replace(blocks[i])
		require.NotContains(m.t, blocks[i], "amazonaws.com")
	}
	return blocks
}

// clientsAfter returns the clients of a program that starts after these commands. Without the guide's variables, they use moto.
func (m *migration) clientsAfter(commands string) *side {
	settings := strings.Fields(m.run(commands +
		fmt.Sprintf("echo ${AWS_ENDPOINT_URL_SQS:-%s} ${AWS_ENDPOINT_URL_SNS:-%[1]s} ${AWS_ACCESS_KEY_ID:-user} ${AWS_SECRET_ACCESS_KEY:-secret}", m.moto)))
	return newSide(settings[0], settings[1], settings[2], settings[3])
}

// TestCutOver follows the guide while producers send to every queue and topic, and then rolls back.
func TestCutOver(t *testing.T) {
	cacheDir(t)
	m := newMigration(t, build(t), "/usr")
	const phase = 15 * time.Second // of undisturbed traffic between two steps
	began := time.Now()
	step := func(text string) { t.Logf("%4.0f s: %s", time.Since(began).Seconds(), text) }
	variables := m.commands("3. Move the consumers", 1)[0]
	atAWS, atCMQ := m.clientsAfter(""), m.clientsAfter(variables)
	w := newWorkload(t, atAWS)
	stopStandardProducers, stopFIFOProducers := w.produce(atAWS, false), w.produce(atAWS, true)
	stopStandardConsumers, stopFIFOConsumers := w.consume(atAWS, false), w.consume(atAWS, true)
	cluster.Elapse(phase)

	began = time.Now()
	require.Equal(t, queueCount+topicCount*(1+queuesPerTopic), strings.Count(m.run(m.commands("1. Create the definitions", 1)[0]), "created"))
	step("the definitions are created")

	stopFIFOConsumers()
	relay := m.start("echo $$ > relay.pid; exec " + m.commands("2. Relay the messages", 1)[0])
	require.NoError(t, relay.awaitOutput("relaying messages"))
	stopNewStandardConsumers, stopNewFIFOConsumers := w.consume(atCMQ, false), w.consume(atCMQ, true)
	stopStandardConsumers()
	step("the relay runs, and the consumers are moved")
	cluster.Elapse(phase)
	metrics, err := cluster.Get("http://" + m.metrics + "/metrics")
	require.NoError(t, err)
	require.Regexp(t, `cmq_import_moved_total\{queue="q\d+.fifo"\} [1-9]`, metrics)
	require.NotRegexp(t, `cmq_import_(stalled|failed_total)\{.*\} [1-9]`, metrics)

	stopStandardProducers()
	stopStandardProducers = w.produce(atCMQ, false)
	stopFIFOProducers()
	paused := time.Now()
	m.run("kill -INT $(cat relay.pid)")
	<-relay.exited
	var ended *exec.ExitError
	require.ErrorAs(t, relay.err, &ended)
	require.Equal(t, 130, ended.ExitCode())
	step("the standard producers are moved, and the relay has stopped")
	m.run(m.commands("4. Move the producers", 1)[0])
	stopFIFOProducers = w.produce(atCMQ, true)
	step(fmt.Sprintf("the cut-over is complete; the FIFO producers have paused for %.0f s", time.Since(paused).Seconds()))
	cluster.Elapse(phase)

	rollback := m.commands("5. Roll back", 2)
	atAWS = m.clientsAfter(variables + rollback[0])
	stopStandardProducers()
	stopFIFOProducers()
	w.requireAllReceived() // with no consumer at moto, so nothing was left there
	step("after the cut-over: " + w.summary())
	stopStandardProducers, stopFIFOProducers = w.produce(atAWS, false), w.produce(atAWS, true)
	require.Contains(t, m.run(rollback[1]), w.queues[0])
	for _, name := range w.queues {
		requireEmpty(t, m.cluster, name)
	}
	var stopping sync.WaitGroup
	stopping.Go(stopNewStandardConsumers)
	stopping.Go(stopNewFIFOConsumers)
	stopping.Wait()
	w.consume(atAWS, false) // until the test ends
	w.consume(atAWS, true)
	cluster.Elapse(phase)
	stopStandardProducers()
	stopFIFOProducers()
	w.requireAllReceived()
	step("after the rollback: " + w.summary())
}

func TestTerraformStateCarriesOver(t *testing.T) {
	prefix := installOpenTofu(t)
	m := newMigration(t, build(t), prefix)
	useProviderMirror(t, m.shell, prefix)
	m.env = append(m.env, "TF_CLI_ARGS=-no-color", "TF_INPUT=0", "TF_CLI_ARGS_apply=-auto-approve", "AWS_ENDPOINT_URL="+m.moto)
	m.copy("opentofu-migration")
	require.Contains(t, m.run("tofu init; tofu apply"), "4 added")
	m.run(m.commands("1. Create the definitions", 1)[0])

	variables, blocks := m.commands("3. Move the consumers", 1)[0], m.commands("Carry over a Terraform state", 1)
	const requireEmptyPlan = "tofu plan -detailed-exitcode\n" // exits with 2 if the plan has changes
	require.Contains(t, m.run(variables+blocks[0]+requireEmptyPlan), "1 added, 0 changed, 0 destroyed")
	require.Equal(t, 1, strings.Count(m.run("cmq subscription list events"), "sns-"))
	require.Contains(t, m.run("tofu state show aws_sqs_queue.orders"), `= "`+m.moto)
}
