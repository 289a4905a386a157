package archive

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// Identify reads the header, tail and directory of the file with this number, and returns the Info that its Writer returned. It is
// used to rebuild a lost manifest. The error is a *segment.DamageError, *segment.ForeignError, *segment.VersionError, fs.ErrNotExist
// or an I/O error.
func Identify(fsys vfs.FS, dir string, id ID, number uint64) (Info, error) {
	info := Info{Number: number}
	file, err := fsys.OpenFile(filepath.Join(dir, info.Name()), os.O_RDONLY, 0)
	if err != nil {
		return info, err
	}
	f := &openFile{path: filepath.Join(dir, info.Name()), file: file}
	err = f.identify(id, &info)
	return info, errors.Join(err, file.Close())
}

func (f *openFile) identify(id ID, info *Info) error {
	size, err := f.file.Size()
	if err != nil {
		return err
	}
	if size < headSize+tailSize {
		return damage(f.path, size, "the file is too short to be an archive file")
	}
	head, err := f.read(0, headSize)
	if err != nil {
		return err
	}
	if err := checkHead(f.path, head, id, info.Number); err != nil {
		return err
	}
	p, err := f.read(size-tailSize, tailSize)
	if err != nil {
		return err
	}
	t, ok := decodeTail(p, size)
	if !ok {
		return damage(f.path, size-tailSize, "the file's footer differs from what was written")
	}
	*info = Info{Number: info.Number, Lo: t.lo, Hi: t.hi, Messages: t.messages, Bytes: t.bytes, Size: size, Sum: le.Uint32(p[60:])}
	return f.readEnds(id, *info)
}
