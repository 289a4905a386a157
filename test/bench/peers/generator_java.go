package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// javaTimeout ends a Java client that hangs, so that the other systems are still measured.
const javaTimeout = 5 * time.Minute

// javaGenerator passes its calls to a process of java/Generator.java.
type javaGenerator struct {
	process   *exec.Cmd
	commands  io.Writer
	responses *json.Decoder
}

func startJavaGenerator(process *exec.Cmd) (generator, error) {
	in, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := process.Start(); err != nil {
		return nil, err
	}
	return javaGenerator{process, in, json.NewDecoder(out)}, nil
}

func (g javaGenerator) call(response any, command ...any) error {
	defer time.AfterFunc(javaTimeout, func() { g.process.Process.Kill() }).Stop()
	_, err := fmt.Fprintln(g.commands, command...)
	if err == nil {
		err = g.responses.Decode(&response)
	}
	if err != nil {
		return fmt.Errorf("the Java client has not answered %q: %w", command[0], err)
	}
	return nil
}

func (g javaGenerator) create(w workload) error {
	workers, batch := w.workers()
	return g.call(nil, "create", w.queues, w.copies(), bodySize, w.outstanding, w.rate, workers, batch, w.maxBacklog())
}

func (g javaGenerator) produce() error       { return g.call(nil, "produce") }
func (g javaGenerator) stopProducing() error { return g.call(nil, "stopProducing") }
func (g javaGenerator) consume() error       { return g.call(nil, "consume") }

func (g javaGenerator) counts() (c load.Counts, err error) {
	err = g.call(&c, "counts")
	return c, err
}

func (g javaGenerator) finish() (deliveries []span, err error) {
	err = g.call(&deliveries, "finish")
	return deliveries, err
}

func (g javaGenerator) close() {
	g.process.Process.Kill()
	g.process.Wait()
}
