package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"

	"github.com/opencmq/cmq/client"
)

const exitGiveUp = 65 // EX_DATAERR: the message is no good, and goes to the dead-letter queue

// lastBreath is how long a command that is to end may take for it.
const lastBreath = 5 * time.Second

// worker is cmq receive --follow --exec: a command of the shell works on each message, whose lock is kept meanwhile.
//
// Nothing is lost when it ends: after the first signal nothing more is received, and commands finish; what is not done comes again.
type worker struct {
	app     *app
	q       *client.Queue
	command string
	most    int // messages; 0: any number
	o       client.ConsumerOptions

	stop func() // receive nothing more
	now  context.Context

	mu    sync.Mutex // of what follows, and of both outputs
	begun int
	ran   bool  // the shell has been started once
	fatal error // why no message can be worked on
	waits bool  // it was said that nothing can be received
}

// run works until a signal, or until there were as many messages as wanted.
func (w *worker) run(ctx context.Context) error {
	signalled := ctx
	ctx, w.stop = context.WithCancel(ctx)
	defer w.stop()
	now, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	w.now = now
	over := make(chan struct{})
	defer close(over)
	go w.watch(signalled, kill, over)
	if err := w.q.Consume(ctx, w.handle, w.o); err != nil {
		return err
	}
	if now.Err() != nil {
		return quietError(exitInterrupted)
	}
	if w.fatal != nil {
		return w.fatal
	}
	return stopped(signalled)
}

// watch ends the commands at the second signal.
func (w *worker) watch(ctx context.Context, kill func(), over <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-over:
		return
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	fmt.Fprintln(shared{&w.mu, w.app.stderr}, "cmq: stopping when the commands that run have ended; once more ends them")
	select {
	case <-signals:
		kill()
	case <-over:
	}
}

// handle lets the command work on a message.
func (w *worker) handle(ctx context.Context, m *client.Message) error {
	if !w.begin() {
		return w.giveBack(ctx, m)
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer context.AfterFunc(w.now, end)()
	said := &lastLine{to: shared{&w.mu, w.app.stderr}}
	cmd := shell(ctx, w.command)
	cmd.Env = append(slices.DeleteFunc(slices.Clone(w.app.environ), describesHeaders), variables(w.q, m)...)
	printed := &failing{to: shared{&w.mu, w.app.stdout}}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(m.Body), printed, said
	cmd.WaitDelay = lastBreath
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) { // it has ended well, and left something running that has its output
		err = nil
	}
	endGroup(cmd)
	code := -1
	if cmd.ProcessState != nil {
		code = cmd.ProcessState.ExitCode()
	}
	switch {
	case code == 0 && errors.Is(context.Cause(ctx), client.ErrLockLost):
		w.say(m, "the command has done its work, but the message cannot be deleted, because its lock is over; it comes again")
		return client.ErrLockLost
	case code == 0 && printed.err == nil:
		return nil
	case w.now.Err() != nil:
		return client.ErrStopping
	case ctx.Err() != nil:
		cause := context.Cause(ctx)
		why := cause.Error()
		if errors.Is(cause, client.ErrHandlerTimeout) {
			why = "the command takes longer than --exec-timeout"
		}
		w.say(m, why+"; it was ended, and "+w.future(m))
		return cause
	case w.unable(cmd, err):
		return w.giveBack(ctx, m)
	case printed.err != nil:
		w.fail(fmt.Errorf("what the command prints cannot be written: %w", printed.err))
		w.say(m, "what the command printed is lost; "+w.future(m))
		return printed.err
	case code == exitGiveUp:
		why := said.String()
		if why == "" {
			why = err.Error()
		}
		w.say(m, "given up: "+oneLine(why, shownError)+w.noDeadLetters())
		return client.GiveUp(errors.New(why))
	}
	w.say(m, fmt.Sprintf("%v; %s", err, w.future(m)))
	return err
}

// begin reports whether one more message is wanted.
func (w *worker) begin() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waits = false
	if w.fatal != nil || w.most > 0 && w.begun == w.most {
		return false
	}
	if w.begun++; w.begun == w.most {
		w.stop()
	}
	return true
}

// giveBack lets others have a message that nothing has worked on.
func (w *worker) giveBack(ctx context.Context, m *client.Message) error {
	if err := w.q.Release(ctx, m.Handle); err != nil {
		return err
	}
	return client.ErrLockLost
}

// unable reports whether the shell could not even be started, and ends the worker then: each message would fail, until all are dead letters.
// If it could be before, the machine has only met something odd. What the shell itself cannot run is a failure like others, which counts: only
// the first program of a line may be there.
func (w *worker) unable(cmd *exec.Cmd, err error) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ran = w.ran || cmd.Process != nil; w.ran {
		return false
	}
	w.failLocked(fmt.Errorf("the shell cannot be started, and the messages stay in the queue: %w", err))
	return true
}

