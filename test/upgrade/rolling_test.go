//go:build integration

package upgrade

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math/big"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/cluster"
)

// upgradeEncrypted has encrypted nodes and backups, and uses many features in every phase.
func upgradeEncrypted(t *testing.T) {
	released, _ := binaries(t)
	keyFile := newSecret(t, released)
	config := settings + "\ncluster.secret_file: " + newSecret(t, released) + "\nstorage.key_file: " + keyFile
	u := startUpgrade(t, config)
	one, two, three := u.c.Nodes[0], u.c.Nodes[1], u.c.Nodes[2]
	aws := startAWSLoad(t, u.c.Nodes...)
	f, l := &features{t: t, c: u.c, config: config, keyFile: keyFile}, newAWSFeatures(t, u.c)
	f.use(one, "released")
	l.use(one, "released")
	f.restore(f.backup(one), u.this)

	u.restart(u.this, three)
	u.finalizeIsRefused(three, fmt.Sprintf(
		"node 1 runs cmq %s-dev, which supports feature levels up to %d: install %s or newer", lastLevel.Release(), lastLevel, newestRelease))
	l.use(three, "mixed")
	aws.requireProgress()
	u.restart(u.this, one, two)
	f.use(one, "upgraded")
	l.use(one, "upgraded")
	f.restore(f.backup(one), u.released)
	u.goBack(two)
	f.check(two)
	l.use(two, "rolled-back")
	aws.requireProgress()
	u.goForward(two)
	require.Equal(t, lastLevel, levelAt(t, one))

	finalize(t, u.c)
	f.use(one, "finalized")
	l.use(one, "finalized")
	aws.requireProgress()
	nightly := filepath.Join(t.TempDir(), "backup")
	eventually(t, func() error {
		_, err := command(u.released, "backup", "create", nightly, "--key-file", keyFile, "--admin", one.Admin)
		return err
	})
	f.restore(nightly, u.this)
	u.finish()
	aws.nothingIsLost()
	f.check(two)
	f.receiveFrom(u.c)
	l.check()
	l.receiveAll()
}

// awsFeatures is like features, for temporary credentials, pauses, delays in groups and sequence numbers.
type awsFeatures struct {
	t       *testing.T
	c       *cluster.Cluster
	roleARN string
	phases  []awsPhase
	highest map[string]*big.Int // sequence numbers, by the name of the queue or the ARN of the topic
}

type awsPhase struct {
	credentials client.Credentials
	paused      string // a queue
	delayedID   string // of a message in that queue
	fifo        string // a queue and a topic
}

func newAWSFeatures(t *testing.T, c *cluster.Cluster) *awsFeatures {
	n := c.Nodes[0]
	eventually(t, func() error {
		_, err := command(n.Binary, "user", "create", "role", "--admin", n.Admin)
		if err != nil { // an earlier attempt may have created it
			_, err = command(n.Binary, "user", "show", "role", "--admin", n.Admin)
		}
		return err
	})
	operate(t, n, "user", "grant", "role", "viewer", "--queue", "*")
	rule := ask[adminapi.TrustRule](t, n, "trust", "add", "role", "--from-account", "1")
	return &awsFeatures{t: t, c: c, roleARN: rule.RoleARN, highest: map[string]*big.Int{}}
}

func (l *awsFeatures) call(n *cluster.Node, service, action string, params ...string) (response awsclient.Response) {
	eventually(l.t, func() (err error) {
		response, err = callAWS(l.t.Context(), n, service, action, params...)
		return err
	})
	return response
}

// use creates the objects of a phase through one node, and then checks those of all phases.
func (l *awsFeatures) use(n *cluster.Node, name string) {
	issued := l.call(n, "sts", "AssumeRole", "RoleArn", l.roleARN, "RoleSessionName", name)
	p := awsPhase{paused: name + "-paused", fifo: name + ".fifo", credentials: client.Credentials{
		SecretID:  issued["Credentials.AccessKeyId"],
		SecretKey: issued["Credentials.SecretAccessKey"],
		Token:     issued["Credentials.SessionToken"],
	}}
	s := shortLock()
	s.Paused, s.MaxInFlightPerGroup = new(true), new(1)
	q := createQueue(l.t, l.c.Client(n.ID-1, false), p.paused, s)
	p.delayedID = send(l.t, q, p.paused, client.SendOptions{GroupID: "g", Delay: 24 * time.Hour})
	l.call(n, "sqs", "CreateQueue", awsclient.FIFOQueueAttributes().ForSQS("QueueName", p.fifo)...)
	topic := l.call(n, "sns", "CreateTopic", awsclient.FIFOTopicAttributes().ForSNS("Name", p.fifo)...)["TopicArn"]
	l.call(n, "sns", "Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", awsclient.ARN("sqs", p.fifo))
	l.phases = append(l.phases, p)
	l.check()
}

// check asks every node, whichever program it runs.
func (l *awsFeatures) check() {
	for _, p := range l.phases {
		for _, n := range l.c.Nodes {
			l.requireRoleSeesPause(n, p)
			l.requireHigherNumber(n, "sqs", "SendMessage", "QueueUrl", p.fifo, "MessageBody")
			l.requireHigherNumber(n, "sns", "Publish", "TopicArn", awsclient.ARN("sns", p.fifo), "Message")
		}
	}
}

func (l *awsFeatures) requireRoleSeesPause(n *cluster.Node, p awsPhase) {
	credentials := func(context.Context) (client.Credentials, error) { return p.credentials, nil }
	sdk, err := client.New("http://"+n.HTTP, "", "", client.WithCredentials(credentials))
	require.NoError(l.t, err)
	defer sdk.Close()
	eventually(l.t, func() error {
		a, err := sdk.Queue(p.paused).Attributes(l.t.Context())
		if err == nil && !a.Paused {
			return cluster.Final(fmt.Errorf("queue %s is not paused at node %d", p.paused, n.ID))
		}
		return err
	})
}

// requireHigherNumber sends or publishes a message, whose sequence number must be above the earlier ones of its target.
func (l *awsFeatures) requireHigherNumber(n *cluster.Node, service, action, targetParam, target, bodyParam string) {
	response := l.call(n, service, action, targetParam, target, bodyParam, rand.Text(), "MessageGroupId", "g")
	number, ok := new(big.Int).SetString(response["SequenceNumber"], 10)
	require.True(l.t, ok, "%v", response)
	if last := l.highest[target]; last != nil {
		require.Positive(l.t, number.Cmp(last), "%s: node %d issued %v after %v", target, n.ID, number, last)
	}
	l.highest[target] = number
}

// receiveAll resumes the queue of each phase, makes its delayed message due, and receives it.
func (l *awsFeatures) receiveAll() {
	for _, p := range l.phases {
		q := l.c.SDK(false).Queue(p.paused)
		eventually(l.t, func() error { return q.Resume(l.t.Context()) })
		eventually(l.t, func() error {
			err := q.Reschedule(l.t.Context(), p.delayedID, 0)
			if errors.Is(err, client.ErrNotDelayed) { // an earlier attempt has made it due
				return nil
			}
			return err
		})
		require.Equal(l.t, p.paused, receive(l.t, q, p.delayedID).Body)
	}
}
