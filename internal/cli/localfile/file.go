package localfile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/opencmq/cmq/internal/base/bom"
)

// AbsolutePath makes a path absolute, so that it works from any directory. An empty path stays empty.
func AbsolutePath(path string) string {
	if path == "" {
		return ""
	}
	if whole, err := filepath.Abs(path); err == nil {
		return whole
	}
	return path
}

// Exists reports whether a file or directory exists.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// ReadSmall reads a text file of at most 1 MiB, and decodes it as bom.Decode does. The limit protects against a wrong
// file in the place of one that cmq has written.
func ReadSmall(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	const limit = 1 << 20
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && len(data) > limit {
		err = fmt.Errorf("%s is larger than %d bytes, so it cannot be a file that cmq has written", path, limit)
	}
	return bom.Decode(data), err
}

// WriteAtomically replaces a file so that it has either the old or the new content, whenever the process ends.
func WriteAtomically(path string, data []byte, mode os.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".tmp*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // has no effect after a successful rename
	_, err = f.Write(data)
	if err == nil {
		err = setAccess(f, mode, path)
	}
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
