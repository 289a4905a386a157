//go:build linux

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/opencmq/cmq/client"
)

// sender is one row of the table of availability: a way to send, with a queue in which its messages arrive.
type sender struct {
	name                  string
	toTopic               bool // it publishes to a topic that has the name of its queue
	mayFail, mayDuplicate bool

	// A sender uses either the Go SDK or an AWS SDK.
	sdkOptions []client.Option
	once       bool
	aws        bool

	queue string
	send  func(n int, body string) error // n counts the sends
	close func()
}

// startSenders returns the senders that it has started, also with an error.
func startSenders(c *cluster, awsProgram, balancerAddr string) (started []*sender, err error) {
	for i, s := range []*sender{
		{name: "Send without retries", mayFail: true, sdkOptions: []client.Option{client.WithRetries(0)}},
		{name: "Send"},
		{name: "Publish", toTopic: true},
		{name: "Producer with Once", once: true},
		{name: "AWS SDK, SQS, its defaults", aws: true, mayFail: true, mayDuplicate: true},
		{name: "AWS SDK, SQS, the guide's settings", aws: true, mayDuplicate: true},
		{name: "AWS SDK, SNS, the guide's settings", aws: true, toTopic: true, mayDuplicate: true},
	} {
		s.queue = fmt.Sprint("sender", i)
		if err := s.createDestination(c.client); err != nil {
			return started, err
		}
		if s.aws {
			err = s.startAWS(awsProgram, balancerAddr)
		} else {
			err = s.startSDK(c.nodes)
		}
		if err != nil {
			return started, fmt.Errorf("%s: %w", s.name, err)
		}
		started = append(started, s)
	}
	return started, nil
}

func (s *sender) createDestination(c *client.Client) error {
	if err := mustQueue(c, s.queue, plainSettings()); err != nil || !s.toTopic {
		return err
	}
	ctx := context.Background()
	if _, err := c.CreateTopic(ctx, s.queue, client.TopicSettings{}); err != nil {
		return err
	}
	_, err := c.Topic(s.queue).Subscribe(ctx, "all", client.Subscription{Protocol: client.ToQueue, Endpoint: s.queue})
	return err
}

// startSDK spreads the sends over clients that know all nodes. Each node is the first of one client for each protocol.
func (s *sender) startSDK(nodes []*process) error {
	var clients []*client.Client
	var sends []func(ctx context.Context, body string) (string, error)
	for i := range 2 * len(nodes) {
		options := slices.Clone(s.sdkOptions)
		for k := 1; k < len(nodes); k++ {
			options = append(options, client.WithEndpoints("http://"+nodes[(i+k)%len(nodes)].http))
		}
		if i >= len(nodes) {
			options = append(options, client.WithTCP())
		}
		c, err := client.New("http://"+nodes[i%len(nodes)].http, secretID, secretKey, options...)
		if err != nil {
			return err
		}
		clients, sends = append(clients, c), append(sends, s.sendOf(c))
	}
	s.send = func(n int, body string) error {
		_, err := sends[n%len(sends)](context.Background(), body)
		return err
	}
	s.close = func() {
		for _, c := range clients {
			c.Close()
		}
	}
	return nil
}

func (s *sender) sendOf(c *client.Client) func(ctx context.Context, body string) (string, error) {
	switch {
	case s.once:
		return c.Queue(s.queue).NewProducer(client.ProducerOptions{Once: true}).Send
	case s.toTopic:
		return func(ctx context.Context, body string) (string, error) {
			return c.Topic(s.queue).Publish(ctx, body, client.PublishOptions{})
		}
	}
	return c.Queue(s.queue).Send
}

// startAWS runs the program in test/aws/sender, whose comment describes its input and output.
func (s *sender) startAWS(program, balancerAddr string) error {
	destination := "-queue"
	if s.toTopic {
		destination = "-topic"
	}
	cmd := exec.Command(program, "-endpoint", "http://"+balancerAddr, destination, s.queue, fmt.Sprint("-defaults=", s.mayFail))
	cmd.Env, cmd.Stderr = []string{"CMQ_SECRET_ID=" + secretID, "CMQ_SECRET_KEY=" + secretKey}, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // its retries must not outlast the measurement
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return err
	}
	lines := bufio.NewScanner(out)
	if !lines.Scan() {
		return fmt.Errorf("%s has ended: %v", program, cmd.Wait())
	}
	var waiting sync.Map // maps a body to the channel for the text of its error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for lines.Scan() {
			body, quoted, _ := strings.Cut(lines.Text(), " ")
			problem, _ := strconv.Unquote(quoted)
			result, _ := waiting.LoadAndDelete(body)
			result.(chan string) <- problem
		}
	}()
	s.send = func(_ int, body string) error {
		result := make(chan string, 1)
		waiting.Store(body, result)
		if _, err := fmt.Fprintln(in, body); err != nil {
			return err
		}
		select {
		case <-ended:
			return errors.Join(fmt.Errorf("%s has ended", program), lines.Err())
		case problem := <-result:
			if problem != "" {
				return errors.New(problem)
			}
			return nil
		}
	}
	s.close = func() {
		in.Close()
		<-ended
		_ = cmd.Wait() // the sends have reported a failure
	}
	return nil
}
