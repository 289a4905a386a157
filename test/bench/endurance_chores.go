package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
)

// This file has the operations that the subject "endurance" repeats beside its streams.

// choreCounts counts the operations that have succeeded.
type choreCounts struct {
	replays, backups, queues atomic.Int64
	givenUp, redriven        atomic.Int64 // messages
	backingUp                atomic.Bool  // the leaders keep deleted messages meanwhile
}

func (c *choreCounts) String() string {
	return fmt.Sprintf("%d replays, %d backups, and %d queues created and deleted",
		c.replays.Load(), c.backups.Load(), c.queues.Load())
}

// redrive ignores errors, because its next turn makes up for them. Without any success, messages would be missing.
func (r *longRun) redrive() error {
	for pause(r.consuming, 10*time.Second) {
		_, _ = r.sdk.Queue("dead").Redrive(r.consuming, client.JobOptions{})
	}
	return nil
}

// runCommand runs the cmq program.
func (r *longRun) runCommand(args ...string) error {
	if out, err := exec.CommandContext(r.ctx, r.c.bin, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("cmq %v: %w: %s", args, err, out)
	}
	return nil
}

// administer runs a command on node 1, which failNodes spares.
func (r *longRun) administer(args ...string) error {
	return r.runCommand(append(args, "--admin", "http://"+r.c.nodes[0].admin, "--secret-file", r.c.secretFile())...)
}

// backUp takes a backup in each tenth, while a backlog grows.
func (r *longRun) backUp() error {
	place := filepath.Join(r.c.dir, "backup")
	err := r.inEachTenth(backupShare, func(int) error {
		r.chores.backingUp.Store(true)
		defer r.chores.backingUp.Store(false)
		begin := time.Now()
		err := r.administer("backup", "create", place, "--keep", "1")
		if err == nil {
			r.chores.backups.Add(1)
			fmt.Printf("%.2f tenths: a backup took %v\n", r.position(), time.Since(begin).Round(100*time.Millisecond))
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.runCommand("backup", "verify", place)
}

// withQueue creates a queue for the time of f.
func (r *longRun) withQueue(name string, f func() error) error {
	err := r.persist(func() error { return mustQueue(r.sdk, name, plainSettings()) }, client.ErrQueueExists)
	if err == nil {
		err = f()
	}
	if err == nil {
		err = r.persist(func() error { return r.sdk.DeleteQueue(r.ctx, name) }, client.ErrQueueNotExist)
	}
	if err != nil {
		return fmt.Errorf("queue %s: %w", name, err)
	}
	r.chores.queues.Add(1)
	return nil
}

// prepareShortLivedQueues adds a queue with a new name each second, which is deleted after one message.
func (r *longRun) prepareShortLivedQueues() (workload, error) {
	s := r.addStream("short-lived")
	a := r.addDestination(s.name, s)
	send := func() error {
		for pause(r.ctx, time.Second) && r.running() {
			number, body := s.next()
			q := r.c.client.Queue(fmt.Sprint(s.name, "-", number))
			if err := r.withQueue(q.Name(), func() error { return r.passMessage(q, body, a) }); err != nil {
				return err
			}
		}
		return nil
	}
	return workload{senders: []task{send}}, nil
}

func (r *longRun) passMessage(q *client.Queue, body string, a *arrivals) error {
	err := r.persist(func() error {
		_, err := q.Send(r.ctx, body)
		return err
	})
	if err != nil {
		return err
	}
	return r.persist(func() error {
		m, err := q.Receive(r.ctx, time.Second)
		if err == nil {
			a.record(m.Body, m.DequeueCount)
		}
		return err
	})
}

// replayInEachTenth returns a task that replays a part of each tenth to a new queue, and checks that all of it arrives.
func (r *longRun) replayInEachTenth(s *stream) task {
	return func() error {
		return r.inEachTenth(replayFromShare, func(tenth int) error {
			from := time.Now()
			first := s.issued.Load()
			// The replay must begin well before its first message leaves the history.
			for r.position() < float64(tenth)+replayShare && time.Since(from) < r.period/4 {
				if !pause(r.ctx, 50*time.Millisecond) {
					return nil
				}
			}
			a := &arrivals{name: fmt.Sprint("replay-", tenth), of: s}
			return r.withQueue(a.name, func() error { return r.replay(a, from, first) })
		})
	}
}

// replay subscribes the queue of a from a time in the past, at which the stream had reached the number first.
func (r *longRun) replay(a *arrivals, from time.Time, first int64) error {
	topic := r.sdk.Topic(eventsTopic)
	subscription := client.Subscription{Protocol: client.ToQueue, Endpoint: a.name, From: from}
	err := r.persist(func() error {
		_, err := topic.Subscribe(r.ctx, a.name, subscription)
		return err
	}, client.ErrSubscribed)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(r.ctx)
	consumed := make(chan error)
	go func() {
		consumed <- r.sdk.Queue(a.name).Consume(ctx, a.handle, client.ConsumerOptions{Concurrency: 64})
	}()
	err = a.await(r.ctx, first, a.of.issued.Load(), maxStall)
	stop()
	if err := errors.Join(err, <-consumed, a.verdict()); err != nil {
		return err
	}
	r.chores.replays.Add(1)
	return r.persist(func() error { return topic.Unsubscribe(r.ctx, a.name) }, client.ErrNotSubscribed)
}
