package importer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/textfile"
)

// Input are the flags that select the input of cmq send and cmq topic publish, and its format.
type Input struct {
	file              string
	lines, jsonl, csv bool
	null              bool
	bodyColumn        string
	ignoreColumns     []string
	newDedupIDs       bool
	encoding          string
	fromLine          int
	Resume            bool
	topic             bool // the messages are for a topic

	hasGroupFlag, hasPriorityFlag bool // set by FieldFlags.Fields

	maxSize     func(context.Context) (int, error) // fetches the maximum message size of the queue or topic; 0 means unknown
	fetchLimits func(context.Context, any) error   // see Config
	destination func() destination                 // fetches the settings of the queue or topic, once
	now         func() time.Time                   // set for a topic
	onPause     func() error                       // see pausingReader
}

// AddFlags adds the flags that select the input and its format, except --resume, which only queues support.
func (in *Input) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&in.file, "file", "", "read this file instead of standard input; the whole file is one message unless you give --lines, --null, --jsonl or --csv")
	f.BoolVar(&in.lines, "lines", false, "each line of the input is a message; blank lines are skipped")
	f.BoolVar(&in.null, "null", false, "a NUL byte ends each message of the input, as cmq receive --null prints them; --from-line counts these messages")
	f.BoolVar(&in.jsonl, "jsonl", false, "each line of the input is a JSON object with a message, as cmq receive -o json prints them")
	f.BoolVar(&in.csv, "csv", false, "the input is CSV with a header line; each row is a message, and the column named body has its text")
	f.StringVar(&in.bodyColumn, "body-column", "", "with --csv: the column that has the message bodies; unknown columns are then ignored")
	f.StringArrayVar(&in.ignoreColumns, "ignore-column", nil, "with --csv: ignore the column with this `NAME`; may be repeated")
	f.BoolVar(&in.newDedupIDs, "new-dedup-ids", false, "give new deduplication ids to the messages that have a msgId, so that a queue that remembers the "+
		"originals stores these copies")
	f.StringVar(&in.encoding, "encoding", "",
		"encoding of the input, such as gbk, big5, shift_jis, windows-1252 or utf-16le; messages are sent as UTF-8.\nDefault: UTF-8, or the encoding of "+
			"the byte-order mark; input that is not text in that encoding is rejected")
	f.IntVar(&in.fromLine, "from-line", 1, "start at this line of the input, and skip the lines before it")
}

// formatFlag returns the flag that selects how messages are separated, or "" if the whole input is one message.
func (in *Input) formatFlag() string {
	for name, on := range map[string]bool{"--lines": in.lines, "--null": in.null, "--jsonl": in.jsonl, "--csv": in.csv} {
		if on {
			return name
		}
	}
	return ""
}

// Check rejects invalid combinations of flags and arguments.
func (in *Input) Check(bodies []string) error {
	form := in.formatFlag()
	switch {
	case in.lines && in.jsonl || in.lines && in.csv || in.jsonl && in.csv:
		return exit.Usagef("use only one of --lines, --jsonl and --csv")
	case in.null && (in.lines || in.jsonl || in.csv || in.encoding != ""):
		return exit.Usagef("--null sends each message byte for byte; leave out --lines, --jsonl, --csv and --encoding")
	case in.file != "" && len(bodies) > 0:
		return exit.Usagef("--file %s cannot be combined with a BODY argument", in.file)
	case form != "" && len(bodies) > 0:
		if _, err := os.Stat(bodies[0]); err == nil {
			return exit.Usagef("%s reads standard input, not an argument; to read the file, use: %s --file %s", form, form, bodies[0])
		}
		return exit.Usagef("%s reads standard input or --file, and cannot be combined with a BODY argument", form)
	case in.Resume && (in.file == "" || in.file == "-"):
		return exit.Usagef("--resume needs --file FILE, because it reads the input again when it continues")
	case in.bodyColumn != "" && !in.csv:
		return exit.Usagef("--body-column needs --csv")
	case len(in.ignoreColumns) > 0 && !in.csv:
		return exit.Usagef("--ignore-column needs --csv")
	case in.newDedupIDs && !in.csv && !in.jsonl:
		return exit.Usagef("--new-dedup-ids needs --jsonl or --csv")
	case in.fromLine < 1:
		return exit.Usagef("--from-line must be at least 1")
	case in.fromLine > 1 && form == "":
		return exit.Usagef("--from-line needs --lines, --jsonl, --csv or --null")
	case in.encoding == "":
		return nil
	case form == "":
		return exit.Usagef("--encoding needs --lines, --jsonl or --csv; other input is sent byte for byte")
	}
	if _, err := htmlindex.Get(in.encoding); err != nil {
		return exit.Usagef("unknown --encoding %q; use gbk, gb18030, big5, shift_jis, euc-kr, windows-1252, utf-16le or another encoding that web "+
			"browsers support",
			in.encoding)
	}
	return nil
}

