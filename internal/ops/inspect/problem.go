package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/cryptfs"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Problem describes a fault at an offset in a file.
type Problem struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	What   string `json:"what"`
	Fix    string `json:"fix,omitempty"`
	Kind   Kind   `json:"kind"`
	// SelfHeals is set if the node repairs the problem without the other replicas of the set.
	SelfHeals bool `json:"healsAlone,omitempty"`
	// InHeader is set if the problem is in the encryption header. Damage that it causes is reported separately.
	InHeader bool `json:"-"`
	// WholeFile is set if the whole file is missing, has the wrong length or is a different file. The only replica of a set then
	// waits until the file is restored.
	WholeFile bool `json:"whole,omitempty"`
	// Positions is set for unreadable references: the queue positions whose messages can no longer be located. It is nil if no
	// position in use is affected.
	Positions *Positions `json:"positions,omitempty"`
}

// Positions is the range from position Lo of the first shard and lane up to position Hi of the last shard and lane. Usually the
// first and the last are the same.
type Positions struct {
	Shard     api.ShardID `json:"shard"`
	Lane      int64       `json:"lane"` // 0: sent without delay; negative: message ids; from api.FirstGroupLane: a message group; otherwise the due time in Unix milliseconds
	LastShard api.ShardID `json:"last_shard"`
	LastLane  int64       `json:"last_lane"`
	Lo        uint64      `json:"lo"`
	Hi        uint64      `json:"hi"` // math.MaxUint64: to the end
}

// positionsOf returns the positions that damaged references cover, or nil if they cover none.
func positionsOf(d *msgindex.DamageError) *Positions {
	if d.Lo == d.Hi && d.Key == d.Last {
		return nil
	}
	return &Positions{Shard: api.ShardID(d.Key.Shard), Lane: d.Key.Lane, LastShard: api.ShardID(d.Last.Shard), LastLane: d.Last.Lane, Lo: d.Lo, Hi: d.Hi}
}

// Kind classifies a Problem.
type Kind string

// The kinds of problems.
const (
	Damaged    Kind = "damaged"    // the bytes differ from those that were written
	Missing    Kind = "missing"    // a required file does not exist
	Foreign    Kind = "foreign"    // it belongs to another cluster, node or set
	Newer      Kind = "newer"      // a newer program wrote it
	Unfinished Kind = "unfinished" // the creation of the directory was interrupted
	Unreadable Kind = "unreadable" // the operating system returns an error, or a key is missing; only the latter has a Fix
	Diverged   Kind = "wrong"      // the files are intact, but the state differs from that of most replicas
	Torn       Kind = "torn"       // an unfinished write, which acknowledged nothing; the node truncates it
)

func (p Problem) String() string {
	if p.Offset == 0 { // offset 0 usually means the whole file
		return fmt.Sprintf("%s: %s", p.File, p.What)
	}
	return fmt.Sprintf("%s at offset %d: %s", p.File, p.Offset, p.What)
}

// problemOfDamage converts the store's report of a damaged file to a Problem.
func (s *Set) problemOfDamage(d store.Damage) Problem {
	p := Problem{
		File: d.File, Offset: d.Offset, What: d.Why, Fix: fixOf[d.Kind], Kind: Damaged,
		SelfHeals: d.Kind == store.KindManifest || d.Kind == store.KindSnapshot,
	}
	if _, err := s.fs.Stat(d.File); errors.Is(err, fs.ErrNotExist) {
		p.Kind = Missing
	}
	return p
}

// Texts for Problem.Fix.
const (
	fixFilled   = "when the node starts, it copies the data from the other replicas of the set; if there are none, restore the directory from a backup"
	fixWithout  = "this is the only replica of its set: the node starts without the damaged messages, and only a backup can restore them"
	fixRestored = "this is the only replica of its set, so no other node has the data: restore the directory from a backup"
	fixForeign  = "put the correct file or directory back. If you do not have it: " + segment.FixFill
	fixAsked    = "when the node starts, it fetches the lost data from the other replicas of the set, and does not vote until then; if this is the only replica, run cmq doctor for advice"
)

// fixOf describes how a running node repairs each kind of file.
var fixOf = map[store.Kind]string{
	store.KindLog:      fixAsked,
	store.KindArchive:  "the node fetches the file's messages from the other replicas of the set; if there are none, the messages are lost",
	store.KindSnapshot: "the node uses the previous snapshot, and its next snapshot replaces this file",
	store.KindRefs:     "the node fetches this part of the message index from the other replicas of the set, or combines the intact parts of all replicas",
	store.KindManifest: "the node rebuilds the manifest from the other files",
}

// problemOf converts an error of the store to a Problem. file is used if the error names no file.
func problemOf(err error, file string) Problem {
	var (
		damage  *segment.DamageError
		refs    *msgindex.DamageError
		foreign *segment.ForeignError
		newer   *segment.VersionError
	)
	switch {
	case errors.As(err, &damage):
		return Problem{File: damage.File, Offset: damage.Offset, What: damage.Why, Fix: damage.Fix, Kind: Damaged}
	case errors.As(err, &refs):
		return Problem{File: refs.File, Offset: refs.Offset, What: refs.Why, Kind: Damaged, Positions: positionsOf(refs),
			Fix: "the node fetches this part of the message index from the other replicas of the set"}
	case errors.As(err, &foreign):
		return Problem{File: foreign.File, What: fmt.Sprintf("it belongs to %s, but this is the directory of %s", foreign.Have, foreign.Want), Kind: Foreign,
			Fix: fixForeign}
	case errors.As(err, &newer):
		return Problem{File: newer.File, What: fmt.Sprintf("it has format version %d, but this program supports versions up to %d", newer.Version, newer.Known), Kind: Newer,
			Fix: "use a newer version of cmq"}
	case errors.As(err, new(*cryptfs.KeyError)):
		return Problem{File: file, What: err.Error(), Kind: Unreadable, Fix: "add the line of that key to the key file, or to the output of the key command"}
	case errors.Is(err, store.ErrNoSnapshot):
		return Problem{File: file, What: "no snapshot can be read", Kind: Damaged, Fix: fixFilled}
	case errors.Is(err, fs.ErrNotExist):
		return Problem{File: file, What: "the file is missing", Kind: Missing}
	}
	if path, ok := errors.AsType[*os.PathError](err); ok {
		file = path.Path
	}
	return Problem{File: file, What: err.Error(), Kind: Unreadable}
}
