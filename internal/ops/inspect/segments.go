package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/opencmq/cmq/internal/store/segment"
)

// Segment describes a segment file.
type Segment struct {
	File     string    `json:"file"`
	Number   uint64    `json:"number"`
	Place    string    `json:"place"` // "log", "archive" or "unused"; the node removes unused files when it starts
	State    string    `json:"state"` // see the constants
	First    uint64    `json:"first"` // indexes of its entries; Last is First-1 if there are none
	Last     uint64    `json:"last"`
	Entries  uint64    `json:"entries"`        // number of entries in the file, including replaced ones
	Size     int64     `json:"size"`           // bytes of the file
	Used     int64     `json:"used"`           // offset up to which the file was written
	Synced   int64     `json:"synced"`         // offset up to which the file is known to be synced
	Live     *int64    `json:"live,omitempty"` // bytes of messages that are still needed; nil: not known
	Dead     *int64    `json:"dead,omitempty"` // Used minus Live
	Problems []Problem `json:"problems,omitempty"`

	head *segment.View // its file is closed; nil if the header cannot be read
	end  int64         // end offset according to the next segment or the root; 0: unknown
}

// States of a segment.
const (
	StateActive  = "active" // the last segment of the log: it is being written, or was when the node ended
	StateClosed  = "closed" // the last segment of the log, after a clean shutdown
	StateSealed  = "sealed" // nothing more is written to it
	StateSpare   = "spare"  // preallocated and empty
	StateBad     = "damaged"
	StateMissing = "missing"
	StateForeign = "foreign"
)

// Segments lists the segment files in the directory, and those that are missing. It reads and checks every byte, unless quick is
// set: then it reads only the index at the end of each segment that has an index.
func (s *Set) Segments(quick bool) ([]Segment, error) {
	list, err := s.listSegments()
	if err != nil {
		return nil, err
	}
	for i := range list {
		if list[i].head != nil {
			s.readSegment(&list[i], quick, func(segment.Record) error { return nil })
		}
	}
	return list, nil
}

// listSegments reads the headers of all segment files.
func (s *Set) listSegments() ([]Segment, error) {
	names, err := s.fs.ReadDir(s.Dir)
	if err != nil {
		return nil, err
	}
	var list []Segment
	for _, name := range names {
		number, ok := segment.FileNumber(name)
		if !ok {
			continue
		}
		seg := Segment{File: name, Number: number, Place: s.placeOf(number)}
		if s.readHead(&seg) {
			list = append(list, seg)
		}
	}
	list = s.addMissing(list)
	for i := range list {
		seg := &list[i]
		if i+1 < len(list) && list[i+1].head != nil && list[i+1].Number == seg.Number+1 {
			seg.end = list[i+1].head.PreviousEnd
		}
		for _, info := range s.Contents.Segments {
			if info.Number == seg.Number {
				seg.end = info.End
			}
		}
	}
	return list, nil
}

// readHead reads a segment's first block. It returns false if a running node has removed the file.
func (s *Set) readHead(seg *Segment) bool {
	v, err := segment.OpenView(s.fs, s.path(seg.File))
	if v == nil {
		if errors.Is(err, fs.ErrNotExist) && s.Running {
			return false
		}
		seg.addProblem(problemOf(err, s.path(seg.File)))
		return true
	}
	defer v.Close()
	seg.Size = v.Size
	if err != nil {
		seg.addProblem(problemOf(err, s.path(seg.File)))
		return true
	}
	seg.head = v
	if want := s.Owner.String(); v.Owner != want && s.Owner.Cluster != 0 {
		seg.addProblem(Problem{File: s.path(seg.File), What: fmt.Sprintf("it belongs to %s, but this is the directory of %s", v.Owner, want), Kind: Foreign, Fix: fixForeign})
	}
	return true
}

func (s *Set) placeOf(number uint64) string {
	switch {
	case s.Contents.First == 0 || number >= s.Contents.First:
		return "log"
	case slices.ContainsFunc(s.Contents.Segments, func(i segment.Info) bool { return i.Number == number }):
		return "archive"
	}
	return "unused"
}

