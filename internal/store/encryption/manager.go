package encryption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/cryptfs"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// retryPause is the time until the conversion is tried again after an error, such as a full disk.
const retryPause = 10 * time.Second

// Config is what a Manager needs.
type Config struct {
	Disk       vfs.FS
	Dir        string // has passed Check
	Identity   *datadir.IdentityStore
	Keys       *secret.Ring
	Off        bool               // the keys only decrypt, and the files are converted to plaintext
	Watermarks datadir.Thresholds // the conversion does not take the free space below the soft threshold
	Rate       int64              // bytes per second that the conversion copies
	Clock      clock.Clock
	Logger     *slog.Logger
}

// Manager keeps the files of a running node encrypted with the first of the operator's keys. It is safe for concurrent use.
//
// Invariant: a key is in the identity before it encrypts a file, and leaves the identity only after a survey has found no file that
// needs it. The progress is not stored: after a restart, the headers of the files show what is left.
type Manager struct {
	cfg       Config
	fs        *cryptfs.FS
	reloaded  chan struct{}
	damage    headerDamage
	malformed error // not nil: the first key is new and fails secret.Ring.CheckForm, see Admit

	mu        sync.Mutex    // guards the fields below; held while a key is added to the identity
	keys      []cryptfs.Key // the accepted content of cfg.Keys, then the keys declared lost; it has all keys of the identity
	encrypts  string        // the fingerprint of the key for new files; empty if they are not encrypted
	outdated  []cryptfs.Outdated
	problem   string
	offered   []cryptfs.Key // what cfg.Keys read last, whether or not it was accepted
	badNewKey bool          // the first of offered is new, and has failed its checks
}

// New returns the Manager of a claimed directory, and makes cfg.Keys refuse a reload that drops a key in use or brings a bad new key.
// The caller has checked that a new key passes secret.Ring.CheckRepeatable, and must
// call Admit before the node joins a cluster.
//
// If the disk is too full to record a new key, a node with data starts as it ran before, and Run tries again.
func New(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, keys: keysOf(cfg.Keys), offered: keysOf(cfg.Keys), reloaded: make(chan struct{}, 1)}
	m.damage.unrepaired = map[string]bool{}
	m.fs = cryptfs.New(cfg.Disk, cryptfs.Config{Exempt: Exempt, OnDamage: m.reportDamage}, cryptfs.Keys{Off: true})
	cfg.Keys.SetGuard(&secret.Guard{Check: m.accept, Reloaded: func() { wake.Signal(m.reloaded) }})
	switch malformed := cfg.Keys.CheckForm(); {
	case malformed == nil || cfg.Off:
	case !HasNewKey(cfg.Disk, cfg.Dir, cfg.Keys):
		cfg.Logger.Warn("the storage key stays in use because it protects data, but should be replaced", "why", malformed)
	case cfg.Identity.Load().Member():
		return nil, malformed
	default:
		m.malformed = malformed
		return m, nil
	}
	err := m.activate()
	if err != nil && !cfg.Identity.Load().Member() {
		return nil, err
	}
	m.report(err)
	return m, nil
}

// Admit decides about a malformed key on a node that is not a member yet. The key is accepted if it protects the data
// of another node, so that a node with a new disk can keep its configuration. peersMayUse gets the key's fingerprint,
// and is called only for a malformed key. m may be nil.
func (m *Manager) Admit(peersMayUse func(fingerprint string) bool) error {
	if m == nil || m.malformed == nil {
		return nil
	}
	if !peersMayUse(Fingerprint(m.cfg.Keys)) {
		return fmt.Errorf("%w. This node has no data, and no reachable node reports that it uses this key", m.malformed)
	}
	m.cfg.Logger.Warn("the storage key is accepted because other nodes may use it, but should be replaced", "why", m.malformed)
	return m.activate()
}

// FS returns the file system through which the node must use its directory.
func (m *Manager) FS() vfs.FS { return m.fs }