// fail ends the worker. The first reason counts.
func (w *worker) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failLocked(err)
}

func (w *worker) failLocked(err error) {
	if w.fatal == nil {
		w.fatal = err
	}
	w.stop()
}

// future is what becomes of a message on which a command has failed.
func (w *worker) future(m *client.Message) string {
	if p, known := w.policy(); known && p != nil && !p.ByAge && m.DequeueCount >= p.MaxReceiveCount {
		return "that was its last receive, and it goes to the dead-letter queue " + p.Queue
	}
	return "the message comes again"
}

// noDeadLetters says that a message that was given up has nowhere to go, if that is so.
func (w *worker) noDeadLetters() string {
	if p, known := w.policy(); !known || p != nil {
		return ""
	}
	return "; the message comes again, because the queue has no dead-letter queue; give it one with: cmq queue set " + w.q.Name() +
		" --dead-letter NAME --max-receives N"
}

// policy asks where dead letters go now: few commands fail, and it may change while the worker runs.
func (w *worker) policy() (p *client.DeadLetterPolicy, known bool) {
	ctx, cancel := context.WithTimeout(w.now, lastBreath)
	defer cancel()
	a, err := w.q.Attributes(ctx)
	if err != nil {
		return nil, false
	}
	return a.DeadLetter, true
}

func (w *worker) say(m *client.Message, what string) {
	fmt.Fprintf(shared{&w.mu, w.app.stderr}, "cmq: message %s, receive %d: %s\n", m.ID, m.DequeueCount, what)
}

// variables tell a command about its message.
func variables(q *client.Queue, m *client.Message) []string {
	list := []string{
		"CMQ_MSG_QUEUE=" + q.Name(), "CMQ_MSG_ID=" + m.ID, "CMQ_MSG_HANDLE=" + m.Handle, "CMQ_MSG_RECEIVES=" + strconv.Itoa(m.DequeueCount),
		"CMQ_MSG_SENT=" + m.Enqueued.UTC().Format(time.RFC3339),
	}
	if m.Headers != "" {
		list = append(list, "CMQ_MSG_HEADERS="+string(m.Headers))
	}
	return append(list, headerVariables(m.Headers.All())...)
}

// headerVariables gives each header a variable. If several names give the same variable, the first name in alphabetical order gets it, and each
// further name gets the first suffix of _2, _3 and so on that no other header uses.
func headerVariables(headers map[string]string) (list []string) {
	names := slices.SortedFunc(maps.Keys(headers), func(a, b string) int { return strings.Compare(strings.ToLower(a), strings.ToLower(b)) })
	owners := make(map[string]string) // the header of each variable
	for _, name := range slices.Backward(names) {
		owners[strings.Map(variable, name)] = name
	}
	for _, name := range names {
		base := strings.Map(variable, name)
		free := base
		for n := 2; owners[free] != "" && owners[free] != name; n++ {
			free = base + "_" + strconv.Itoa(n)
		}
		owners[free] = name
		list = append(list, "CMQ_HEADER_"+free+"="+headers[name])
	}
	return list
}

// describesHeaders reports whether a variable has headers of a message. A worker that another worker has started must not pass these on.
func describesHeaders(variable string) bool {
	return strings.HasPrefix(variable, "CMQ_HEADER_") || strings.HasPrefix(variable, "CMQ_MSG_HEADERS=")
}

// variable makes names of headers those of variables.
func variable(r rune) rune {
	if r == '-' || r == '.' {
		return '_'
	}
	return unicode.ToUpper(r)
}

// shared is an output of several commands.
type shared struct {
	mu *sync.Mutex
	to io.Writer
}

func (s shared) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.to.Write(b)
}

// failing is an output that remembers why it could not be written. Its writes come one after the other.
type failing struct {
	to  io.Writer
	err error
}

func (f *failing) Write(b []byte) (int, error) {
	n, err := f.to.Write(b)
	if f.err == nil {
		f.err = err
	}
	return n, err
}

// lastLine passes on what a command says, and keeps the last line that is not empty.
type lastLine struct {
	to   io.Writer
	kept []byte // the newest bytes
}

// longestLine is how much of a line is kept, and a little more.
const longestLine = 8 << 10

func (l *lastLine) Write(b []byte) (int, error) {
	l.kept = append(l.kept, b[max(0, len(b)-longestLine):]...)
	l.kept = l.kept[max(0, len(l.kept)-longestLine):]
	return l.to.Write(b)
}

func (l *lastLine) String() string {
	text := bytes.TrimSpace(l.kept)
	return strings.TrimSpace(string(text[bytes.LastIndexByte(text, '\n')+1:]))
}
