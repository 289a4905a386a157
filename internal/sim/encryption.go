package sim

import (
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/base/cryptfs"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/encryption"
)

// IsEncrypted reports whether a seed encrypts its disks by default. One seed in seven does, which is independent of its other defaults.
func IsEncrypted(seed uint64) bool { return seed%7 == 3 }

// diskEncryption is the state of a run with Config.Encrypt.
type diskEncryption struct {
	rng   stream
	audit cryptfs.Audit
}

// mount returns the file system of a new process. With Config.Encrypt, each process encrypts with one of three keys, and converts the
// files of earlier processes while it runs. In some seeds, the first node turns encryption on only when it restarts.
func (n *node) mount() vfs.FS {
	e := n.w.encryption
	if e == nil {
		return n.disk.Mount()
	}
	var keys cryptfs.Keys
	first := e.rng.IntN(3)
	for i := range 3 {
		keys.All = append(keys.All, cryptfs.NewKey(fmt.Append(nil, "key ", (first+i)%3)))
	}
	keys.AllowPlaintext = n.id == 1 && n.w.cfg.Nodes > 1 && newStream(n.w.cfg.Seed, "plaintext").chance(50)
	keys.Off = keys.AllowPlaintext && n.incarnation <= 1
	cfg := cryptfs.Config{Exempt: encryption.Exempt, Rand: e.rng, Audit: &e.audit}
	cfg.OnDamage = func(string, error) { n.w.stats.hit("damaged encryption headers") }
	fsys := cryptfs.New(n.disk.Mount(), cfg, keys)
	n.after(e.rng.between(0, time.Second), func() { n.convertFiles(fsys) })
	return fsys
}

// convertFiles rewrites some outdated files, and continues later until there are none. It waits while the node has injected damage,
// because a lost write of a copy of the log is a loss that no replica can detect.
func (n *node) convertFiles(fsys *cryptfs.FS) {
	if n.damage == nil && !n.losingWrites {
		outdated, err := fsys.Survey(dataDir, func(name string) bool { _, isSet := datadir.SetOf(name); return isSet })
		if len(outdated) == 0 && err == nil {
			return
		}
		for _, file := range outdated[:min(len(outdated), 4)] {
			if fsys.Rewrite(file.Name, func(int) error { return nil }) == nil {
				n.w.stats.hit("files converted to another key")
			}
		}
		if n.crashed {
			n.terminate("power cut while it converted a file")
			return
		}
	}
	n.after(n.w.encryption.rng.between(0, 200*time.Millisecond), func() { n.convertFiles(fsys) })
}

// checkEncryption reports a key and nonce that were used twice.
func (w *world) checkEncryption() {
	if w.encryption == nil {
		return
	}
	keys, err := w.encryption.audit.Result()
	w.stats.hits["keys of encrypted files"] += keys
	if err != nil {
		w.violation("encryption", "%v", err)
	}
}