// accept adopts the keys of next, unless a new first key fails its checks, or next lacks a key that a file may need. Only
// the operator knows whether such a key still has a copy. If next declares it lost, accept adopts next, and keeps the
// key in memory to convert the files.
func (m *Manager) accept(ctx context.Context, next *secret.Ring) (err error) {
	offered := keysOf(next)
	m.mu.Lock()
	inUse := slices.Contains(m.neededLocked(), offered[0].Fingerprint())
	m.mu.Unlock()
	if !inUse && !m.cfg.Off {
		err = next.CheckNewKey(ctx) // without the lock, because a key command may be slow
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.offered, m.badNewKey = offered, err != nil
	if err != nil {
		return err
	}
	needed := m.neededLocked()
	lost := slices.DeleteFunc(slices.Clone(m.keys), func(k cryptfs.Key) bool {
		name := k.Fingerprint()
		isMissing := slices.Contains(needed, name) && !slices.Contains(fingerprints(offered), name)
		return !isMissing || !slices.Contains(next.LostKeys(), name)
	})
	keys := slices.Concat(offered, lost)
	if missing := firstMissing(needed, keys); missing != "" {
		return fmt.Errorf("%s; put its line back. If it has no copy, add the line '%s %s', and the running node "+
			"converts its files to the first key", describeMissing(needed, keys), secret.LostKeyPrefix, missing)
	}
	if len(lost) > 0 {
		m.cfg.Logger.Warn("a storage key was declared lost, so the node converts its files; keep a copy of the new key",
			"lost", fingerprints(lost), "new", offered[0].Fingerprint())
	}
	m.keys = keys
	return nil
}

// WhyCannotStart says why the node could not start with the keys of another source, or returns "". m and next may be nil.
func (m *Manager) WhyCannotStart(next *secret.Ring) string {
	var needed []string
	if m != nil {
		needed = m.Status().Needed
	}
	if next != nil && !slices.Contains(needed, Fingerprint(next)) && next.CheckForm() != nil {
		return "the new key is malformed"
	}
	return describeMissing(needed, keysOf(next))
}

// refusalLocked says why the node could not start with the keys that it read last, or returns "".
func (m *Manager) refusalLocked() string {
	if m.badNewKey { // the cause may quote a command's standard error, and a node's state goes into support bundles
		return "the new key is malformed, or differs each time it is read; the node's log has the cause"
	}
	return describeMissing(m.neededLocked(), m.offered)
}

func describeMissing(needed []string, keys []cryptfs.Key) string {
	missing := firstMissing(needed, keys)
	if missing == "" {
		return ""
	}
	return fmt.Sprintf("the key %s is missing, but files of this node still need it", missing)
}

// neededLocked returns the fingerprints of the keys that files may need.
func (m *Manager) neededLocked() []string {
	needed := slices.Clone(m.cfg.Identity.Load().StorageKeys)
	for _, file := range m.outdated {
		for _, key := range file.Keys {
			if !slices.Contains(needed, key) {
				needed = append(needed, key)
			}
		}
	}
	return needed
}

// activate records in the identity how new files are to be written, and then writes them that way.
func (m *Manager) activate() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	err := m.cfg.Identity.Update(func(id *datadir.Identity) bool {
		if !m.cfg.Off {
			return record(m.cfg.Disk, m.cfg.Dir, id, m.keys[0])
		}
		changed := len(id.StorageKeys) > 0 && !id.HasPlaintext
		id.HasPlaintext = true
		return changed
	})
	keys := keysFor(m.cfg.Identity.Load(), m.keys)
	keys.Off = keys.Off || m.cfg.Off && keys.AllowPlaintext
	m.fs.SetKeys(keys)
	m.encrypts = ""
	if !keys.Off {
		m.encrypts = keys.All[0].Fingerprint()
	}
	if err != nil {
		return fmt.Errorf("the change of the storage key cannot be recorded: %w", err)
	}
	return nil
}

