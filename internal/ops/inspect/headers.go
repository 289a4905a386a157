package inspect

import (
	"path/filepath"
	"slices"

	"github.com/opencmq/cmq/internal/base/cryptfs"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// HeaderProblems lists the files below dir whose encryption header is damaged.
func HeaderProblems(fsys vfs.FS, dir string) (problems []Problem) {
	for _, d := range cryptfs.CheckHeaders(fsys, dir) {
		p := Problem{File: d.Name, Kind: Damaged, InHeader: true, What: cryptfs.ErrHeaderLost.Error()}
		if d.State == vfs.HeaderRepairable {
			p.What = "a copy of the encryption header is damaged, or a crash has left it incomplete"
			p.SelfHeals, p.Fix = true, "the node repairs the header"
		}
		problems = append(problems, p)
	}
	return problems
}

// checkHeaders adds the damaged encryption headers to s.Problems.
func (s *Set) checkHeaders() {
	foreign, leftovers, _ := s.UnknownFiles() // after an error, all files are reported
	unused := slices.Concat(foreign, leftovers)
	for _, p := range HeaderProblems(s.fs, s.Dir) {
		if slices.Contains(unused, filepath.Base(p.File)) {
			continue
		}
		for _, known := range s.Problems {
			if !p.SelfHeals && known.File == p.File { // the store has found the consequence, and knows the remedy
				p.SelfHeals, p.Fix = known.SelfHeals, known.Fix
			}
		}
		s.Problems = append(s.Problems, p)
	}
}
