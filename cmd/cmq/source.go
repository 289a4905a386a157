package main

import (
	"bufio"
	"errors"
	"io"
	"strings"
)

// source gives one message of the input after the other, and io.EOF behind the last. With another error the message has the line of it;
// behind a badMessage there may be more.
type source interface {
	next() (message, error)
}

// badMessage is what is wrong with a single message.
type badMessage struct{ error }

// Unwrap gives the cause.
func (e badMessage) Unwrap() error { return e.error }

func bad(err error) error {
	if err == nil {
		return nil
	}
	return badMessage{err}
}

// maxWritten bounds what one message may take up in the input: each byte of its body may be escaped.
const maxWritten = 8 << 20

// lineReader gives lines. One that is too long is refused as soon as it is: it may have no end.
type lineReader struct {
	r      *bufio.Reader
	max    int
	long   error // for a line that has more bytes than max
	number int   // of the newest line, from 1
	null   bool  // a NUL byte ends a line, and every other byte belongs to it
	rest   bool  // of a line that was too long is still to be passed

	order string // the encoding with which the first line is UTF-16, if the input is that
}

// next gives a line without its end.
func (l *lineReader) next() (string, error) {
	line, err := l.line()
	return l.withoutEnd(line), err
}

func (l *lineReader) withoutEnd(line string) string {
	if l.null {
		return strings.TrimSuffix(line, "\x00")
	}
	return withoutEnd(line)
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
		case l.rest:
			l.rest = !whole
			continue
		}
		line = append(line, part...)
		if len(line) > l.max && len(l.withoutEnd(string(line[l.max:]))) > 0 {
			l.rest = !whole
			return "", bad(l.long)
		}
		if whole {
			if l.number == 1 {
				l.order = utf16Order(line)
			}
			return string(line), nil
		}
	}
}

func withoutEnd(line string) string { return strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r") }

// textLines are lines that are messages as they stand.
type textLines struct {
	lineReader
	like  message                            // settings of all
	doubt func(line int, body, order string) // sees each, except with null
}

func (t *textLines) next() (message, error) {
	r := t.like
	for {
		body, err := t.lineReader.next()
		r.line, r.body = t.number, body
		if err != nil {
			return r, err
		}
		if t.null && body != "" {
			return r, nil
		}
		if strings.TrimSpace(body) != "" {
			t.doubt(r.line, body, t.order)
			return r, nil
		}
	}
}
