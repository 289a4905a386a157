package importer

import (
	"bufio"
	"errors"
	"io"
	"strings"

	"github.com/opencmq/cmq/internal/cli/textfile"
)

// messageSource returns the messages of an input in order, and io.EOF after the last. With any other error, the returned message has
// the line of the error. Reading can continue after a badMessageError.
type messageSource interface {
	next() (inputMessage, error)
}

// badMessageError is an error that affects only one message of the input.
type badMessageError struct{ error }

// Unwrap returns the cause.
func (e badMessageError) Unwrap() error { return e.error }

func asBadMessage(err error) error {
	if err == nil {
		return nil
	}
	return badMessageError{err}
}

// maxEncodedMessageBytes limits the size of one message in JSON or CSV input, where every byte of the body may be escaped.
const maxEncodedMessageBytes = 8 << 20

// lineReader reads lines. It rejects a line as soon as it exceeds max bytes, because the line may be endless.
type lineReader struct {
	r          *bufio.Reader
	max        int
	errTooLong error // returned for a line with more than max bytes
	number     int   // the number of the last line read, from 1
	null       bool  // a NUL byte ends a line, and every other byte belongs to it
	skipRest   bool  // the rest of an oversized line must still be skipped
}

// next returns the next line without its terminator.
func (l *lineReader) next() (string, error) {
	line, err := l.line()
	return l.trimTerminator(line), err
}

func (l *lineReader) trimTerminator(line string) string {
	if l.null {
		return strings.TrimSuffix(line, "\x00")
	}
	return textfile.TrimLineEnd(line)
}

func (l *lineReader) line() (string, error) {
	var line []byte
	l.number++
	end := byte('\n')
	if l.null {
		end = 0
	}
	for {
		part, err := l.r.ReadSlice(end)
		whole := !errors.Is(err, bufio.ErrBufferFull)
		switch {
		case whole && err != nil && (!errors.Is(err, io.EOF) || len(line)+len(part) == 0):
			return "", err
		case l.skipRest:
			l.skipRest = !whole
			continue
		}
		line = append(line, part...)
		if len(line) > l.max && len(l.trimTerminator(string(line[l.max:]))) > 0 {
			l.skipRest = !whole
			return "", asBadMessage(l.errTooLong)
		}
		if whole {
			return string(line), nil
		}
	}
}

// lineSource returns each non-blank line verbatim as a message.
type lineSource struct {
	lineReader
	defaults inputMessage // the settings of all messages
}

const carriageReturnWarning = "contains carriage returns; if they are line ends, as on old Macs, " +
	`convert them first with: tr '\r' '\n'`

func (t *lineSource) next() (inputMessage, error) {
	r := t.defaults
	for {
		body, err := t.lineReader.next()
		r.line, r.body = t.number, body
		if err != nil {
			return r, err
		}
		if t.null && body != "" {
			return r, nil
		}
		if strings.TrimSpace(body) == "" {
			continue
		}
		if strings.Contains(body, "\r") {
			r.warning = carriageReturnWarning
		}
		return r, asBadMessage(textfile.Check(body))
	}
}
