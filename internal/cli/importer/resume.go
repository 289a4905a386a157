package importer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/localfile"
)

// bookmark records how much of a file has been sent, so that each message is stored exactly once even if the command is killed at
// any moment.
//
// Requests are sent in a producer session, in which the queue deduplicates requests by their numbers. Before the command sends a
// group of requests, it saves a checkpoint with their numbers and messages. After a crash the next run repeats exactly these
// requests, whatever their outcome was. So nothing has to be written after a response, and one write covers many messages.
//
// The bookmark is the file NAME.QUEUE.sent beside the input. It is append-only, with one line per checkpoint, and the last complete
// line is the valid one. The file is kept after everything has been sent, because the command may be killed at that moment too.
type bookmark struct {
	path  string
	input string // the file that is sent
	q     *client.Queue
	file  *os.File
	now   func() time.Time

	retryTimeout time.Duration // how long a request is retried; the session makes retries safe
	onRetry      func(error)   // called with the error before the first retry of a request
	saved        checkpoint    // the last checkpoint in the file
	current      checkpoint    // the state before the next request

	unverified *checkpoint // the checkpoint loaded from the file, until a request succeeds and so proves that the queue knows the session
}

// checkpoint is one line of a bookmark. Its pending requests are those that may or may not have been stored.
type checkpoint struct {
	FromLine int            `json:"fromLine"` // the value of --from-line in the first run
	Session  client.Session `json:"session"`
	Messages int            `json:"messages"` // the number of messages stored before the pending requests
	Number   uint64         `json:"number"`   // the number of the first pending request in the session
	Requests []int          `json:"requests"` // the number of messages in each pending request
	First    int            `json:"first"`    // the line of the first pending message; if there is none, of the next message
	Last     int            `json:"last"`     // the line of the last pending message; if there is none, the last line that was sent
	Sum      messageHash    `json:"sum"`      // the hash of all stored and pending messages
	Done     bool           `json:"done,omitempty"`
}

// messageHash is a chained SHA-256 over a sequence of messages. It detects that the input has changed between runs.
type messageHash []byte

// extend returns the hash of the sequence with m appended.
func (s messageHash) extend(m *inputMessage) messageHash {
	h := sha256.New()
	h.Write(s)
	_ = binary.Write(h, binary.BigEndian, int64(m.delay)) // writing to a hash never fails
	h.Write([]byte(m.fields.Headers))
	if m.keys() != (client.MessageKeys{}) { // the hash of other messages must stay as it is in saved progress files
		fmt.Fprintf(h, "%q", m.keys())
	}
	h.Write([]byte(m.fields.Attributes + m.fields.System))
	h.Write([]byte(m.body))
	return h.Sum(nil)
}

// requestsPerCheckpoint limits the requests of one checkpoint, which together have at most client.MaxWide messages.
// More would save disk syncs, but leave more messages with an unknown outcome if the queue has forgotten the session.
const requestsPerCheckpoint = 16

// openBookmark opens the bookmark for an input file and a queue. If there is none, it creates the bookmark and opens a session.
func openBookmark(ctx context.Context, input string, q *client.Queue, fromLine int) (*bookmark, error) {
	b := &bookmark{path: bookmarkPath(input, q.Name()), input: input, q: q}
	b.current = checkpoint{FromLine: fromLine, Number: 1}
	if _, err := os.Stat(b.path); errors.Is(err, fs.ErrNotExist) {
		if err := b.openSession(ctx); err != nil { // first, so that no file is created for a queue that does not exist
			return nil, err
		}
	}
	var err error
	b.file, err = os.OpenFile(b.path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, exit.Usagef("--resume cannot write its progress file next to the input file: %v", err)
	}
	if err := b.lockAndLoad(ctx); err != nil {
		b.file.Close() // nothing was written
		return nil, err
	}
	return b, nil
}

func (b *bookmark) openSession(ctx context.Context) (err error) {
	b.current.Session, err = b.q.OpenSession(ctx)
	if client.Unsupported(err) {
		return errors.New("this service does not support producer sessions, which --resume needs to avoid duplicates; send the file without --resume")
	}
	if errors.Is(err, client.ErrUnsupportedCombination) {
		return fmt.Errorf("queue %s has several shards and so has no producer sessions, which --resume needs; to send a file twice without "+
			"duplicates, set --dedup-window of the queue and give each message a dedupId", b.q.Name())
	}
	return err
}