// addMissing adds the segments that should exist according to the root or to the numbers of the other segments.
func (s *Set) addMissing(list []Segment) []Segment {
	want := map[uint64]bool{}
	for _, info := range s.Contents.Segments {
		want[info.Number] = true
	}
	if n := len(list); s.Contents.First != 0 {
		want[s.Contents.First] = true
		for number := s.Contents.First; n > 0 && number < list[n-1].Number; number++ {
			want[number] = true
		}
	}
	for _, seg := range list {
		delete(want, seg.Number)
	}
	for number := range want {
		info := segment.Info{Number: number}
		seg := Segment{File: info.Name(), Number: number, Place: s.placeOf(number)}
		seg.addProblem(Problem{File: s.path(seg.File), What: "the file is missing", Kind: Missing})
		list = append(list, seg)
	}
	slices.SortFunc(list, func(a, b Segment) int { return int(a.Number) - int(b.Number) })
	return list
}

// addProblem records a problem and updates the segment's state.
func (seg *Segment) addProblem(p Problem) {
	seg.Problems = append(seg.Problems, p)
	switch p.Kind {
	case Missing:
		seg.State = StateMissing
	case Foreign:
		seg.State = StateForeign
	case Torn:
	default:
		seg.State = StateBad
	}
}

// readSegment reads the records of a segment whose header is readable, calls visit for each, and fills in the fields of seg.
func (s *Set) readSegment(seg *Segment, quick bool, visit func(segment.Record) error) {
	v, err := segment.OpenView(s.fs, s.path(seg.File))
	if v == nil || err != nil {
		if !errors.Is(err, fs.ErrNotExist) || !s.Running {
			seg.addProblem(problemOf(err, s.path(seg.File)))
		}
		if v != nil {
			v.Close()
		}
		return
	}
	defer v.Close()
	before := *seg
	indexed := false
	if quick && seg.end > 0 {
		indexed, err = v.Index(seg.end)
	}
	if err == nil && !indexed {
		err = v.Walk(seg.end, func(r segment.Record) error {
			if r.Bad != "" {
				seg.addProblem(s.badRecord(seg, r))
			}
			return visit(r)
		})
	}
	if err != nil {
		seg.addProblem(problemOf(err, s.path(seg.File)))
	}
	if s.removedByNode(seg.File) {
		seg.State, seg.Problems = before.State, before.Problems
	}
	seg.head = v
	seg.First, seg.Last, seg.Entries = v.Low, v.Up-1, v.Entries
	seg.Used, seg.Synced = v.End, v.Synced
	if !v.Begun {
		seg.First, seg.Last = 0, 0
	}
	if seg.State == "" {
		seg.State = seg.stateOf(v)
	}
}

// removedByNode reports whether a running node has removed a file. The node may have begun to truncate the file while it was read,
// so the problems found in it are discarded.
func (s *Set) removedByNode(name string) bool {
	_, err := s.fs.Stat(s.path(name))
	return s.Running && errors.Is(err, fs.ErrNotExist)
}

func (seg *Segment) stateOf(v *segment.View) string {
	switch {
	case !v.Begun && v.Entries == 0:
		return StateSpare
	case v.Sealed || seg.end > 0:
		return StateSealed
	case v.Closed:
		return StateClosed
	}
	return StateActive
}

// badRecord returns the Problem for an unreadable record. After the synced part of the last segment, such a record is a torn write
// from a crash, or a write in progress.
func (s *Set) badRecord(seg *Segment, r segment.Record) Problem {
	p := Problem{File: s.path(seg.File), Offset: r.Offset, What: r.Bad, Kind: Damaged}
	endLost := s.store != nil && s.store.Log().EndInDoubt()
	if r.Torn && seg.end == 0 && !endLost {
		p.Kind, p.What = Torn, "an unfinished write: "+r.Bad
		p.Fix = "no action is needed: the write was never acknowledged, and the node discards it when it starts"
		if s.Running {
			p.Fix = "no action is needed: the running node is writing to this file"
		}
	}
	return p
}
