package encryption

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/cryptfs"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store/datadir"
)

const (
	dir  = "/data"
	body = "the number of a credit card"
)

var dataFiles = []string{"set-001/MANIFEST", "set-001/0000000001.seg", "set-002.damaged/MANIFEST", "traces/set-001/a", "history/10s-00"}

// scene is the directory of a member, which has been unencrypted so far.
type scene struct {
	*testing.T
	disk       *vfs.Disk
	keyFile    string
	a, b       string // lines of the key file
	ring       *secret.Ring
	m          *Manager
	identity   *datadir.IdentityStore
	decrypting bool
}

func newScene(t *testing.T) *scene {
	s := &scene{T: t, disk: vfs.NewDisk(rand.New(rand.NewPCG(1, 1))), keyFile: filepath.Join(t.TempDir(), "key"), a: secret.New(), b: secret.New()}
	claimed, err := datadir.Claim(s.disk.Mount(), dir, datadir.Identity{Cluster: "c", Node: 1})
	require.NoError(t, err)
	require.NoError(t, claimed.Write(datadir.Identity{Cluster: "c", Node: 1, ID: 5, Directory: 6, Level: api.Level3}))
	for _, name := range append(dataFiles, "set-001.tar") {
		require.NoError(t, vfs.MakeDirs(s.disk.Mount(), filepath.Dir(filepath.Join(dir, name))))
		require.NoError(t, vfs.WriteFile(s.disk.Mount(), filepath.Join(dir, name), []byte(body)))
	}
	s.disk.Crash(vfs.KillProcess)
	return s
}

func (s *scene) writeKeys(lines ...string) {
	require.NoError(s, os.WriteFile(s.keyFile, []byte(strings.Join(lines, "\n")), 0o600))
}

func (s *scene) keys(lines ...string) *secret.Ring {
	s.writeKeys(lines...)
	ring, err := secret.Read(s.keyFile)
	require.NoError(s, err)
	return ring
}

func (s *scene) fingerprint(line string) string { return keysOf(s.keys(line))[0].Fingerprint() }

// start does what a node does before it opens its replicas.
func (s *scene) start(lines ...string) error {
	s.ring = s.keys(lines...)
	disk := s.disk.Mount()
	if err := Check(disk, dir, s.ring); err != nil {
		return err
	}
	claimed, err := datadir.Claim(disk, dir, datadir.Identity{Cluster: "c", Node: 1})
	if err != nil {
		return err
	}
	s.identity = datadir.NewIdentityStore(claimed)
	s.m, err = New(Config{
		Disk: disk, Dir: dir, Identity: s.identity, Keys: s.ring, Off: s.decrypting, Watermarks: datadir.Thresholds{Soft: 1000}, Rate: 1 << 40,
		Clock: clock.Real(), Logger: slog.New(slog.DiscardHandler),
	})
	return err
}

// convert starts a process that converts the directory, and ends it.
func (s *scene) convert(lines ...string) {
	require.NoError(s, s.start(lines...))
	require.NoError(s, s.m.convert(context.Background()))
	require.False(s, s.m.Status().Converting)
	s.requireIntact(s.m.FS())
	s.disk.Crash(vfs.LoseAll)
}

func (s *scene) requireIntact(fsys vfs.FS) {
	for _, name := range dataFiles {
		p, err := vfs.ReadFile(fsys, filepath.Join(dir, name))
		require.NoError(s, err)
		require.Equal(s, body, string(p))
	}
}

func (s *scene) contents() map[string]string {
	all := map[string]string{}
	for _, name := range s.disk.Files() {
		p, err := vfs.ReadFile(s.disk.Mount(), name)
		require.NoError(s, err)
		all[name] = string(p)
	}
	return all
}

func (s *scene) readable() (names []string) {
	for name, content := range s.contents() {
		if strings.Contains(content, body) {
			names = append(names, filepath.Base(name))
		}
	}
	return names
}

