package witness

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/site/link"
)

// The files in the directory of a witness.
const (
	CodeFile  = "code" // the secret that authenticates the sites, created at the first start
	stateFile = "witness.json"
	lockFile  = "lock"
)

// Each request uses its own TLS connection, with keys derived from the code. Request and response are JSON.
const (
	asSite, asWitness = 1, 2 // stand in for cluster ids in link.Keys

	connTimeout     = 5 * time.Second // for one connection
	maxConns        = 1024            // open at the same time
	maxMessageBytes = 1 << 20         // of a request or a response

	acceptBackoff = 200 * time.Millisecond // after a failed Accept
)

// Server is a running witness and its directory.
type Server struct {
	fs      vfs.FS
	dir     string
	log     *slog.Logger
	lock    io.Closer
	keys    *tls.Config
	started time.Time

	mu    sync.Mutex
	state State // always equal to the state on disk, except for the fields that are not stored
}

// Open reads the directory of a witness. In an empty directory it creates a witness that serves no pair yet.
func Open(fsys vfs.FS, dir string, log *slog.Logger) (_ *Server, err error) {
	s := &Server{fs: fsys, dir: dir, log: log, started: time.Now()}
	if err := vfs.MakeDirs(fsys, dir); err != nil {
		return nil, err
	}
	s.lock, err = fsys.Lock(filepath.Join(dir, lockFile))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	if err := errors.Join(s.readCode(), s.readState()); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Server) readCode() error {
	name := filepath.Join(s.dir, CodeFile)
	code, err := vfs.ReadFile(s.fs, name)
	if errors.Is(err, fs.ErrNotExist) {
		code = []byte(rand.Text() + "\n")
		err = vfs.WriteFile(s.fs, name, code)
	}
	if err == nil && len(strings.TrimSpace(string(code))) < len(rand.Text()) {
		err = fmt.Errorf("%s is damaged; empty the witness's data directory, run cmq site witness --remove, and set the witness again", name)
	}
	s.keys = link.Keys(strings.TrimSpace(string(code)), asWitness, asSite)
	return err
}

func (s *Server) readState() error {
	name := filepath.Join(s.dir, stateFile)
	data, err := vfs.ReadFile(s.fs, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && json.Unmarshal(data, &s.state) != nil:
		return fmt.Errorf("%s is damaged; empty the witness's data directory, run cmq site witness --remove, and set the witness again", name)
	}
	return err
}

// Enrolled reports whether a pair of sites has made this server its witness.
func (s *Server) Enrolled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Pair != ""
}

// Close releases the lock on the directory.
func (s *Server) Close() error { return s.lock.Close() }

// Serve handles requests until ctx ends or the disk fails. It closes the listener.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	context.AfterFunc(serving, func() { _ = l.Close() })
	slots := make(chan struct{}, maxConns)
	for {
		conn, err := l.Accept()
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return nil
		case serving.Err() != nil:
			return context.Cause(serving)
		case errors.Is(err, net.ErrClosed):
			return err
		default: // for example too many open files, which any client can cause
			s.log.Warn("cannot accept a connection", "err", err)
			time.Sleep(acceptBackoff)
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if err := s.serveConn(serving, conn); err != nil {
				stop(err)
			}
		})
	}
}

// serveConn handles one request. It returns an error only if the disk fails.
func (s *Server) serveConn(ctx context.Context, raw net.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, connTimeout)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	conn := tls.Server(raw, s.keys)
	var q Request
	if err := json.NewDecoder(io.LimitReader(conn, maxMessageBytes)).Decode(&q); err != nil {
		s.log.Debug("a connection to the witness ended without a valid request", "remote", raw.RemoteAddr().String(), "err", err)
		return nil
	}
	a, err := s.handle(q)
	if err == nil {
		_ = json.NewEncoder(conn).Encode(a) // if this fails, the node retries
	}
	return err
}

// handle applies a request to a copy of the state, and writes that copy to disk before it adopts the copy or responds.
func (s *Server) handle(q Request) (Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.state
	a, changed := next.Handle(q, time.Since(s.started))
	if changed {
		data, _ := json.Marshal(&next) // cannot fail: only numbers and strings
		if err := vfs.WriteFile(s.fs, filepath.Join(s.dir, stateFile), data); err != nil {
			return Response{}, fmt.Errorf("the state of the witness cannot be written: %w", err)
		}
	}
	if was, is := s.state.Sites, next.Sites; changed && (was[q.Site].Failover != is[q.Site].Failover || was[q.Site].Standalone != is[q.Site].Standalone) {
		s.log.Info("a site has forced a failover, or has entered or left standalone mode", "site", q.Site, "forced", a.LocalFailover, "alone", q.Standalone)
	}
	if next.Outdated && !s.state.Outdated {
		s.log.Error(outdated, "site", q.Site)
	}
	s.state = next
	return a, nil
}

// Ask sends a request to the witness at the other end of a connection, and closes the connection.
func Ask(ctx context.Context, raw net.Conn, code string, q Request) (a Response, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	conn := tls.Client(raw, link.Keys(code, asSite, asWitness))
	if err := conn.Handshake(); err != nil {
		if ctx.Err() != nil {
			return a, ctx.Err()
		}
		return a, errors.New("the TLS handshake failed: the server at that address is not a witness, or has a different code " +
			"than the one given with --code-file or --code (a witness that loses its data directory creates a new code)")
	}
	if err := json.NewEncoder(conn).Encode(q); err != nil {
		return a, err
	}
	err = json.NewDecoder(io.LimitReader(conn, maxMessageBytes)).Decode(&a)
	return a, err
}
