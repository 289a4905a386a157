package segment

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/cryptfs"
	"github.com/opencmq/cmq/internal/base/vfs"
)

func TestLostKeyOfTheLastBatchesIsNotATornWrite(t *testing.T) {
	for name, c := range map[string]struct {
		spare, rewritten bool   // the second run writes to the spare of the first; or its file is converted
		unmarked         bool   // as release 0.4.0 wrote it
		noise            bool   // the key is overwritten, and not zeroed
		term             uint64 // of the second run
	}{
		"zeroed":             {term: 1},
		"overwritten":        {term: 1, noise: true},
		"former spare":       {term: 1, spare: true},
		"after a conversion": {term: 1, rewritten: true},
		"0.4.0, overwritten": {term: 1, unmarked: true, noise: true},
		"0.4.0, new term":    {term: 2, unmarked: true},
	} {
		for _, clean := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, clean stop %v", name, clean), func(t *testing.T) {
				disk, mount, opt := newTestDisk(1), encrypted(t), testOptions()
				l := mustCreate(t, mount(disk), opt, 1, 0)
				must(t, l.Append(entries(1, 5000, 1), HardState{Term: 1, Commit: 1}, true))
				must(t, l.Close())
				opt.First = 1
				fsys := mount(disk)
				l, err := Open(fsys, "log", opt)
				must(t, err)
				path, size := "log/"+fileName(1), 100
				if c.spare {
					path, size = "log/"+fileName(2), 9000
				}
				if c.rewritten {
					must(t, l.Append(nil, HardState{Term: 1, Vote: 1, Commit: 1}, true))
					must(t, fsys.(*cryptfs.FS).Rewrite(path, func(int) error { return nil }))
				}
				before, err := vfs.ReadFile(disk.Mount(), path)
				must(t, err)
				must(t, l.Append(entries(c.term, size, 2), HardState{Term: c.term, Vote: 1, Commit: 1}, true))
				if clean {
					must(t, l.Close())
				}
				disk.Crash(vfs.LoseAll)
				must(t, disk.Corrupt(path, 0, cryptfs.HeaderSize, func(p []byte) {
					for i := range p {
						if c.noise && p[i] != before[i] {
							before[i] = 0xa5
						}
					}
					copy(p, before)
				}))
				if c.unmarked {
					must(t, disk.Corrupt("log/"+slotsName, markAt, markSize, func(p []byte) { clear(p) }))
				}

				var lost []*DamageError
				opt.CheckLoss = func(f *Findings) error {
					lost = f.Lost
					return nil
				}
				l, err = Open(mount(disk), "log", opt)
				must(t, err)
				require.True(t, l.EndInDoubt())
				require.Len(t, lost, 1)
				require.Equal(t, path, lost[0].File)
				require.False(t, l.slots.mark.isFor(l.active()), "the rewritten segment has other offsets")
			})
		}
	}
}
