package importer

import (
	"bytes"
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
	"github.com/opencmq/cmq/internal/api/sentence"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/output"
)

// maxBody limits the bytes read for one message. No queue accepts more than 1 MiB.
const maxBody = 1 << 20

// sender sends the messages of one command in order, and prints their ids.
type sender struct {
	config   Config
	send     func(ctx context.Context, some []inputMessage) (client.SendResult, error) // sends one request
	bookmark *bookmark                                                                 // nil without --resume
	sent     int                                                                       // including the duplicates

	batch   batcher
	failure error // of the requests that were sent during a pause of the input

	repeating bool // the requests were pending in an earlier run, which may have stored them

	duplicates    int
	reported      int // duplicates that have got their own line
	refusedCopies int // see concludeDuplicates

	// peek reads the destination's messages. It is nil after it has failed.
	peek func(context.Context, client.PeekOptions) (*client.PeekPage, error)
	// unexplained has the lines of the copies that were dropped in favour of a message that peek did not find, by that
	// message's id. If a later line has this id, it was a different message.
	unexplained map[string][]int

	kind, name string                             // "queue" or "topic", and its name
	maxSize    func(context.Context) (int, error) // the same as Input.maxSize

	progress *progressLine // may be nil
	quiet    bool          // print no ids, because an earlier run has printed them or the progress line replaces them
}

// run sends the bodies from the command line or, if there are none, the messages of the input.
func (s *sender) run(ctx context.Context, bodies []string, in *Input, defaults inputMessage) error {
	if len(bodies) > 0 {
		s.config.warnIfBodyIsFile(bodies)
		if err := s.sendAll(ctx, &argumentSource{bodies, defaults}); err != nil {
			return err
		}
		return s.concludeDuplicates()
	}
	from, err := s.openInput(ctx, in, defaults)
	if err != nil {
		return err
	}
	defer from.Close()
	if err := s.sendWithProgress(ctx, from, func() int { return s.sent }); err != nil {
		return err
	}
	if s.sent == 0 {
		fmt.Fprintln(s.config.Stderr, "cmq: the input has no messages; nothing was sent")
		return nil
	}
	s.progress.done(s.sent)
	return s.concludeDuplicates()
}

// warnIfBodyIsFile warns if a body is the name of a file, because the user may have meant --file.
func (c *Config) warnIfBodyIsFile(bodies []string) {
	for _, body := range bodies {
		if !filepath.IsLocal(body) {
			continue // a lookup of such a path might contact another machine
		}
		if info, err := os.Stat(body); err == nil && info.Mode().IsRegular() {
			fmt.Fprintf(c.Stderr, "cmq: sending the text %q; to send the file with this name instead, use: --file %s\n", body, output.ShellQuote(body))
			return
		}
	}
}

// sendWithProgress calls sendAll and shows a progress line on a terminal. If standard output is a terminal too, the line replaces
// the ids.
func (s *sender) sendWithProgress(ctx context.Context, from *openedInput, sent func() int) error {
	s.progress = s.config.newProgress(from.messages, sent)
	s.quiet = s.progress.to != nil && output.IsTerminal(s.config.Stdout) && !s.config.JSON
	defer s.progress.clear()
	return s.sendAll(ctx, from)
}