// lockAndLoad locks the bookmark, and loads the last checkpoint of an earlier run. If there is none, it makes sure that a session is
// open.
func (b *bookmark) lockAndLoad(ctx context.Context) error {
	taken, err := localfile.TryLockExclusive(b.file)
	if taken {
		return exit.Usagef("another command is sending %s to this queue; nothing was sent", b.input)
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", b.path, err)
	}
	found, err := b.loadLast()
	switch {
	case err != nil:
		return err
	case found && b.saved.FromLine != b.current.FromLine:
		return exit.Usagef("sending %s was started with --from-line %d; use the same value to continue, or remove %s to start again", b.input,
			b.saved.FromLine, b.path)
	case !found && b.current.Session.ID == 0:
		return b.openSession(ctx)
	}
	return nil
}

// loadLast loads the last complete line, and truncates a torn write that a crash has left after it.
func (b *bookmark) loadLast() (found bool, err error) {
	data, err := io.ReadAll(b.file)
	if err != nil {
		return false, err
	}
	at, end := lastCheckpoint(data)
	found = at != nil
	if found {
		b.saved, b.unverified = *at, at
	} else if strings.Trim(string(data), "\x00") != "" && data[0] != '{' {
		return false, exit.Usagef("%s is not a progress file, but --resume needs this name for one; rename the file", b.path)
	}
	if end < len(data) {
		err = os.Truncate(b.path, int64(end)) // by path, because Windows cannot truncate through a handle opened for appending
	}
	return found, err
}

// lastCheckpoint returns the last complete checkpoint in data and the offset of its end, or nil and 0.
func lastCheckpoint(data []byte) (last *checkpoint, end int) {
	for line := range bytes.Lines(data) {
		var at checkpoint
		if !bytes.HasSuffix(line, []byte("\n")) || json.Unmarshal(line, &at) != nil || at.Number == 0 {
			break
		}
		last = &at
		end += len(line)
	}
	return last, end
}

// CheckNotPartlySent refuses to send a file from its beginning if a run with --resume has begun it and has not finished.
func (in *Input) CheckNotPartlySent(queue string) error {
	if in.file == "" || in.Resume {
		return nil
	}
	path := bookmarkPath(in.file, queue)
	data, err := os.ReadFile(path)
	if err != nil {
		return nil // most files have no bookmark
	}
	if at, _ := lastCheckpoint(data); at != nil && !at.Done {
		return exit.Usagef("at least %d messages of %s were already sent to this queue; continue with --resume, or remove %s to send all messages again",
			at.Messages, in.file, path)
	}
	return nil
}

func bookmarkPath(input, queue string) string { return input + "." + strings.ToLower(queue) + ".sent" }

// skipSent reads past the messages that are already stored, and returns the pending requests, which must be sent again. It fails if
// these messages differ from those that the checkpoint describes.
func (b *bookmark) skipSent(from messageSource) (again [][]inputMessage, err error) {
	b.current = b.saved
	b.current.Sum, b.current.Done = nil, false
	for range b.saved.Messages {
		m, err := from.next()
		if err != nil {
			return nil, b.changedError()
		}
		b.current.Sum = b.current.Sum.extend(&m)
	}
	whole := b.current.Sum
	for _, n := range b.saved.Requests {
		some := make([]inputMessage, n)
		for i := range some {
			some[i], err = from.next()
			if err != nil {
				return nil, b.changedError()
			}
			whole = whole.extend(&some[i])
		}
		again = append(again, some)
	}
	if !bytes.Equal(whole, b.saved.Sum) {
		return nil, b.changedError()
	}
	return again, nil
}

func (b *bookmark) changedError() error {
	return exit.Usagef("nothing was sent: up to line %d, %s differs from the input of the earlier run\nrestore the earlier file and flags; or remove %s, "+
		"and choose where to continue with --from-line", b.saved.Last, b.input, b.path)
}

// savePending saves a checkpoint with the requests that are sent next. Without requests, it records that everything before line is
// stored and that nothing is pending.
func (b *bookmark) savePending(requests [][]inputMessage, line int) error {
	at := b.current
	at.Requests, at.First, at.Last = []int{}, line, line-1
	for i, some := range requests {
		if i == 0 {
			at.First = some[0].line
		}
		at.Last = some[len(some)-1].line
		at.Requests = append(at.Requests, len(some))
		for k := range some {
			at.Sum = at.Sum.extend(&some[k])
		}
	}
	sameStart := at.Session == b.saved.Session && at.Number == b.saved.Number
	if sameStart && slices.Equal(at.Requests, b.saved.Requests) && bytes.Equal(at.Sum, b.saved.Sum) {
		return nil // the saved checkpoint already describes these requests
	}
	return b.write(at)
}

// saveDone records that the whole file has been sent.
func (b *bookmark) saveDone() error {
	at := b.saved
	at.Done = true
	return b.write(at)
}

func (b *bookmark) write(at checkpoint) error {
	line, err := json.Marshal(&at)
	if err != nil {
		return err
	}
	if _, err = b.file.Write(append(line, '\n')); err == nil {
		err = b.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("cannot write the progress file: %w", err)
	}
	if b.saved.Number == 0 {
		syncDir(filepath.Dir(b.path))
	}
	b.saved = at
	return nil
}

