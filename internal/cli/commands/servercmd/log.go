package servercmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/opencmq/cmq/internal/base/stdio"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/node/config"
)

// LogFlushTimeout is how long a stopping server waits for its buffered output to be read.
const LogFlushTimeout = time.Second

// serverLog is the log of a server.
type serverLog struct {
	*slog.Logger
	level slog.LevelVar
	Lines *stdio.Writer
}

// openLog creates the log of a server. After this call, writes to the app's standard output and standard error never block on a slow
// reader, and never fail because the reader is gone.
func openLog(a *app.App, c config.Log) (*serverLog, error) {
	l := new(serverLog)
	if err := l.setLevel(c.Level); err != nil {
		return nil, exit.Usagef("log level: %v", err)
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // otherwise SIGPIPE ends the process when it writes to a closed standard error
	stderr := a.Stderr
	if stderr == os.Stderr {
		stderr = stdio.Detach()
	}
	handler := func(w io.Writer, o *slog.HandlerOptions) slog.Handler { return slog.NewTextHandler(w, o) }
	if c.Format == "json" || c.Format == "auto" && !output.IsTerminal(stderr) {
		handler = func(w io.Writer, o *slog.HandlerOptions) slog.Handler { return slog.NewJSONHandler(w, o) }
	}
	l.Lines = stdio.New(stderr, func(lines uint64) []byte {
		var line bytes.Buffer
		slog.New(handler(&line, nil)).Warn(droppedLinesText(lines))
		return line.Bytes()
	})
	a.Stderr = l.Lines
	a.Stdout = stdio.New(a.Stdout, func(lines uint64) []byte { return []byte("cmq: " + droppedLinesText(lines) + "\n") })
	l.Logger = slog.New(handler(l.Lines, &slog.HandlerOptions{Level: &l.level, ReplaceAttr: durationWithUnit}))
	return l, nil
}

// durationWithUnit makes the JSON format write a duration as the text format does, such as "1.5s", and not as bare nanoseconds.
func durationWithUnit(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		return slog.String(a.Key, a.Value.Duration().String())
	}
	return a
}

func droppedLinesText(lines uint64) string {
	return fmt.Sprintf("%d lines of output were dropped, because the program that reads the output was too slow or had stopped", lines)
}

func (l *serverLog) setLevel(name string) error {
	var level slog.Level
	if err := level.UnmarshalText([]byte(name)); err != nil {
		return err
	}
	l.level.Set(level)
	return nil
}

// logAlways logs regardless of the log level. It is used for the result of an operator's request, such as a reload.
func (l *serverLog) logAlways(level slog.Level, text string, args ...any) {
	r := slog.NewRecord(time.Now(), level, text, 0)
	r.Add(args...)
	l.Handler().Handle(context.Background(), r) // a stdio.Writer does not fail
}

// FlushOutput waits until a server's buffered output is written, at most until end. For other commands it does nothing.
func FlushOutput(a *app.App, end time.Time) {
	for _, w := range []io.Writer{a.Stdout, a.Stderr} {
		if s, ok := w.(*stdio.Writer); ok {
			s.Flush(time.Until(end))
		}
	}
}

// reloadConfig reads the configuration again with load, copies the reloadable settings into running, and calls use to apply them. It
// logs which changes took effect and which need a restart. If the configuration is invalid, nothing changes.
func reloadConfig[C config.Config | config.Agent](l *serverLog, running *C, load func() (C, error), use func()) {
	next, err := load()
	if err != nil {
		l.logAlways(slog.LevelError, "the configuration was not reloaded, because it is invalid; the previous settings stay in effect", "error", err)
		return
	}
	now, later := config.Reload(running, next)
	use()
	l.logAlways(slog.LevelInfo, "the configuration was reloaded", "changed", strings.Join(now, ", "), "needs_restart", strings.Join(later, ", "))
}
