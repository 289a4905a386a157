// Package secret manages the cluster's secret, a file that only the nodes of the cluster have. A node proves that it belongs to the
// cluster with a key derived from the secret, and another derived key encrypts stored secrets (package encrypt). A Ring holds the
// content of the file and derives the keys; its callers name the purpose of each key.
//
// The file has one secret per line. The first line is used to encrypt and to authenticate, and all lines are accepted. To rotate the
// secret, add the new one at the end on every node, move it to the front, re-encrypt the stored secrets (cmq cluster reseal), and
// remove the old one. Empty lines, and lines that begin with #, are ignored.
//
// The keys of data directories and backups have the same format, and may also come from a command (Source).
package secret

import (
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/base/bom"
)

// Bounds of the file.
const (
	randomBytes = 32       // minimum size of a secret
	maxFile     = 64 << 10 // a real file has one or two lines
	keyBytes    = 32       // of a derived key
)

// Ring is the content of the secret file. It may be reloaded while it is in use.
type Ring struct {
	path     string // of the file; for a command, a description for messages
	command  string // prints the content; empty for a file
	dataDirs []string
	lines    atomic.Pointer[[]string] // at least one; the first is used to encrypt and to authenticate
	guard    atomic.Pointer[Guard]    // nil: Reload accepts every valid file
	invalid  atomic.Bool              // the last reload has read no valid content
	lost     []string                 // see LostKeys

	reloading chan struct{} // capacity 1; held during a reload, so that an older content never replaces a newer one
	failed    bool          // the last reload has returned an error; guarded by reloading
}

// LostAddress replaces a URL that was encrypted with a lost secret. No name in the domain invalid resolves.
const LostAddress = "https://lost-secret.invalid/"

// Guard lets the code that uses a ring refuse a reload, because only that code knows which lines are still needed.
type Guard struct {
	Check    func(ctx context.Context, next *Ring) error // an error refuses the new content
	Reloaded func()                                      // is called when the new content is in use
}

// SetGuard makes Reload ask g from now on; nil removes the guard.
func (r *Ring) SetGuard(g *Guard) { r.guard.Store(g) }