// resume sends a file with a bookmark, and continues where an earlier run has stopped.
func (s *sender) resume(ctx context.Context, q *client.Queue, in *Input, defaults inputMessage) (err error) {
	from, err := s.openInput(ctx, in, defaults)
	if err != nil {
		return err
	}
	defer from.Close()
	s.bookmark, err = openBookmark(ctx, in.file, q, in.fromLine)
	if err != nil {
		return err
	}
	defer s.bookmark.file.Close()
	s.batch.maxRequests = requestsPerCheckpoint
	s.bookmark.retryTimeout, s.bookmark.now = s.config.RetryTimeout, s.config.Now
	s.bookmark.onRetry = func(err error) {
		fmt.Fprintf(s.config.Stderr, "cmq: %s\n     retrying for up to %s\n",
			sentence.In(client.WithoutAdvice(err.Error())), s.bookmark.retryTimeout)
	}
	s.send = func(ctx context.Context, some []inputMessage) (client.SendResult, error) {
		return s.bookmark.send(ctx, some, s.repeating)
	}
	done := s.bookmark.saved.Done
	if s.bookmark.saved.Number > 0 {
		if err := s.resendPending(ctx, from); err != nil {
			return err
		}
	}
	before := s.bookmark.current.Messages
	if err := s.sendWithProgress(ctx, from, func() int { return s.bookmark.current.Messages }); err != nil {
		return err
	}
	n := s.bookmark.current.Messages
	if done && n == before {
		fmt.Fprintf(s.config.Stderr, "cmq: all %d messages of %s were already sent, so nothing was sent now; to send them again, remove %s\n", n, in.file,
			s.bookmark.path)
		return nil
	}
	s.progress.done(n)
	if err := s.bookmark.saveDone(); err != nil {
		return err
	}
	return s.concludeDuplicates()
}

// resendPending repeats the requests that were pending in the earlier run. If that run has completed, this only verifies that the
// queue is the one that received the file, and the ids are not printed again.
func (s *sender) resendPending(ctx context.Context, from messageSource) error {
	requests, err := s.bookmark.skipSent(from)
	if err != nil {
		return err
	}
	s.quiet, s.repeating = s.bookmark.saved.Done, true
	defer func() { s.quiet, s.repeating = false, false }()
	return s.sendRequests(ctx, requests)
}

// argumentSource returns the messages that were given as command-line arguments.
type argumentSource struct {
	bodies   []string
	defaults inputMessage
}

func (t *argumentSource) next() (inputMessage, error) {
	r := t.defaults
	if len(t.bodies) == 0 {
		return r, io.EOF
	}
	r.body, t.bodies = t.bodies[0], t.bodies[1:]
	return r, nil
}

// openInput opens the input so that the messages that were read are sent whenever it pauses.
func (s *sender) openInput(ctx context.Context, in *Input, defaults inputMessage) (*openedInput, error) {
	in.onPause = func() error {
		s.failure = cmp.Or(s.failure, s.flush(ctx)) // after a failure, no message has been added
		return s.failure
	}
	return s.config.openInput(ctx, in, defaults)
}

// sendAll sends all messages of the source, with as many in each request as fit.
func (s *sender) sendAll(ctx context.Context, from messageSource) error {
	for {
		m, err := from.next()
		if s.failure != nil {
			return s.failure
		}
		if err == nil && s.batch.add(m) {
			continue
		}
		if err := s.flush(ctx); err != nil {
			return err
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			some := []inputMessage{m}
			return s.failureAt(some, s.explainSize(ctx, some, err), true)
		}
		s.batch.add(m) // an empty batcher takes any message
	}
}

// flush sends the messages that have been read.
func (s *sender) flush(ctx context.Context) error { return s.sendRequests(ctx, s.batch.take()) }

