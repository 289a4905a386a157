package main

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
)

// bookmark remembers how far a file is sent, so that each of its messages is stored once although the command is killed at any moment.
//
// Requests go in a producer session, which knows a request by its number: one that is repeated stores nothing again. Before some are made,
// the bookmark says which: their numbers and messages. After a kill exactly these are made again, whatever had become of them. So nothing
// has to be written after an answer, and one write is enough for many messages.
//
// It lies beside the file, as NAME.QUEUE.sent, and only grows: a line for each time it was written, of which the last whole one counts. It
// stays when all is sent, since the command may be killed at that moment too.
type bookmark struct {
	path  string
	input string // the file that is sent
	q     *client.Queue
	file  *os.File

	patience time.Duration // how long a request is repeated, which does no harm in a session
	waits    func(error)   // hears why it is
	noted    place         // the last line
	now      place         // its numbers are those of the next request

	found *place // by this command, as long as the queue has not confirmed it
}

// place is a line of a bookmark.
type place struct {
	FromLine int            `json:"fromLine"` // where the file was begun: --from-line
	Session  client.Session `json:"session"`
	Messages int            `json:"messages"` // stored before the requests that are on their way
	Number   uint64         `json:"number"`   // of the first of these
	Requests []int          `json:"requests"` // how many messages each has
	First    int            `json:"first"`    // line of the first message on its way; if there is none, of the next one
	Last     int            `json:"last"`     // line of the last message on its way; if there is none, of what is sent
	Sum      sum            `json:"sum"`      // of all messages up to there
	Done     bool           `json:"done,omitempty"`
}

// sum stands for messages in their order.
type sum []byte

// with is the sum of one message more.
func (s sum) with(m *message) sum {
	h := sha256.New()
	h.Write(s)
	_ = binary.Write(h, binary.BigEndian, int64(m.delay)) // a hash takes everything
	h.Write([]byte(m.headers))
	h.Write([]byte(m.body))
	return h.Sum(nil)
}

// strideRequests is how many requests are noted down together: writing to the disk is slow, and what is noted is in doubt if the queue has
// forgotten the session.
const strideRequests = 16

// openBookmark reads the bookmark of a file for a queue, or makes it and opens a session.
func openBookmark(ctx context.Context, input string, q *client.Queue, fromLine int) (*bookmark, error) {
	b := &bookmark{path: bookmarkPath(input, q.Name()), input: input, q: q}
	b.now = place{FromLine: fromLine, Number: 1}
	if _, err := os.Stat(b.path); errors.Is(err, fs.ErrNotExist) {
		if err := b.openSession(ctx); err != nil { // of a queue that is not there nothing is noted down
			return nil, err
		}
	}
	var err error
	if b.file, err = os.OpenFile(b.path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600); err != nil {
		return nil, usagef("--resume notes down beside the file what is sent: %v", err)
	}
	if err := b.begun(ctx); err != nil {
		b.file.Close() // nothing was written
		return nil, err
	}
	return b, nil
}

func (b *bookmark) openSession(ctx context.Context) (err error) {
	b.now.Session, err = b.q.OpenSession(ctx)
	if client.Unsupported(err) {
		return errors.New("this service cannot tell which messages it has already; send the file without --resume")
	}
	return err
}

// begun finds out how far another command has come.
func (b *bookmark) begun(ctx context.Context) error {
	taken, err := claim(b.file)
	if taken {
		return usagef("another command is sending %s to this queue; nothing was sent", b.input)
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", b.path, err)
	}
	found, err := b.last()
	switch {
	case err != nil:
		return err
	case found && b.noted.FromLine != b.now.FromLine:
		return usagef("%s was begun with --from-line %d; go on with that, or remove %s to begin anew", b.input, b.noted.FromLine, b.path)
	case !found && b.now.Session.ID == 0:
		return b.openSession(ctx)
	}
	return nil
}

// last reads the last whole line. What is torn behind it, when the machine stopped, is cut off.
func (b *bookmark) last() (found bool, err error) {
	data, err := io.ReadAll(b.file)
	if err != nil {
		return false, err
	}
	at, end := lastPlace(data)
	if found = at != nil; found {
		b.noted, b.found = *at, at
	} else if strings.Trim(string(data), "\x00") != "" && data[0] != '{' {
		return false, usagef("%s has something else in it; --resume notes down there what is sent", b.path)
	}
	if end < len(data) {
		err = os.Truncate(b.path, int64(end)) // Windows has no other way for a file that is appended to
	}
	return found, err
}

// lastPlace finds the last whole line and where it ends; nil: there is none.
func lastPlace(data []byte) (last *place, end int) {
	for line := range bytes.Lines(data) {
		var at place
		if !bytes.HasSuffix(line, []byte("\n")) || json.Unmarshal(line, &at) != nil || at.Number == 0 {
			break
		}
		last = &at
		end += len(line)
	}
	return last, end
}

// notHalfSent refuses to send a file from its beginning that was begun with --resume, and is not sent to its end.
func notHalfSent(input, queue string) error {
	path := bookmarkPath(input, queue)
	data, err := os.ReadFile(path)
	if err != nil {
		return nil // most have none
	}
	if at, _ := lastPlace(data); at != nil && !at.Done {
		return usagef("%d messages of %s were sent to this queue, and perhaps more; go on with --resume, or remove %s to send all of them again", at.Messages, input, path)
	}
	return nil
}

