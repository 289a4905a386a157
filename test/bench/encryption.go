package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/test/bench/harness"
)

// encryptionCost compares clusters with and without a storage key in alternating pairs: their rates, and the time that a node needs to
// be ready after kill -9 and after a clean stop.
func encryptionCost(o *options) error {
	const times = 5
	if err := checkDiskSpace(3 * 2 * int64(o.messages/times) * int64(o.size+64) * 11 / 10); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "cmq-bench-key-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	key := filepath.Join(dir, "key")
	if err := os.WriteFile(key, []byte(secret.New()), 0o600); err != nil {
		return err
	}
	plain := &program{name: "plain", bin: o.bin, restart: true}
	encrypted := &program{name: "encrypted", bin: o.bin, restart: true, flags: []string{"--storage-key-file", key}}
	for i := range times {
		for j := range 2 {
			p := []*program{plain, encrypted}[(i+j)%2]
			if err := p.runOnce(o, o.messages/times); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
			o.report.figure("pair %d, %-9s %6.0f/s sent, %6.0f/s received and deleted, %.1f µs of processor a message, ready %.2f s after a kill and %.2f s after a stop",
				i+1, p.name, p.sent[i], p.consumed[i], p.cpu[i], p.afterKill[i], p.afterStop[i])
		}
	}
	rate := func(what string, without, with []float64) error {
		return o.report.bound(harness.Median(pairRatios(without, with)) >= 0.9, "%s: %s; at least 0.9", what, describeRatios(without, with, true))
	}
	restart := func(what string, without, with []float64) error {
		a, b := harness.Median(without), harness.Median(with)
		return o.report.bound(b-a <= 1, "ready after %s: %.2f s plain, %.2f s encrypted; at most 1 s more", what, a, b)
	}
	return errors.Join(rate("sends", plain.sent, encrypted.sent), rate("receives and deletes", plain.consumed, encrypted.consumed),
		restart("a kill", plain.afterKill, encrypted.afterKill), restart("a stop", plain.afterStop, encrypted.afterStop))
}

// measureRestarts kills a node, which then replays the log of the run, and afterwards stops it cleanly.
func (p *program) measureRestarts(n *process) error {
	timeStart := func(seconds *[]float64) error {
		began := time.Now()
		if err := n.start(); err != nil {
			return err
		}
		err := n.ready(time.Minute)
		*seconds = append(*seconds, time.Since(began).Seconds())
		return err
	}
	n.kill()
	if err := timeStart(&p.afterKill); err != nil {
		return err
	}
	if err := n.stop(); err != nil {
		return err
	}
	return timeStart(&p.afterStop)
}