// sendRequests sends requests in order. If the service rejects a wide request, it is sent in parts. If it rejects
// another batch, its messages are sent one by one, up to the message that caused the rejection.
func (s *sender) sendRequests(ctx context.Context, all [][]inputMessage) error {
	if len(all) == 0 {
		return nil
	}
	if s.bookmark != nil {
		if err := s.bookmark.savePending(all, 0); err != nil {
			return err
		}
	}
	for i, some := range all {
		if err := ctx.Err(); err != nil { // the last message may be incomplete, if the user was still typing it
			return s.failureAt(some, err, true)
		}
		begun := time.Now()
		result, err := s.send(ctx, some)
		s.batch.noteDuration(time.Since(begun))
		if err == nil {
			stored := len(result.IDs)
			s.noteDuplicates(ctx, some[:stored], result)
			s.sent += stored
			if err := s.print(result); err != nil {
				return s.outputFailure(some[:stored], err)
			}
			s.progress.update()
			if stored < len(some) { // the earlier run has stored neither this request nor a later one
				s.repeating = false
				return s.sendRequests(ctx, slices.Concat([][]inputMessage{some[stored:]}, all[i+1:]))
			}
			continue
		}
		if s.bookmark != nil && needsNewSession(err) { // requests are sent one by one, so no later one is stored either
			if err := s.bookmark.openSession(ctx); err != nil {
				return s.failureAt(some, err, true)
			}
			return s.sendRequests(ctx, all[i:])
		}
		if s.repeating && refusedForGood(err) {
			return s.bookmark.repetitionRefused(some, s.explainSize(ctx, some, err))
		}
		if !s.repeating && isWide(some) && wasRefused(err) {
			s.batch.narrow()
			return s.sendRequests(ctx, slices.Concat(partsOf(some), all[i+1:]))
		}
		if len(some) > 1 && s.shouldSplitBatch(err) {
			return s.sendRequests(ctx, slices.Concat(slices.Collect(slices.Chunk(some, 1)), all[i+1:]))
		}
		return s.failureAt(some, s.explainSize(ctx, some, err), false)
	}
	return nil
}

// explainSize adds the size of the message and the limit of the queue or topic to a size error. Other errors are returned unchanged.
func (s *sender) explainSize(ctx context.Context, some []inputMessage, err error) error {
	longLine := errors.Is(err, errLongLine)
	if !longLine && (len(some) != 1 || !errors.Is(err, client.ErrMsgSize)) {
		return err
	}
	limit, unknown := s.maxSize(ctx)
	accepts := fmt.Sprintf("%s %s accepts %d bytes", s.kind, s.name, limit)
	if unknown != nil || limit == 0 { // the key has no permission to read the limit, or there is no HTTP endpoint
		accepts = fmt.Sprintf("that is more than the --max-size of %s %s", s.kind, s.name)
	}
	if longLine {
		return fmt.Errorf("%w; %s", err, accepts)
	}
	size := int64(len(some[0].body)) + some[0].unread
	problem := fmt.Sprintf("the message has %d bytes; %s", size, accepts)
	if size > maxCountedBytes {
		problem = fmt.Sprintf("the message has more than %d bytes; %s", maxCountedBytes, accepts)
	}
	if size > maxBody {
		return advice.Error{Err: err, Problem: problem,
			Advice: fmt.Sprintf("no %s accepts more than %d bytes; store the data elsewhere, and send a reference to it", s.kind, maxBody)}
	}
	enough := fmt.Sprintf("%dK", (size+1023)>>10)
	if limit == 0 {
		enough = "BYTES"
	}
	return advice.Error{Err: err, Problem: problem, Advice: fmt.Sprintf("raise the limit with: cmq %s set %s --max-size %s", s.kind, s.name, enough)}
}

// shouldSplitBatch reports whether the service may have rejected a batch because of one message, and has stored nothing of it. With
// a bookmark, the next run repeats a batch that got a temporary error, so that batch is not split.
func (s *sender) shouldSplitBatch(err error) bool {
	return wasRefused(err) && (s.bookmark == nil || !client.Temporary(err))
}

// wasRefused reports whether the service has rejected a request, and no attempt of this run has stored it.
func wasRefused(err error) bool {
	return errors.As(err, new(*client.Error)) && client.OutcomeOf(err) == client.NotStored
}

// refusedForGood reports whether this run has certainly not stored a request, and a retry would fail too.
func refusedForGood(err error) bool {
	return client.OutcomeOf(err) == client.NotStored && !client.Temporary(err)
}

// sentView is the JSON form of the result for one message.
type sentView struct {
	ID        string `json:"msgId"`
	Duplicate bool   `json:"duplicate,omitempty"` // the message was not stored, and ID is that of its original
}

