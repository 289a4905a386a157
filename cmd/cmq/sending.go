package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
)

// maxBody bounds what is read for one message: the largest message any queue takes is 1 MiB.
const maxBody = 1 << 20

// maxBatchBytes is how long the bodies of one request may be together: every edition of the service accepts that.
const maxBatchBytes = 64 << 10

// sending sends the messages of one command, in their order, and prints their ids.
type sending struct {
	app  *app
	send func(ctx context.Context, some []message) (ids []string, err error) // one or more, as many as fit into a request
	mark *bookmark                                                           // where it is noted down what is sent; nil: nowhere
	sent int

	kind, name string                             // of the queue or topic
	maxSize    func(context.Context) (int, error) // as that of inputFlags

	progress *progress // nil: none
	quiet    bool      // the ids were printed before, or nobody needs them
}

// run sends the bodies, or if there are none what the input has.
func (s *sending) run(ctx context.Context, bodies []string, in *inputFlags, like message) error {
	if len(bodies) > 0 {
		s.app.doubtBodies(bodies)
		return s.all(ctx, &typedBodies{bodies, like})
	}
	from, err := s.app.open(ctx, in, like)
	if err != nil {
		return err
	}
	defer from.Close()
	if err := s.watched(ctx, from, func() int { return s.sent }); err != nil {
		return err
	}
	if s.sent == 0 {
		fmt.Fprintln(s.app.stderr, "cmq: the input has no messages; nothing was sent")
		return nil
	}
	s.progress.done(s.sent)
	return nil
}

// doubtBodies says when the name of a file is sent, and perhaps the file was meant.
func (a *app) doubtBodies(bodies []string) {
	for _, body := range bodies {
		if !filepath.IsLocal(body) {
			continue // to look for it might ask another machine
		}
		if info, err := os.Stat(body); err == nil && info.Mode().IsRegular() {
			fmt.Fprintf(a.stderr, "cmq: the text %q is sent; to send the file of this name: --file %s\n", body, quote(body))
			return
		}
	}
}

// watched is all with its progress, for somebody at a terminal. He sees that instead of ids.
func (s *sending) watched(ctx context.Context, from *input, sent func() int) error {
	s.progress = s.app.newProgress(from.messages, sent)
	s.quiet = s.progress.to != nil && isTerminal(s.app.stdout) && s.app.output != "json"
	defer s.progress.end()
	return s.all(ctx, from)
}

// resume sends a file from where an earlier command has left it.
func (s *sending) resume(ctx context.Context, q *client.Queue, in *inputFlags, like message) (err error) {
	from, err := s.app.open(ctx, in, like)
	if err != nil {
		return err
	}
	defer from.Close()
	if s.mark, err = openBookmark(ctx, in.file, q, in.fromLine); err != nil {
		return err
	}
	defer s.mark.file.Close()
	s.mark.patience = cmp.Or(s.app.patience, 30*time.Second)
	s.mark.waits = func(err error) {
		fmt.Fprintf(s.app.stderr, "cmq: %v\n     trying again for %s\n", err, s.mark.patience)
	}
	s.send = s.mark.send
	done := s.mark.noted.Done
	if s.mark.noted.Number > 0 {
		if err := s.again(ctx, from); err != nil {
			return err
		}
	}
	before := s.mark.now.Messages
	if err := s.watched(ctx, from, func() int { return s.mark.now.Messages }); err != nil {
		return err
	}
	n := s.mark.now.Messages
	if done && n == before {
		fmt.Fprintf(s.app.stderr, "cmq: all %d messages of %s were sent before, and none now; to send them once more, remove %s\n", n, in.file, s.mark.path)
		return nil
	}
	s.progress.done(n)
	return s.mark.done()
}

// again makes the requests that were on their way. If all was sent that only shows that this is the queue that has it, and the ids were
// printed.
func (s *sending) again(ctx context.Context, from source) error {
	requests, err := s.mark.find(from)
	if err != nil {
		return err
	}
	s.quiet = s.mark.noted.Done
	defer func() { s.quiet = false }()
	return s.requests(ctx, requests)
}

// typedBodies are messages of the command line.
type typedBodies struct {
	bodies []string
	like   message
}

func (t *typedBodies) next() (message, error) {
	r := t.like
	if len(t.bodies) == 0 {
		return r, io.EOF
	}
	r.body, t.bodies = t.bodies[0], t.bodies[1:]
	return r, nil
}

// all sends what there is, as many messages in a request as fit.
func (s *sending) all(ctx context.Context, from source) error {
	var next []message
	for {
		requests, err := s.stride(from, &next)
		if serr := s.requests(ctx, requests); serr != nil {
			return serr
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return s.stopped(next, s.explainSize(ctx, next, err), true)
		}
	}
}

// stride takes the requests that are noted down together; else a message would wait for others that come late.
func (s *sending) stride(from source, next *[]message) (requests [][]message, err error) {
	for err == nil && (len(requests) == 0 || s.mark != nil && len(requests) < strideRequests) {
		var some []message
		if some, err = fitting(from, next); len(some) > 0 {
			requests = append(requests, some)
		}
	}
	return requests, err
}

// fitting takes the messages of one request. next has the one that did not fit any more, for the next call; or with an error where that is.
func fitting(from source, next *[]message) (some []message, err error) {
	some, *next = *next, nil
	size := 0
	for _, r := range some {
		size += len(r.body)
	}
	for {
		r, err := from.next()
		if err != nil {
			*next = []message{r}
			return some, err
		}
		if len(some) > 0 && (len(some) == client.MaxBatch || size+len(r.body) > maxBatchBytes || !r.goesWith(&some[0])) {
			*next = []message{r}
			return some, nil
		}
		some, size = append(some, r), size+len(r.body)
	}
}