// Run converts the outdated files, and does so again after each reload of the keys, until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	for {
		err := m.convert(ctx)
		if ctx.Err() != nil {
			return
		}
		m.report(err)
		if err != nil {
			clock.Wait(ctx, m.cfg.Clock, retryPause, m.reloaded)
			continue
		}
		select {
		case <-m.reloaded:
		case <-ctx.Done():
			return
		}
	}
}

// report makes err, which may be nil, the problem that Status shows.
func (m *Manager) report(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.problem = ""
		return
	}
	if m.problem == "" {
		m.cfg.Logger.Warn("the files cannot be converted to the configured encryption yet; trying again", "error", err)
	}
	m.problem = err.Error()
}

// convert rewrites files until a survey finds none that is outdated. A file that cannot be rewritten does not hold up the others.
func (m *Manager) convert(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := m.activate(); err != nil {
			return err
		}
		outdated, failed := m.fs.Survey(m.cfg.Dir, holdsData(m.cfg.Disk, m.cfg.Dir))
		m.mu.Lock()
		m.outdated = outdated
		m.mu.Unlock()
		if len(outdated) == 0 && failed == nil {
			return m.finish()
		}
		for i, file := range outdated {
			if ctx.Err() != nil || len(m.reloaded) > 0 {
				return nil // Run begins again with the new keys
			}
			failed = cmp.Or(failed, m.rewrite(ctx, file))
			if failed == nil {
				m.mu.Lock()
				m.outdated, m.problem = outdated[i+1:], ""
				m.mu.Unlock()
			}
		}
		if failed != nil {
			return failed
		}
	}
	return ctx.Err()
}

func (m *Manager) rewrite(ctx context.Context, file cryptfs.Outdated) error {
	if space, err := m.fs.Space(m.cfg.Dir); err == nil {
		if need := uint64(file.Size) + cryptfs.HeaderSize + m.cfg.Watermarks.For(space.Total).Soft; space.Free < need {
			return fmt.Errorf("the disk has %d bytes free, and needs %d for a copy of %s and storage.soft_free_bytes", space.Free, need, file.Name)
		}
	}
	err := m.fs.Rewrite(file.Name, func(bytes int) error {
		return clock.Sleep(ctx, m.cfg.Clock, time.Duration(bytes)*time.Second/time.Duration(m.cfg.Rate))
	})
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("rewrite %s: %w", file.Name, err)
}

// finish records that no file is outdated.
func (m *Manager) finish() error {
	keep := 1
	if m.cfg.Off {
		keep = 0
	}
	if id := m.cfg.Identity.Load(); len(id.StorageKeys) == keep && !id.HasPlaintext {
		return nil
	}
	err := m.cfg.Identity.Update(func(id *datadir.Identity) bool {
		id.StorageKeys, id.HasPlaintext = id.StorageKeys[:keep], false
		return true
	})
	if err != nil {
		return fmt.Errorf("the end of the conversion cannot be recorded: %w", err)
	}
	m.cfg.Logger.Info("all files are converted to the configured encryption", "needed_keys", m.cfg.Identity.Load().StorageKeys)
	return m.activate()
}

// Status describes the encryption for operators. m may be nil.
func (m *Manager) Status() *adminapi.StorageEncryption {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s := &adminapi.StorageEncryption{Key: m.encrypts, Needed: m.neededLocked(), Problem: m.problem}
	s.RefusedReload = cmp.Or(m.cfg.Keys.ReadFailure(), m.refusalLocked())
	s.DamagedHeaders = m.damage.total()
	var wanted []string
	if !m.cfg.Off {
		wanted = []string{m.keys[0].Fingerprint()}
	}
	s.HasPlaintext = m.encrypts == "" || m.cfg.Identity.Load().HasPlaintext
	for _, file := range m.outdated {
		s.FilesLeft++
		s.BytesLeft += file.Size
		s.HasPlaintext = s.HasPlaintext || len(file.Keys) == 0
	}
	s.Converting = !slices.Equal(s.Needed, wanted) || s.HasPlaintext != m.cfg.Off
	return s
}