func (s *sender) print(result client.SendResult) error {
	if s.quiet {
		return nil
	}
	var lines bytes.Buffer // never fails
	for i, id := range result.IDs {
		if s.config.JSON {
			_ = output.JSONLine(&lines, sentView{id, slices.Contains(result.DuplicateIndexes, i)})
		} else {
			fmt.Fprintln(&lines, s.config.shownID(id))
		}
	}
	_, err := lines.WriteTo(s.config.Stdout)
	return err
}

// outputFailure says how to continue after the ids of the stored messages could not be printed.
func (s *sender) outputFailure(stored []inputMessage, err error) error {
	err = fmt.Errorf("cannot print the ids: %w", err)
	if s.bookmark != nil {
		return fmt.Errorf("%w\nrun the same command again to continue; no message is sent twice", err)
	}
	last := stored[len(stored)-1].line
	if last == 0 {
		return fmt.Errorf("%w\nmessages sent: %d", err, s.sent)
	}
	return fmt.Errorf("%w\nall lines up to %d were sent, and no others; continue with: --from-line %d",
		err, last, last+1)
}

// lineError says at which line the sending of an input stopped, so that the user can continue without losing or duplicating
// messages.
type lineError struct {
	from, to  int // the lines on which the first and the last message of the failed request begin
	err       error
	unsent    bool // the failure happened before the request was sent
	noneSent  bool // no earlier message of the input was stored
	hasKeys   bool // the failed request has messages with keys, which may belong to different shards
	resumable bool // there is a bookmark, so the same command continues at the right line
}

// failureAt wraps the error of a request in a lineError, unless the messages have no line numbers. If the request was definitely not
// stored and the error is permanent, it also clears the bookmark's pending requests, so that the user can correct the line.
func (s *sender) failureAt(some []inputMessage, err error, unsent bool) error {
	if errors.As(err, new(*sessionLostError)) {
		return err
	}
	if s.bookmark != nil && !unsent && refusedForGood(err) {
		if err := s.bookmark.savePending(nil, some[0].line); err != nil {
			return err
		}
	}
	if some[0].line == 0 {
		return err
	}
	noneSent := s.sent == 0 && (s.bookmark == nil || s.bookmark.current.Messages == 0)
	return &lineError{from: some[0].line, to: some[len(some)-1].line, err: err, unsent: unsent, noneSent: noneSent,
		hasKeys: slices.ContainsFunc(some, func(m inputMessage) bool { return m.keys() != client.MessageKeys{} }), resumable: s.bookmark != nil}
}

// Error says which lines were sent, and how to continue.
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
	ends := errors.As(e.err, new(badMessageError)) || errors.Is(e.err, client.ErrMsgSize)
	before := "all earlier lines were sent"
	if e.noneSent {
		before = "nothing was sent"
	}
	switch unknown := !e.unsent && client.OutcomeOf(e.err) == client.Unknown; {
	case errors.Is(e.err, client.ErrKeysIgnored):
		return text + fmt.Sprintf("all lines up to %d were sent, and no others", e.to)
	case e.resumable && ends:
		return text + before + "; correct this line, and run the same command again to continue"
	case e.resumable:
		return text + "run the same command again to continue; no message is sent twice"
	case unknown:
		if !e.noneSent {
			text += before + "; "
		}
		if e.hasKeys && e.to > e.from {
			return text + fmt.Sprintf("the request with %s may or may not have been stored, and in part if the queue has several shards\n", where) +
				fmt.Sprintf("continue with --from-line %d; messages without a dedupId may then be stored twice", e.from)
		}
		return text + fmt.Sprintf("the request with %s may or may not have been stored, but never in part\n", where) +
			fmt.Sprintf("if line %d is in the queue, continue with --from-line %d; otherwise continue with --from-line %d", e.from, e.to+1, e.from)
	}
	text += before
	if !e.noneSent {
		text += fmt.Sprintf(", and no others; continue with: --from-line %d", e.from)
	}
	if ends {
		text += fmt.Sprintf("\ncorrect this line first, or skip it with: --from-line %d", e.from+1)
	}
	return text
}

// Unwrap returns the cause.
func (e *lineError) Unwrap() error { return e.err }