func TestEveryChangeSurvivesACrashAtEveryOperation(t *testing.T) {
	s := newScene(t)
	for _, step := range []struct {
		lines, needed []string
		readable      int
	}{{[]string{s.a}, []string{s.a}, 1}, {[]string{s.b, s.a}, []string{s.b}, 1}, {[]string{s.b}, nil, 1 + len(dataFiles)}} {
		before := s.disk
		s.decrypting = step.needed == nil
		for n, crashed := 1, true; crashed; n++ {
			s.disk, crashed = before.Fork(rand.New(rand.NewPCG(uint64(n), 1))), false
			left := n
			s.disk.OnOp(func(op vfs.Op) error {
				if op.Kind.Changes() {
					left--
				}
				if left > 0 || crashed {
					return nil
				}
				crashed = true
				s.disk.Crash(vfs.CrashModes()[n%5])
				return vfs.ErrCrashed
			})
			if s.start(step.lines...) == nil {
				_ = s.m.convert(context.Background())
			}
			s.disk.OnOp(nil)
			s.disk.Crash(vfs.KillProcess)
			s.convert(step.lines...)
			require.Len(t, s.readable(), step.readable, "the operator's own file stays as it is")
			var ring *secret.Ring
			if step.needed != nil {
				ring = s.keys(step.needed...)
			}
			fsys, err := Unlock(s.disk.Mount(), ring, dir)
			require.NoError(t, err)
			s.requireIntact(fsys)
		}
	}
}

func TestMissingKeyChangesNothingAndIsNamed(t *testing.T) {
	for name, identity := range map[string]string{"intact": "", "older": `{"cluster":"c","node":1}`, "unreadable": "{"} {
		s := newScene(t)
		s.convert(s.a)
		if identity != "" {
			require.NoError(t, vfs.WriteFile(s.disk.Mount(), filepath.Join(dir, datadir.IdentityName), []byte(identity)))
		}
		before := s.contents()
		_, offline := Unlock(s.disk.Mount(), nil, filepath.Join(dir, "set-001"))
		_, renamed := Unlock(s.disk.Mount(), nil, filepath.Join(dir, "set-002.damaged"))
		for _, err := range []error{s.start(s.b), Check(s.disk.Mount(), dir, nil), offline, renamed} {
			require.ErrorAs(t, err, new(*cryptfs.KeyError), name)
			require.ErrorContains(t, err, s.fingerprint(s.a))
		}
		require.Equal(t, before, s.contents())
	}
}

func TestRotationWaitsForSpaceAndKeepsTheOldKeyUntilThen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t)
		a, b := s.fingerprint(s.a), s.fingerprint(s.b)
		s.disk.SetBudget(s.disk.Used())
		require.NoError(t, s.start(s.a), "a full disk does not keep the node from starting")
		require.False(t, s.m.Status().Enabled())
		require.Contains(t, s.m.Status().Problem, "cannot be recorded")
		go s.m.Run(t.Context())
		settle := func(room int64) *adminapi.StorageEncryption {
			s.disk.SetBudget(s.disk.Used() + room)
			require.NoError(t, clock.Sleep(t.Context(), clock.Real(), retryPause+time.Second))
			return s.m.Status()
		}
		require.Equal(t, &adminapi.StorageEncryption{Key: a, Needed: []string{a}}, settle(1<<20))

		s.disk.SetBudget(s.disk.Used() + 5000)
		s.writeKeys(s.b, s.a)
		require.NoError(t, s.ring.Reload())
		status := settle(5000)
		require.Contains(t, status.Problem, "bytes free")
		status.Problem = ""
		require.Equal(t, &adminapi.StorageEncryption{Key: b, Needed: []string{b, a}, Converting: true, FilesLeft: 5, BytesLeft: 5 * int64(len(body))}, status)
		s.writeKeys(s.b)
		require.ErrorContains(t, s.ring.Reload(), a)
		require.Contains(t, s.m.Status().RefusedReload, a)
		s.requireIntact(s.m.FS())

		require.Empty(t, settle(1<<20).RefusedReload, "the node would now start without the old key")
		s.writeKeys("short")
		require.Error(t, s.ring.Reload())
		require.Contains(t, s.m.Status().RefusedReload, "the node's log")
		s.writeKeys(s.b)
		require.NoError(t, s.ring.Reload())
		require.Equal(t, &adminapi.StorageEncryption{Key: b, Needed: []string{b}}, settle(1<<20))
		s.requireIntact(s.m.FS())
	})
}

