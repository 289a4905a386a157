package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
)

// backup copies a three-node cluster while producers send and publish, and while messages move between replica sets: the messages of
// each work queue become dead letters at once, and a topic delivers to three queues. It takes two backups and restores the second
// into one node and into five. Every message that was acknowledged before that backup began must be restored exactly once.
func backup(o *options) error {
	if err := checkDiskSpace(8 * int64(o.messages) * int64(o.size+64)); err != nil {
		return err
	}
	c, err := o.newCluster(3)
	if err != nil {
		return err
	}
	defer c.close()
	place, err := os.MkdirTemp(os.Getenv("CMQ_BENCH_DIR"), "cmq-bench-backup-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(place)
	w, err := newBackupWorkload(c.client)
	if err != nil {
		return err
	}
	if err := w.fill(o.messages, o.size); err != nil {
		return err
	}
	stop := w.start()
	defer stop()
	pause(context.Background(), time.Duration(o.seconds)*time.Second/2)
	var before [2]int
	for _, which := range []string{"first", "second"} {
		before = w.confirmed()
		text, err := c.createBackup(place)
		if err != nil {
			return err
		}
		during := w.confirmed()
		o.report.figure("%s backup: %s; %d messages were confirmed before, and %d meanwhile", which, text, before[0]+before[1], during[0]+during[1]-before[0]-before[1])
		pause(context.Background(), time.Duration(o.seconds)*time.Second/2)
	}
	stop()
	c.kill()
	var errs []error
	for _, n := range []int{1, 5} {
		errs = append(errs, o.checkRestore(w, place, n, before))
	}
	return errors.Join(errs...)
}

// kill kills all nodes and keeps their data.
func (c *cluster) kill() {
	for _, p := range c.nodes {
		p.kill()
	}
}

// createBackup runs cmq backup create, and returns its summary as one line.
func (c *cluster) createBackup(place string) (string, error) {
	begin := time.Now()
	var stderr strings.Builder
	cmd := exec.Command(c.bin, "backup", "create", place, "--admin", "http://"+c.nodes[len(c.nodes)/2].admin,
		"--secret-file", c.secretFile())
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("cmq backup create: %w: %s", err, stderr.String())
	}
	text := strings.Join(strings.Fields(string(out)), " ")
	return fmt.Sprintf("%s, in %v", text[strings.Index(text, "size"):], time.Since(begin).Round(100*time.Millisecond)), nil
}

// checkRestore restores the backup into a cluster of n nodes, and checks the content of its queues.
func (o *options) checkRestore(w *backupWorkload, place string, n int, before [2]int) error {
	c, err := o.clusterWith(o.bin, n, func(c *cluster) error {
		out, err := exec.Command(c.bin, "backup", "restore", place, c.nodes[0].dir()).CombinedOutput()
		if err != nil {
			return fmt.Errorf("cmq backup restore: %w: %s", err, out)
		}
		return nil
	})
	if err != nil {
		return err
	}
	defer c.close()
	if n > 2 {
		if err := c.awaitNoMoves(); err != nil {
			return err
		}
	}
	lost, doubled, total := w.verify(c.client, before)
	return o.report.bound(lost+doubled == 0, "restored into %d nodes: %d messages, of those confirmed before the backup %d are missing, and %d are there twice (0)", n, total, lost, doubled)
}

// backupWorkload produces messages that move between replica sets.
type backupWorkload struct {
	cl         *client.Client
	topic      *client.Topic
	work, dead []string // each sent message is in exactly one of these queues
	news       []string // each published message is in all of these queues

	mu   sync.Mutex
	sent [2][]string // acknowledged bodies in order: [0] sent, [1] published
}

func newBackupWorkload(cl *client.Client) (*backupWorkload, error) {
	w := &backupWorkload{cl: cl, work: names("work", 3), dead: names("dead", 3)}
	second := 5 * time.Second
	for _, q := range w.dead {
		if err := mustQueue(cl, q, plainSettings()); err != nil {
			return nil, err
		}
	}
	for i, q := range w.work { // its dead-letter queue is on another set
		dead := &client.DeadLetterPolicy{Queue: w.dead[(i+1)%len(w.dead)], MaxReceiveCount: 100}
		if err := mustQueue(cl, q, client.Settings{MaxMsgHeapNum: maxHeapSize(), VisibilityTimeout: &second, DeadLetter: dead}); err != nil {
			return nil, err
		}
	}
	news, err := newFanOut(cl, "news", 3)
	if err != nil {
		return nil, err
	}
	w.topic, w.news = cl.Topic("news"), news
	return w, nil
}