func bookmarkPath(input, queue string) string { return input + "." + strings.ToLower(queue) + ".sent" }

// find passes what is stored, and gives the requests that were on their way.
func (b *bookmark) find(from source) (again [][]message, err error) {
	b.now = b.noted
	b.now.Sum, b.now.Done = nil, false
	for range b.noted.Messages {
		m, err := from.next()
		if err != nil {
			return nil, b.changed()
		}
		b.now.Sum = b.now.Sum.with(&m)
	}
	whole := b.now.Sum
	for _, n := range b.noted.Requests {
		some := make([]message, n)
		for i := range some {
			if some[i], err = from.next(); err != nil {
				return nil, b.changed()
			}
			whole = whole.with(&some[i])
		}
		again = append(again, some)
	}
	if !bytes.Equal(whole, b.noted.Sum) {
		return nil, b.changed()
	}
	return again, nil
}

func (b *bookmark) changed() error {
	return usagef("nothing was sent: up to line %d %s is not what was sent before, or was on its way\n"+
		"put the file back as it was, and the flags; or remove %s, and say where to go on with --from-line", b.noted.Last, b.input, b.path)
}

// begin notes down the requests that are made next; without any, that all before line is sent and nothing on its way.
func (b *bookmark) begin(requests [][]message, line int) error {
	at := b.now
	at.Requests, at.First, at.Last = []int{}, line, line-1
	for i, some := range requests {
		if i == 0 {
			at.First = some[0].line
		}
		at.Last = some[len(some)-1].line
		at.Requests = append(at.Requests, len(some))
		for k := range some {
			at.Sum = at.Sum.with(&some[k])
		}
	}
	if at.Number == b.noted.Number && slices.Equal(at.Requests, b.noted.Requests) && bytes.Equal(at.Sum, b.noted.Sum) {
		return nil // they are made again
	}
	return b.write(at)
}

// done notes down that everything was sent.
func (b *bookmark) done() error {
	at := b.noted
	at.Done = true
	return b.write(at)
}

func (b *bookmark) write(at place) error {
	line, err := json.Marshal(&at)
	if err != nil {
		return err
	}
	if _, err = b.file.Write(append(line, '\n')); err == nil {
		err = b.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("what is sent cannot be noted down: %w", err)
	}
	if b.noted.Number == 0 {
		syncDir(filepath.Dir(b.path))
	}
	b.noted = at
	return nil
}

// syncDir makes the name of a new file durable, where the system has that.
func syncDir(dir string) {
	if d, err := os.Open(dir); err == nil {
		_ = d.Sync()
		d.Close()
	}
}

// send makes the next request, and repeats it while that may help.
func (b *bookmark) send(ctx context.Context, some []message) ([]string, error) {
	var ids []string
	var err error
	outcome := client.NotStored
	for begun, attempt := time.Now(), 1; ; attempt++ {
		ids, err = b.q.SendNumberedWith(ctx, b.now.Session, b.now.Number, bodies(some), some[0].options())
		if err == nil {
			break
		}
		if errors.Is(err, client.ErrSession) || errors.Is(err, client.ErrRequestOld) {
			return nil, b.lost(some)
		}
		if client.OutcomeOf(err) == client.Unknown {
			outcome = client.Unknown
		}
		again := client.Temporary(err) && time.Since(begun) < b.patience && ctx.Err() == nil
		if again && attempt == 1 {
			b.waits(err)
		}
		if !again || !rest(ctx, attempt, err) {
			if attempt > 1 {
				err = &client.DeliveryError{Attempts: attempt, Outcome: outcome, Err: err}
			}
			return nil, err
		}
	}
	b.found = nil
	b.now.Number++
	b.now.Messages += len(some)
	for i := range some {
		b.now.Sum = b.now.Sum.with(&some[i])
	}
	return ids, nil
}

// rest waits after a failed attempt, longer each time and at least as long as err asks for; it reports whether ctx goes on.
func rest(ctx context.Context, attempt int, err error) bool {
	backoff := min(time.Duration(attempt)*100*time.Millisecond, 2*time.Second)
	return sleepUntil(ctx, time.Now().Add(max(backoff, client.RetryAfter(err))))
}

// lostError says that the queue does not know what it has of a file.
type lostError struct{ text string }

func (e *lostError) Error() string { return e.text }

// lost is what to do when the queue does not know the session in which some were to be sent.
func (b *bookmark) lost(some []message) error {
	text := fmt.Sprintf("the queue does not remember this file any more: more than 1,000 other senders came after it, or this is another queue called %s\n", b.q.Name())
	at := b.found
	if at == nil {
		at = &place{Requests: []int{len(some)}, First: some[0].line, Last: some[len(some)-1].line}
	}
	if !at.Done && len(at.Requests) > 0 {
		text += fmt.Sprintf("all lines before %d were sent; of lines %d to %d perhaps none, some or all, in their order\n"+
			"look for the last of them that is in the queue, remove %s, and go on behind it: --from-line", at.First, at.First, at.Last, b.path)
	} else {
		text += fmt.Sprintf("all lines up to %d were sent; to go on behind them, remove %s and add --from-line %d; to send all to another queue, only remove it", at.Last, b.path, at.Last+1)
	}
	return &lostError{text}
}