// openedInput is a messageSource together with the file that it reads.
type openedInput struct {
	messageSource
	io.Closer
	messages int // the number of messages; 0 if unknown
}

// openInput opens the input. For a regular file with several messages, it first validates all of them, so that nothing is sent if
// any message is invalid.
func (c *Config) openInput(ctx context.Context, in *Input, defaults inputMessage) (*openedInput, error) {
	if in.file == "" || in.file == "-" {
		if err := c.checkPartlyRead(in); err != nil {
			return nil, err
		}
		what := "type the message"
		if in.formatFlag() != "" {
			what = "type one message per line"
		}
		stdin := func(ctx context.Context) io.Reader { return c.PromptStdin(ctx, what) }
		r, err := in.source(newPausingReader(ctx, c.Stdin, stdin, in.onPause), defaults, c.warnOnce())
		return &openedInput{messageSource: r, Closer: io.NopCloser(nil)}, err
	}
	f, err := os.Open(in.file)
	if err != nil {
		return nil, exit.UsageError{Text: err.Error()}
	}
	n := 0
	if info, err := f.Stat(); err == nil && info.IsDir() {
		err = exit.Usagef("%s is a directory", in.file)
		return nil, errors.Join(err, f.Close())
	} else if err == nil && info.Mode().IsRegular() && in.formatFlag() != "" {
		if n, err = in.validateFile(ctx, f, defaults); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	file := func(ctx context.Context) io.Reader { return interrupt.NewReader(ctx, f) }
	r, err := in.source(newPausingReader(ctx, f, file, in.onPause), defaults, c.warnOnce())
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &openedInput{messageSource: r, Closer: f, messages: n}, nil
}

// checkPartlyRead refuses standard input that is a regular file from which another program has already read, unless --file - asks for it.
// An input of many messages may follow one header line, as in: { read header; cmq send q --lines; } < file. That gets only a warning,
// although the first iteration of a loop looks the same.
func (c *Config) checkPartlyRead(in *Input) error {
	f, isFile := c.Stdin.(*os.File)
	if !isFile || in.file == "-" {
		return nil
	}
	offset := offsetIn(f)
	switch {
	case offset == 0:
		return nil
	case in.formatFlag() != "" && isSecondLine(f, offset):
		fmt.Fprintln(c.Stderr, "cmq: the first line of standard input is already read; sending the rest of the file. To avoid this warning, add: --file -")
		return nil
	}
	return exit.Usagef("no BODY is given, and standard input is a file that is already partly read, as in a loop with: while read\n" +
		"Nothing was sent. Is a variable empty? Put it in quotes. To send the rest of the file, add: --file -")
}

// offsetIn returns how many bytes of a regular file are already read, and 0 for any other file.
func offsetIn(f *os.File) int64 {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return 0
	}
	offset, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0
	}
	return offset
}

// isSecondLine reports whether the second line of the file begins at the offset.
func isSecondLine(f *os.File, offset int64) bool {
	first, err := bufio.NewReader(io.NewSectionReader(f, 0, min(offset, maxBody))).ReadString('\n')
	return err == nil && int64(len(first)) == offset
}

// warnOnce returns a function that prints the first warning of each kind, and drops all others.
func (c *Config) warnOnce() func(string) {
	warned := make(map[string]bool)
	return func(text string) {
		kind := valuesInWarning.ReplaceAllString(text, "")
		if !warned[kind] && len(warned) < maxReportedErrors {
			warned[kind] = true
			fmt.Fprintln(c.Stderr, "cmq: "+text)
		}
	}
}

// valuesInWarning matches what differs between warnings of one kind: quoted text, and words that begin with a digit.
var valuesInWarning = regexp.MustCompile(`"(\\.|[^"])*"|\d\S*`)

// maxReportedErrors is the maximum number of invalid messages of a file that are reported.
const maxReportedErrors = 10

// validateFile checks and counts all messages of a file, and then seeks back to its start.
func (in *Input) validateFile(ctx context.Context, f *os.File, defaults inputMessage) (messages int, err error) {
	r, err := in.source(interrupt.NewReader(ctx, f), defaults, func(string) {})
	if err != nil {
		return 0, err
	}
	limit, err := in.maxSize(ctx)
	if errors.As(err, new(*client.TransportError)) && !in.Resume { // --resume retries until the service responds
		return 0, err
	}
	if limit == 0 {
		limit = maxBody // a key that may not read the attributes may still have permission to send
	}
	check := in.newCheck(ctx, limit)
	if err := check(&defaults); err != nil {
		return 0, exit.Usagef("nothing was sent: %v", err)
	}
	var faults []string
	for more := true; more && len(faults) < maxReportedErrors; {
		at, err := r.next()
		if err == nil {
			err = asBadMessage(check(&at))
		}
		switch {
		case errors.Is(err, io.EOF):
			more = false
		case errors.Is(err, context.Canceled):
			return 0, err
		case err != nil:
			if errors.Is(err, errLongLine) && limit < maxBody {
				err = fmt.Errorf("%w; the current limit is %d bytes", err, limit)
			}
			faults = append(faults, fmt.Sprintf("line %d: %v", at.line, err))
			more = errors.As(err, new(badMessageError))
		default:
			messages++
		}
	}
	if len(faults) > 0 {
		return 0, exit.Usagef("%s: nothing was sent, because of these errors:\n%s", in.file, strings.Join(faults, "\n"))
	}
	_, err = f.Seek(0, io.SeekStart)
	return messages, err
}

