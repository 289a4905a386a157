package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
)

// The goals of the subjects "replay" and "window".
const (
	maxReplayGrowth = 1.25        // of the nodes' memory, from the second tenth of a replay to its end
	maxDelayBeside  = time.Second // of another subscription's deliveries
	maxWindowWrites = 1.1         // bytes with a rewind window, for each byte without
)

// replay fills a rewind window on three nodes, and replays it to a new queue while another subscription gets a trickle.
func replay(o *options) error {
	if o.messages < 10*largestReceive || o.size < numberDigits {
		return fmt.Errorf("-messages must be at least %d, and -size at least %d", 10*largestReceive, numberDigits)
	}
	if err := checkDiskSpace(3 * 3 * int64(o.messages) * int64(o.size+60)); err != nil {
		return err
	}
	c, err := o.clusterWith(o.bin, 3, listenOnTCP, "--push-allow", "127.0.0.0/8")
	if err != nil {
		return err
	}
	defer c.close()
	tcp, err := c.tcpClient()
	if err != nil {
		return err
	}
	defer tcp.Close()
	ctx, from := context.Background(), time.Now()
	_, err = c.client.CreateTopic(ctx, "events", client.TopicSettings{Rewind: new(24 * time.Hour)})
	if err := errors.Join(err, mustQueue(c.client, "late", plainSettings())); err != nil {
		return err
	}
	p := &peak{options: o, c: c, queue: tcp.Queue("late"), seen: make([]atomic.Uint64, o.messages/64+1)}
	published := c.startTenths("messages are published", int64(o.messages))
	err = p.fill(published, func(ctx context.Context, bodies []string) ([]string, error) {
		return tcp.Topic("events").BatchPublish(ctx, bodies, client.PublishOptions{Tags: []string{"old"}})
	})
	published.report(&o.report)
	if err != nil {
		return fmt.Errorf("publishing: %w", err)
	}
	return p.replayFrom(from)
}

func (p *peak) replayFrom(from time.Time) error {
	ctx, topic := context.Background(), p.c.client.Topic("events")
	stopTrickle, err := startTrickle(topic)
	if err != nil {
		return err
	}
	received := p.c.startTenths("messages are replayed, received and deleted", int64(p.messages))
	late := client.Subscription{Protocol: client.ToQueue, Endpoint: "late", FilterTags: []string{"old"}, From: from}
	if _, err = topic.Subscribe(ctx, "late", late); err == nil {
		err = p.drain(received)
	}
	delays, trickleErr := stopTrickle()
	received.report(&p.report)
	if err := errors.Join(err, trickleErr); err != nil {
		return err
	}
	var memory []string
	growth := 0.0
	for _, m := range received.marks {
		memory = append(memory, mb(m.rss))
		growth = max(growth, float64(m.rss)/float64(received.marks[2].rss))
	}
	p.report.figure("memory of all nodes, by tenths: %s; peaks: %s", strings.Join(memory, ", "), p.c.describePeaks())
	again, allowed, slowest := p.duplicates.Load(), p.uncertain.Load(), delays[len(delays)-1]
	return errors.Join(
		p.report.bound(again <= allowed, "none is missing, and %d came twice (%d were in failed requests)", again, allowed),
		p.report.bound(growth <= maxReplayGrowth, "memory reaches %.2f of that after two tenths (%v)", growth, maxReplayGrowth),
		p.report.bound(slowest <= maxDelayBeside, "%d pushes beside it: median %v, p99 %v, slowest %v (%v)",
			len(delays), delays[len(delays)/2], delays[len(delays)*99/100], slowest, maxDelayBeside))
}

// startTrickle subscribes an endpoint, and publishes a message for it whenever the previous one has arrived. stop returns
// the times from publish to arrival, sorted.
func startTrickle(topic *client.Topic) (stop func() ([]time.Duration, error), err error) {
	arrived := make(chan struct{}, 1)
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		select {
		case arrived <- struct{}{}:
		default:
		}
	}))
	ctx, cancel := context.WithCancel(context.Background())
	live := client.Subscription{Protocol: client.ToHTTP, Endpoint: endpoint.URL, FilterTags: []string{"new"}}
	_, err = topic.Subscribe(ctx, "live", live)
	var delays []time.Duration
	var trickle sync.WaitGroup
	failure := err
	trickle.Go(func() {
		for failure == nil && (len(delays) == 0 || pause(ctx, 20*time.Millisecond)) {
			begin := time.Now()
			_, failure = topic.Publish(context.Background(), "new", client.PublishOptions{Tags: live.FilterTags})
			select {
			case <-arrived:
				delays = append(delays, time.Since(begin).Round(100*time.Microsecond))
			case <-time.After(maxMessageWait):
				failure = errors.Join(failure, errors.New("a push beside the replay has not arrived"))
			}
		}
	})
	stop = func() ([]time.Duration, error) {
		cancel()
		trickle.Wait()
		endpoint.Close()
		return slices.Sorted(slices.Values(delays)), failure
	}
	if err != nil {
		_, _ = stop()
	}
	return stop, err
}

// window compares what one node writes for a topic with a subscriber that keeps up, with and without a rewind window.
func window(o *options) error {
	var written [2]float64
	for i, rewind := range []time.Duration{0, 24 * time.Hour} {
		bytes, err := bytesForAPublish(o, rewind)
		if err != nil {
			return err
		}
		written[i] = bytes
	}
	ratio := written[1] / written[0]
	return o.report.bound(ratio <= maxWindowWrites, "a publish writes %.0f bytes without a window, and %.0f with one: %.2f (%v)",
		written[0], written[1], ratio, maxWindowWrites)
}

// bytesForAPublish includes the snapshot and the compaction that follow within o.settle.
func bytesForAPublish(o *options, rewind time.Duration) (float64, error) {
	c, err := o.newCluster(1, "--push-allow", "127.0.0.0/8")
	if err != nil {
		return 0, err
	}
	defer c.close()
	var pushed atomic.Int64
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			pushed.Add(1)
		}
	}))
	defer endpoint.Close()
	ctx := context.Background()
	total, err := publishToPaused(ctx, o, c.client, endpoint.URL, client.TopicSettings{Rewind: &rewind})
	if err != nil {
		return 0, err
	}
	if err := resumeAndAwait(ctx, c.client.Topic("news"), &pushed, total); err != nil {
		return 0, err
	}
	pause(ctx, o.settle)
	bytes, err := c.nodes[0].written()
	return float64(bytes) / float64(total), err
}

// written returns the bytes that the process has written to disks.
func (p *process) written() (int64, error) {
	counts, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(counts), "\nwrite_bytes: ")
	number, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseInt(number, 10, 64)
}