// syncDir makes the directory entry of a new file durable, on systems that support it.
func syncDir(dir string) {
	if d, err := os.Open(dir); err == nil {
		_ = d.Sync()
		d.Close()
	}
}

// send sends the next request of the session, and retries temporary errors for up to retryTimeout. It does not retry a
// wide request that was refused, because its parts may succeed.
//
// Of a repeat, which an earlier run may have stored, it sends only the first part: the service may now refuse a wide
// request, which would not tell whether it is stored. The result then has the ids of the part or of the whole request.
func (b *bookmark) send(ctx context.Context, some []inputMessage, isRepeat bool) (result client.SendResult, err error) {
	outcome, part := client.NotStored, some
	if isRepeat {
		part = firstPart(some)
	}
	for begun, attempt := time.Now(), 1; ; attempt++ {
		messages := delayedContentsOf(part, b.now)
		at := &b.current
		result, err = b.q.RepeatNumberedPart(ctx, at.Session, at.Number, messages, len(some), client.SendOptions{})
		if err == nil {
			break
		}
		if needsNewSession(err) {
			return result, err
		}
		if errors.Is(err, client.ErrSession) || errors.Is(err, client.ErrRequestOld) {
			return result, b.sessionLost(some)
		}
		if client.OutcomeOf(err) == client.Unknown {
			outcome = client.Unknown
		}
		again := client.Temporary(err) && time.Since(begun) < b.retryTimeout && ctx.Err() == nil
		if outcome == client.NotStored && isWide(part) && wasRefused(err) {
			again = false
		}
		if again && attempt == 1 {
			b.onRetry(err)
		}
		if !again || !waitBackoff(ctx, attempt, err) {
			if attempt > 1 {
				err = &client.DeliveryError{Attempts: attempt, Outcome: outcome, Err: err}
			}
			return result, err
		}
	}
	b.unverified = nil
	b.current.Number++
	b.current.Messages += len(result.IDs)
	for i := range result.IDs {
		b.current.Sum = b.current.Sum.extend(&some[i])
	}
	return result, nil
}

// needsNewSession reports whether a split or merge has ended the session, and no attempt has stored the request.
func needsNewSession(err error) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && refusal.Is(client.ErrSession) && refusal.Reason == api.ReasonSetLost
}

// waitBackoff waits after a failed attempt. The wait grows with each attempt, and is at least as long as err demands. It returns
// false if ctx has ended.
func waitBackoff(ctx context.Context, attempt int, err error) bool {
	pause := backoff.After(attempt, 100*time.Millisecond, 2*time.Second)
	return interrupt.SleepUntil(ctx, time.Now().Add(max(pause, client.RetryAfter(err))))
}

// sessionLostError means that the queue no longer knows the producer session, and so cannot deduplicate the file's requests.
type sessionLostError struct{ text string }

func (e *sessionLostError) Error() string { return e.text }

// sessionLost returns a sessionLostError that says which lines were sent and how to continue. some are the messages of the rejected
// request.
func (b *bookmark) sessionLost(some []inputMessage) error {
	text := fmt.Sprintf("the queue no longer has the producer session of this file: more than 1,000 newer sessions have replaced it, or this is a "+
		"different queue named %s\n",
		b.q.Name())
	at := b.unverified
	if at == nil {
		at = &checkpoint{Requests: []int{len(some)}, First: some[0].line, Last: some[len(some)-1].line}
	}
	return &sessionLostError{text + b.howToContinue(at)}
}

// repetitionRefused returns the error for a request of an earlier run that the service now refuses. That run may have stored the
// request, for example under a higher size limit, so the checkpoint must not change.
func (b *bookmark) repetitionRefused(some []inputMessage, err error) error {
	at := b.saved
	at.First = some[0].line
	return fmt.Errorf("the service refused lines %d to %d, which an earlier run may have stored: %w\n"+
		"fix that without changing the file, and run the same command again\nif the file must change: %s",
		at.First, some[len(some)-1].line, err, b.howToContinue(&at))
}

// howToContinue says which lines were sent according to a checkpoint, and how to continue without the bookmark.
func (b *bookmark) howToContinue(at *checkpoint) string {
	if !at.Done && len(at.Requests) > 0 {
		return fmt.Sprintf("all lines before %d were sent; lines %d to %d may have been sent, in order, up to any point\nfind the last of them that is "+
			"in the queue, remove %s, and continue at the next line with --from-line", at.First, at.First, at.Last, b.path)
	}
	return fmt.Sprintf("all lines up to %d were sent; to continue after them, remove %s and add --from-line %d; to send all lines to a different "+
		"queue, only remove that file", at.Last, b.path, at.Last+1)
}