// requests makes some requests. If one is refused its messages go one by one, up to that which is the cause.
func (s *sending) requests(ctx context.Context, all [][]message) error {
	if len(all) == 0 {
		return nil
	}
	if s.mark != nil {
		if err := s.mark.begin(all, 0); err != nil {
			return err
		}
	}
	for i, some := range all {
		if err := ctx.Err(); err != nil { // the last one may be half typed
			return s.stopped(some, err, true)
		}
		ids, err := s.send(ctx, some)
		if err == nil {
			s.sent += len(some)
			if err := s.print(ids); err != nil {
				return err
			}
			s.progress.at()
			continue
		}
		if len(some) > 1 && s.oneIsTheCause(err) {
			return s.requests(ctx, slices.Concat(slices.Collect(slices.Chunk(some, 1)), all[i+1:]))
		}
		return s.stopped(some, s.explainSize(ctx, some, err), false)
	}
	return nil
}

// explainSize adds the size of the message and the limit of the queue or topic to a refusal for size. Other errors stay as they are.
func (s *sending) explainSize(ctx context.Context, some []message, err error) error {
	longLine := errors.Is(err, errLongLine)
	if !longLine && (len(some) != 1 || !errors.Is(err, client.ErrMsgSize)) {
		return err
	}
	limit, unknown := s.maxSize(ctx)
	accepts := fmt.Sprintf("%s %s accepts %d", s.kind, s.name, limit)
	if unknown != nil || limit == 0 { // the key lacks the permission, or there is no HTTP endpoint
		accepts = fmt.Sprintf("that is more than the --max-size of %s %s", s.kind, s.name)
	}
	if longLine {
		return fmt.Errorf("%w; %s", err, accepts)
	}
	size := int64(len(some[0].body)) + some[0].unread
	says := fmt.Sprintf("the message has %d bytes; %s", size, accepts)
	if size > maxCounted {
		says = fmt.Sprintf("the message has more than %d bytes; %s", maxCounted, accepts)
	}
	if size > maxBody {
		return advised{err, says, fmt.Sprintf("no %s accepts more than %d bytes; store the data elsewhere, and send its address", s.kind, maxBody)}
	}
	enough := fmt.Sprintf("%dK", (size+1023)>>10)
	if limit == 0 {
		enough = "BYTES"
	}
	return advised{err, says, fmt.Sprintf("raise the limit with: cmq %s set %s --max-size %s", s.kind, s.name, enough)}
}

// oneIsTheCause reports whether a request may have been refused for one of its messages, and nothing of it is stored. If it may have been
// stored by an earlier command, it is taken apart only for what would have been refused then, too.
func (s *sending) oneIsTheCause(err error) bool {
	return errors.As(err, new(*client.Error)) && client.OutcomeOf(err) == client.NotStored && (s.mark == nil || !client.Temporary(err))
}

func (s *sending) print(ids []string) (err error) {
	if s.quiet {
		return nil
	}
	for _, id := range ids {
		if s.app.output == "json" {
			err = errors.Join(err, s.app.jsonLine(map[string]string{"msgId": id}))
		} else {
			_, werr := fmt.Fprintln(s.app.stdout, id)
			err = errors.Join(err, werr)
		}
	}
	return err
}

// lineError says where an input of many messages was left, so that whoever goes on sends each of them once.
type lineError struct {
	from, to int // lines in which the messages of the request begin that failed
	err      error
	unsent   bool // it failed before anything of them was sent
	noted    bool // the same command knows where to go on
}

// stopped is the error of a request; that of a message which is no part of many stays as it is.
func (s *sending) stopped(some []message, err error, unsent bool) error {
	if errors.As(err, new(*lostError)) {
		return err
	}
	if s.mark != nil && !unsent && client.OutcomeOf(err) == client.NotStored && !client.Temporary(err) {
		if err := s.mark.begin(nil, some[0].line); err != nil {
			return err
		}
	}
	if some[0].line == 0 {
		return err
	}
	return &lineError{from: some[0].line, to: some[len(some)-1].line, err: err, unsent: unsent, noted: s.mark != nil}
}

// Error says what is known of the lines, and where to go on.
func (e *lineError) Error() string {
	where := fmt.Sprintf("line %d", e.from)
	if e.to > e.from {
		where = fmt.Sprintf("lines %d to %d", e.from, e.to)
	}
	cause := e.err.Error()
	if errors.Is(e.err, context.Canceled) {
		cause = "interrupted"
	}
	text := where + ": " + cause + "\n"
	ends := errors.As(e.err, new(badMessage)) || errors.Is(e.err, client.ErrMsgSize)
	switch unknown := !e.unsent && client.OutcomeOf(e.err) == client.Unknown; {
	case e.noted && ends:
		return text + "all lines before are sent; mend this one, and the same command goes on with it"
	case e.noted:
		return text + "the same command goes on there, and sends nothing twice"
	case unknown:
		return text + fmt.Sprintf("all lines before are sent; nobody knows of %s, which are sent together or not at all\n", where) +
			fmt.Sprintf("look for the first of them in the queue, and go on behind them with --from-line %d, or with them: --from-line %d", e.to+1, e.from)
	}
	text += fmt.Sprintf("all lines before are sent, and none from there on; go on with: --from-line %d", e.from)
	if ends {
		text += fmt.Sprintf("\nit ends here again until this line is mended; go on behind it with: --from-line %d", e.from+1)
	}
	return text
}

// Unwrap gives the cause.
func (e *lineError) Unwrap() error { return e.err }
