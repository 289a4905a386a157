package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/opencmq/cmq/internal/vfs"
)

// Place is where a backup lies. Names have slashes.
type Place interface {
	// Put writes an object, whole and durably or not at all.
	Put(ctx context.Context, name string, data []byte) error
	// Get reads an object; fs.ErrNotExist if there is none.
	Get(ctx context.Context, name string) ([]byte, error)
	// List gives the names of all objects that begin with a prefix.
	List(ctx context.Context, prefix string) ([]string, error)
	Remove(ctx context.Context, name string) error
	fmt.Stringer
}

// Dir is a directory as a Place.
type Dir string

func (d Dir) String() string { return string(d) }

func (d Dir) path(name string) string { return filepath.Join(string(d), filepath.FromSlash(name)) }

// Put implements Place.
func (d Dir) Put(_ context.Context, name string, data []byte) error {
	file := d.path(name)
	if _, err := os.Stat(filepath.Dir(file)); errors.Is(err, fs.ErrNotExist) {
		if err := vfs.MakeDirs(vfs.OS(), filepath.Dir(file)); err != nil {
			return err
		}
	}
	return vfs.WriteFile(vfs.OS(), file, data)
}

// Get implements Place.
func (d Dir) Get(_ context.Context, name string) ([]byte, error) { return os.ReadFile(d.path(name)) }

// List implements Place.
func (d Dir) List(_ context.Context, prefix string) (names []string, err error) {
	err = filepath.WalkDir(string(d), func(file string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrPermission) && e != nil && e.Name() == "lost+found" { // of the file system
			return fs.SkipDir
		}
		if err != nil || e.IsDir() {
			return err
		}
		rel, err := filepath.Rel(string(d), file)
		if name := path.Clean(filepath.ToSlash(rel)); strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// Remove implements Place.
func (d Dir) Remove(_ context.Context, name string) error { return os.Remove(d.path(name)) }