// Release 0.3.0 would take encrypted files for damage, and the node must still know that the upgrade is not finalized.
func TestEncryptedDirectoryStopsOlderReleases(t *testing.T) {
	s := newScene(t)
	stored := func() (id datadir.Identity) {
		p, err := vfs.ReadFile(s.disk.Mount(), filepath.Join(dir, datadir.IdentityName))
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(p, &id))
		return id
	}
	s.convert(s.a)
	require.Equal(t, api.Level(api.Level4), stored().Level)
	s.decrypting = true
	s.convert(s.a)
	require.Equal(t, api.Level(api.Level3), stored().Level)
}

func TestCommandKeepsTheKeyOfEachDirectory(t *testing.T) {
	s := newScene(t)
	want := [][]string{{s.a}, {s.b}, nil}
	for i, lines := range want {
		node := fmt.Sprintf("/cluster/node%d", i)
		claimed, err := datadir.Claim(s.disk.Mount(), node, datadir.Identity{Cluster: "c", Node: 1})
		require.NoError(t, err)
		id := claimed.Identity()
		if lines != nil {
			_, err = Begin(s.disk.Mount(), node, &id, s.keys(lines...))
			require.NoError(t, err)
		}
		require.NoError(t, claimed.Write(id))
	}
	fsys, err := Unlock(s.disk.Mount(), s.keys(s.a, s.b), "/cluster")
	require.NoError(t, err)
	for i, lines := range want {
		name, own := fmt.Sprintf("/cluster/node%d/file", i), s.disk.Mount()
		require.NoError(t, vfs.WriteFile(fsys, name, []byte(body)))
		if lines != nil {
			require.Greater(t, s.disk.Size(name), int64(cryptfs.HeaderSize))
			own = cryptfs.New(own, cryptfs.Config{}, cryptfs.Keys{All: keysOf(s.keys(lines...))})
		}
		p, err := vfs.ReadFile(own, name)
		require.NoError(t, err)
		require.Equal(t, body, string(p))
	}
}

func TestMalformedKeyIsRefusedAtStartAndAtReload(t *testing.T) {
	s := newScene(t)
	malformed, before := `"`+s.b+`"`, s.contents()
	require.ErrorContains(t, s.start(malformed), "cannot be used as a new key")
	require.Equal(t, before, s.contents())
	s.disk.Crash(vfs.KillProcess)

	require.NoError(t, s.start(s.a, malformed), "only the first key encrypts")
	s.writeKeys(malformed, s.a)
	require.ErrorContains(t, s.ring.Reload(), "cannot be used as a new key")
	require.NoError(t, s.m.convert(t.Context()))
	require.Contains(t, s.m.Status().RefusedReload, "malformed")
	require.Equal(t, []string{s.fingerprint(s.a)}, s.m.Status().Needed)
}

func TestMalformedKeyThatProtectsDataKeepsWorking(t *testing.T) {
	s := newScene(t)
	malformed := `"` + s.a + `"`
	fsys := cryptfs.New(s.disk.Mount(), cryptfs.Config{}, cryptfs.Keys{All: keysOf(s.keys(malformed))})
	require.NoError(t, vfs.WriteFile(fsys, filepath.Join(dir, dataFiles[0]), []byte(body)))
	s.convert(malformed) // although the identity does not list it
	require.NoError(t, s.start(malformed))
	require.NoError(t, s.ring.Reload())
	s.disk.Crash(vfs.KillProcess)
	s.convert(s.b, malformed)
}
