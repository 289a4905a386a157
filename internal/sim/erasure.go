package sim

import (
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// eraseDeadline is short, so that a run has about ten erasures among its faults.
const eraseDeadline = 4 * time.Second

// Erases reports whether a seed has a deadline for deleted data by default. One seed in five does, so all other choices by seed occur.
func Erases(seed uint64) bool { return seed%5 == 4 }

func (c *Config) eraseDeadline() time.Duration {
	if c.Erase {
		return eraseDeadline
	}
	return 0
}

// bodyName matches the text that the body of a message repeats; see actor.body.
var bodyName = regexp.MustCompile(`c\d+\.\d+\.`)

// checkErasure searches the files of the idle cluster, after the deadline, for the bodies that no replica needs now. A replica may be late
// only if it says so, and must finish in the end unless it needs an operator.
func (w *world) checkErasure(then func()) {
	if !w.cfg.Erase {
		then()
		return
	}
	dead := w.deadBodies()
	w.stats.hits["deleted bodies awaiting erasure"] += len(dead)
	var check func()
	check = func() {
		late := false
		w.eachReplica(func(p *replica) {
			for _, name := range p.bodiesInFiles() {
				if !dead[name] {
					continue
				}
				overdue := p.r.Status(p.node.now()).Erasure
				if overdue.By == 0 {
					w.violation("erasure", "set %d node %d: the deleted message %s is in a file after the deadline, and no delay is reported", p.set, p.node.id, name)
					return
				}
				needsOperator := p.m.ErasureHold() != "" || p.node.diskSize >= 0 || strings.Contains(overdue.Why, "is not part of the replica")
				if !w.exempt(needsOperator, "an overdue erasure needs an operator") {
					late = true
				}
			}
		})
		if late {
			w.after(time.Second, check)
			return
		}
		then()
	}
	wait := eraseDeadline + time.Second
	w.limit += wait
	w.after(wait, check)
}

// deadBodies returns the names of the bodies that are in some file, and that no replica needs.
func (w *world) deadBodies() map[string]bool {
	dead := map[string]bool{}
	w.eachReplica(func(p *replica) {
		for _, name := range p.bodiesInFiles() {
			dead[name] = true
		}
	})
	w.eachReplica(func(p *replica) {
		_ = p.eachStored(func(ref store.Ref) error { // checkMessagesReadable reports the errors
			m, _ := p.st.Message(ref)
			for _, name := range bodyName.FindAll(m.Body, -1) {
				delete(dead, string(name))
			}
			return nil
		})
	})
	return dead
}

func (w *world) eachReplica(visit func(*replica)) {
	for _, n := range w.nodes {
		for _, p := range n.replicas {
			if n.up && !n.site.lost {
				visit(p)
			}
		}
	}
}

// bodiesInFiles returns the names of the bodies in all files of the replica's directory, whether or not the store knows the files.
func (p *replica) bodiesInFiles() (names []string) {
	dir := datadir.SetDir(dataDir, p.set)
	files, _ := p.fs.ReadDir(dir) // a disk that cannot be read reveals nothing
	for _, file := range files {
		if strings.HasPrefix(file, "ballast") || file == store.ManifestFile+".bad" { // only the fault "mixup" puts messages there
			continue
		}
		data, _ := vfs.ReadFile(p.fs, filepath.Join(dir, file))
		names = append(names, bodyName.FindAllString(string(data), -1)...)
	}
	return names
}