// New generates a random secret, as a line for the file.
func New() string {
	b := make([]byte, randomBytes)
	rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

// Read reads the secret file. It refuses a file inside one of dataDirs, where backups and copies would include it, and a file that
// other users can read. The error says how to fix the problem.
func Read(path string, dataDirs ...string) (*Ring, error) {
	r := &Ring{path: path, dataDirs: dataDirs, reloading: make(chan struct{}, 1)}
	return r, r.Reload()
}

// Reload reads the file again. After an error the ring is unchanged.
func (r *Ring) Reload() error { return r.ReloadContext(context.Background()) }

// read returns the content of the file, or the output of the command.
func (r *Ring) read(ctx context.Context) (string, error) {
	if r.command != "" {
		return runCommand(ctx, r.command, hasTerminal())
	}
	for _, dir := range r.dataDirs {
		if Within(r.path, dir) {
			return "", fmt.Errorf("%s is inside the data directory %s, so copies and backups would contain the secret; move it elsewhere, for example to /etc/cmq", r.path, dir)
		}
	}
	return readFile(r.path, r.dataDirs)
}

// readLines returns the secrets of the source, and the fingerprints that it declares lost.
func (r *Ring) readLines(ctx context.Context) (lines, lost []string, err error) {
	text, err := r.read(ctx)
	if err != nil {
		return nil, nil, err
	}
	lines, lost, err = parse(text)
	if err != nil {
		return nil, nil, fmt.Errorf("%s %w", r.path, err)
	}
	return lines, lost, nil
}

// LostKeyPrefix and a fingerprint form the line with which an operator gives up a storage key.
const LostKeyPrefix = "# lost-key:"

// LostKeys returns the fingerprints that follow LostKeyPrefix. Only the ring that Guard.Check receives has them.
func (r *Ring) LostKeys() []string { return r.lost }

// ReadFailure says that the last reload has read no valid content, or returns "". It omits the cause, which may quote a command's
// standard error, because a node's state goes into support bundles. r may be nil.
func (r *Ring) ReadFailure() string {
	switch {
	case r == nil || !r.invalid.Load():
		return ""
	case r.command != "":
		return "the key command failed or printed no valid key; the node's log has the cause"
	}
	return "the file is unreadable or malformed; the node's log has the cause"
}

// ReloadContext is Reload, but stops a key command when ctx ends.
func (r *Ring) ReloadContext(ctx context.Context) error { return r.reload(ctx, true) }

// Refresh is ReloadContext for regular calls: the guard hears nothing of an unchanged content.
func (r *Ring) Refresh(ctx context.Context) error { return r.reload(ctx, false) }

func (r *Ring) reload(ctx context.Context, evenUnchanged bool) error {
	select {
	case r.reloading <- struct{}{}:
		defer func() { <-r.reloading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	lines, lost, err := r.readLines(ctx)
	r.invalid.Store(err != nil)
	if err == nil && (evenUnchanged || r.failed || !slices.Equal(lines, *r.lines.Load())) {
		err = r.adopt(ctx, lines, lost)
	}
	r.failed = err != nil
	return err
}

// adopt makes lines the content of the ring, unless the guard refuses them.
func (r *Ring) adopt(ctx context.Context, lines, lost []string) error {
	guard := r.guard.Load()
	if guard == nil {
		r.lines.Store(&lines)
		return nil
	}
	next := &Ring{path: r.path, command: r.command, dataDirs: r.dataDirs, lost: lost}
	next.lines.Store(&lines)
	if err := guard.Check(ctx, next); err != nil {
		return fmt.Errorf("%s is refused: %w", r.path, err)
	}
	r.lines.Store(&lines)
	guard.Reloaded()
	return nil
}

// Key derives the key for a purpose from the first line.
func (r *Ring) Key(purpose string) []byte { return derive((*r.lines.Load())[0], purpose) }

// Keys derives all accepted keys for a purpose, one from each line.
func (r *Ring) Keys(purpose string) [][]byte {
	var keys [][]byte
	for _, line := range *r.lines.Load() {
		keys = append(keys, derive(line, purpose))
	}
	return keys
}

// String omits the secret, so that printing a ring never reveals it.
func (r *Ring) String() string { return "secret in " + r.path }

// GoString is String, for %#v.
func (r *Ring) GoString() string { return r.String() }

// derive is HKDF with SHA-256. It needs no salt, because the secrets are random.
func derive(line, purpose string) []byte {
	key, err := hkdf.Key(sha256.New, []byte(line), nil, "cmq "+purpose, keyBytes)
	if err != nil {
		panic("BUG: " + err.Error()) // HKDF fails only for much longer keys
	}
	return key
}

// Within reports whether path is inside dir, after resolving symbolic links. It also checks a directory that does not exist yet,
// because it may be created at any time.
func Within(path, dir string) bool {
	rel, err := filepath.Rel(resolved(dir), resolved(path))
	return err == nil && rel != ".." && !strings.HasPrefix(rel, ".."+string(filepath.Separator))
}

func resolved(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	return path
}

// CheckPrivate returns an error, with the cure, if other users can read a file with a secret. It accepts a path that
// names no regular file, because the code that reads the file reports that. The cure keeps the file readable for
// the owner of the data.
func CheckPrivate(path string, dataDirs ...string) error {
	st, err := os.Stat(path)
	if err != nil || !st.Mode().IsRegular() {
		return nil
	}
	if err := checkPrivate(path, st, dataDirs); err != nil {
		return fmt.Errorf("%s %w", path, err)
	}
	return nil
}

func readFile(path string, dataDirs []string) (string, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("%s does not exist; copy it from another node of the cluster, or create the cluster's first secret with: cmq cluster secret %s", path, path)
	}
	if errors.Is(err, os.ErrPermission) {
		return "", fmt.Errorf("%s cannot be opened: %w; %s", path, errors.Unwrap(err), explainDenied(path))
	}
	if err != nil {
		return "", fmt.Errorf("%s cannot be opened: %w", path, errors.Unwrap(err))
	}
	defer f.Close()
	st, err := f.Stat()
	if err == nil && !st.Mode().IsRegular() {
		err = errors.New("it is not a file")
	}
	if err != nil {
		return "", fmt.Errorf("%s cannot be read: %w", path, err)
	}
	if err := checkPrivate(path, st, dataDirs); err != nil {
		return "", fmt.Errorf("%s %w", path, err)
	}
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return "", fmt.Errorf("%s cannot be read: %w", path, err)
	}
	if len(data) > maxFile {
		return "", fmt.Errorf("%s has more than %d bytes; it cannot be a cluster secret file", path, maxFile)
	}
	return string(data), nil
}

// parse returns the secrets in the text of the file, and the fingerprints that it declares lost.
func parse(text string) (secrets, lost []string, err error) {
	text = string(bom.Decode([]byte(text)))
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(strings.TrimPrefix(line, "\ufeff")) // joining two files leaves a byte order mark inside
		if fingerprint, ok := strings.CutPrefix(line, LostKeyPrefix); ok {
			lost = append(lost, strings.TrimSpace(fingerprint))
		}
		if line == "" || line[0] == '#' {
			continue
		}
		if err := check(line); err != nil {
			return nil, nil, fmt.Errorf("has an invalid secret in line %d: %w; generate a valid secret with cmq cluster secret", i+1, err)
		}
		secrets = append(secrets, line)
	}
	if len(secrets) == 0 {
		return nil, nil, errors.New("contains no secret; generate one with cmq cluster secret")
	}
	return secrets, lost, nil
}

// The lengths of 32 random bytes in hex and in Base64, and the minimum number of distinct characters. A random secret practically
// never has fewer.
const (
	minHexLength    = 2 * randomBytes
	minBase64Length = (8*randomBytes + 5) / 6
	minDistinct     = 8
)

// check refuses a line that cannot be 32 random bytes in hex or Base64. Its errors never quote the line.
func check(line string) error {
	minLength, seen := minHexLength, make(map[rune]bool)
	for _, c := range line {
		if c <= ' ' || c > '~' {
			return errors.New("it contains a space or a character outside ASCII")
		}
		if !strings.ContainsRune("0123456789abcdefABCDEF", c) {
			minLength = minBase64Length
		}
		seen[c] = true
	}
	if len(line) < minLength {
		return fmt.Errorf("it has only %d characters, but needs %d random bytes, which are %d characters in hex or %d in base64", len(line), randomBytes, minHexLength, minBase64Length)
	}
	if len(seen) < minDistinct {
		return errors.New("it is not random enough")
	}
	return nil
}