// source returns a messageSource that reads r in the format that the flags select. defaults has the settings for messages that do
// not specify their own.
func (in *Input) source(r io.Reader, defaults inputMessage, warn func(string)) (messageSource, error) {
	if in.formatFlag() == "" {
		return &wholeInputSource{r: r, defaults: defaults}, nil
	}
	if in.null {
		records := lineReader{r: bufio.NewReader(r), max: maxBody, errTooLong: errLongLine, null: true}
		return &fromLineSource{&lineSource{lineReader: records, defaults: defaults}, in.fromLine, defaults.tags, warn}, nil
	}
	text := textfile.DecodeToUTF8(r, in.encoding)
	lines := lineReader{r: bufio.NewReader(text), max: maxEncodedMessageBytes, errTooLong: fmt.Errorf("has more than %d bytes", maxEncodedMessageBytes)}
	var all messageSource
	switch {
	case in.csv:
		t := &csvSource{lineReader: lines, defaults: defaults, in: in}
		if err := t.readHeader(); errors.Is(err, context.Canceled) {
			return nil, err
		} else if err != nil {
			return nil, exit.Usagef("line %d: %v", t.number, err)
		}
		if len(t.ignoredColumns) > 0 {
			warn("these columns are ignored: " + strings.Join(t.ignoredColumns, ", "))
		}
		all = t
	case in.jsonl:
		all = &jsonLinesSource{lineReader: lines, defaults: defaults, topic: in.topic}
	default:
		lines.max, lines.errTooLong = maxBody, errLongLine
		all = &lineSource{lineReader: lines, defaults: defaults}
	}
	all = &copySource{all, in.newDedupIDs, in.destination, warn, make(map[api.DedupHash]string)}
	if in.topic {
		all = &undelayedSource{all, in.now}
	}
	return &fromLineSource{all, in.fromLine, defaults.tags, warn}, nil
}

// wholeInputSource returns its entire input as one message.
type wholeInputSource struct {
	r        io.Reader
	defaults inputMessage
	done     bool
}

func (w *wholeInputSource) next() (inputMessage, error) {
	r := w.defaults
	if w.done {
		return r, io.EOF
	}
	w.done = true
	body, err := io.ReadAll(io.LimitReader(w.r, maxBody+1))
	if err == nil && len(body) > maxBody {
		r.unread, err = io.Copy(io.Discard, io.LimitReader(w.r, maxCountedBytes-maxBody))
	}
	r.body = string(body)
	if err != nil {
		return r, fmt.Errorf("the input ended early: %w", err)
	}
	return r, nil
}

// maxCountedBytes limits how far an oversized input is read just to report its size. The input may be endless.
const maxCountedBytes = 64 << 20

// fromLineSource skips the messages before a given line, and warns about suspicious values in the other messages.
type fromLineSource struct {
	messageSource
	line int
	tags []string // the values of --tag, which have already been checked
	warn func(string)
}

func (f *fromLineSource) next() (inputMessage, error) {
	for {
		r, err := f.messageSource.next()
		switch {
		case err != nil && !errors.As(err, new(badMessageError)):
			return r, err
		case r.line < f.line:
			continue
		case err == nil:
			f.warnAbout(&r)
		}
		return r, err
	}
}

func (f *fromLineSource) warnAbout(r *inputMessage) {
	if r.warning != "" {
		f.warn(fmt.Sprintf("line %d: %s", r.line, r.warning))
	}
	if whole := flagvalue.RoundUpToSecond(r.delay); whole != r.delay {
		f.warn(fmt.Sprintf("line %d: the delay %s is rounded up to %s, because the service accepts only whole seconds", r.line, r.delay, whole))
		r.delay = whole
	}
	for _, tag := range r.tags {
		if strings.Contains(tag, ",") && !slices.Contains(f.tags, tag) {
			f.warn(fmt.Sprintf("line %d: %q is one tag that contains a comma; for several tags, use one CSV column for each, or a JSON array", r.line, tag))
		}
	}
}

// errLongLine is the error for a message that is too large for every queue.
var errLongLine = fmt.Errorf("has more than %d bytes, which is the maximum for --max-size", maxBody)