// fill stores a backlog that no consumer receives.
func (w *backupWorkload) fill(n, size int) error {
	filler := strings.Repeat("x", size)
	return inParallel(connections, func(i int) error {
		for k := i * batch; k < n; k += connections * batch {
			var bodies []string
			for j := range min(batch, n-k) {
				bodies = append(bodies, fmt.Sprintf("stored %d %s", k+j, filler))
			}
			if _, err := w.cl.Queue(w.dead[i%len(w.dead)]).BatchSend(context.Background(), bodies, 0); err != nil {
				return err
			}
			w.recordAcked(0, bodies...)
		}
		return nil
	})
}

func (w *backupWorkload) recordAcked(kind int, bodies ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent[kind] = append(w.sent[kind], bodies...)
}

// confirmed returns the numbers of acknowledged sends and of acknowledged publishes.
func (w *backupWorkload) confirmed() [2]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return [2]int{len(w.sent[0]), len(w.sent[1])}
}

// start sends, publishes, and moves the messages of the work queues to their dead-letter queues, until stop is called.
func (w *backupWorkload) start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for i := range 12 {
		q := w.cl.Queue(w.work[i%len(w.work)])
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if body := fmt.Sprintf("sent %d/%d", i, n); i%4 > 0 {
					if _, err := q.Send(ctx, body); err == nil {
						w.recordAcked(0, body)
					}
				} else if _, err := w.topic.Publish(ctx, body, client.PublishOptions{}); err == nil {
					w.recordAcked(1, body)
				}
			}
		})
	}
	for _, q := range w.work {
		wg.Go(func() {
			_ = w.cl.Queue(q).Consume(ctx, func(context.Context, *client.Message) error {
				return client.GiveUp(errors.New("it must go to another set"))
			}, client.ConsumerOptions{})
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// verify drains the queues. It counts the messages that were acknowledged before the backup and are missing, and the duplicates
// among all messages.
func (w *backupWorkload) verify(cl *client.Client, before [2]int) (lost, doubled, total int) {
	lists := [][]string{append(w.work, w.dead...)}
	for _, q := range w.news {
		lists = append(lists, []string{q})
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for i, queues := range lists {
		kind := min(i, 1)
		must := w.sent[kind][:before[kind]]
		wg.Go(func() {
			there := drainQueues(cl, queues, must)
			mu.Lock()
			defer mu.Unlock()
			for _, body := range must {
				if there[body] == 0 {
					lost++
				}
			}
			for _, n := range there {
				total += n
				doubled += n - 1
			}
		})
	}
	wg.Wait()
	return lost, doubled, total
}

// drainQueues receives and deletes messages, and returns how often each body arrived. It stops when nothing has arrived for 7
// seconds, or for a minute if a body in must is still missing.
func drainQueues(cl *client.Client, queues, must []string) map[string]int {
	there, last := map[string]int{}, time.Now()
	var mu sync.Mutex
	missing := func(body string) bool { return there[body] == 0 }
	more := func() bool {
		mu.Lock()
		defer mu.Unlock()
		quiet := time.Since(last)
		return quiet < 7*time.Second || quiet < time.Minute && slices.ContainsFunc(must, missing) // locks expire after 5 s
	}
	_ = inParallel(len(queues), func(i int) error {
		for q := cl.Queue(queues[i]); more(); {
			messages, err := q.BatchReceive(context.Background(), batch, time.Second)
			if err != nil || len(messages) == 0 {
				continue
			}
			var handles []string
			mu.Lock()
			for _, m := range messages {
				there[m.Body]++
				handles = append(handles, m.Handle)
			}
			last = time.Now()
			mu.Unlock()
			_ = q.BatchDelete(context.Background(), handles) // a redelivered message counts as a duplicate
		}
		return nil
	})
	return there
}

// newFanOut creates a topic and n subscribed queues, which are spread over all sets.
func newFanOut(cl *client.Client, name string, n int) (queues []string, err error) {
	ctx := context.Background()
	queues = names(name, n)
	for _, q := range queues { // first, or the load of the subscriptions would keep all queues off the topic's set
		if err := mustQueue(cl, q, plainSettings()); err != nil {
			return nil, err
		}
	}
	if _, err := cl.CreateTopic(ctx, name, client.TopicSettings{}); err != nil {
		return nil, err
	}
	for _, q := range queues {
		if _, err := cl.Topic(name).Subscribe(ctx, q, client.Subscription{Protocol: client.ToQueue, Endpoint: q}); err != nil {
			return nil, err
		}
	}
	return queues, nil
}
