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

	"github.com/opencmq/cmq/internal/base/vfs"
)

// Destination is the storage that holds backups: a directory (Dir) or a bucket (S3). Object names use slashes as separators.
type Destination interface {
	// Put writes an object atomically and durably.
	Put(ctx context.Context, name string, data []byte) error
	// Get reads an object. It returns fs.ErrNotExist if there is none.
	Get(ctx context.Context, name string) ([]byte, error)
	// List returns the names of all objects that begin with a prefix.
	List(ctx context.Context, prefix string) ([]string, error)
	Remove(ctx context.Context, name string) error
	fmt.Stringer
}

// Dir is a Destination in a directory of the local file system.
type Dir string

func (d Dir) String() string { return string(d) }

func (d Dir) path(name string) string { return filepath.Join(string(d), filepath.FromSlash(name)) }

// makeDir creates a directory durably, unless it exists.
func (Dir) makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return vfs.MakeDirs(vfs.OS(), filepath.Clean(dir))
}

// Put implements Destination.
func (d Dir) Put(ctx context.Context, name string, data []byte) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	file := d.path(name)
	if err := d.makeDir(filepath.Dir(file)); err != nil {
		return err
	}
	return vfs.WriteFile(vfs.OS(), file, data)
}

// Get implements Destination.
func (d Dir) Get(ctx context.Context, name string) ([]byte, error) {
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(d.path(name))
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w; if another user, such as root, has made a backup here, correct the owner: chown -R USER %s", err, d)
	}
	return data, err
}

// List implements Destination. The directory itself may be a symbolic link.
func (d Dir) List(_ context.Context, prefix string) (names []string, err error) {
	top := path.Dir(prefix + "x") // the folder that has all names with the prefix
	err = fs.WalkDir(os.DirFS(filepath.Clean(string(d))), top, func(name string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case errors.Is(err, fs.ErrPermission) && path.Base(name) == "lost+found": // belongs to the file system
			return fs.SkipDir
		case err != nil:
			return fmt.Errorf("list %s: %w", d, err)
		case !e.IsDir() && strings.HasPrefix(name, prefix):
			names = append(names, name)
		}
		return nil
	})
	return names, err
}

// Remove implements Destination. The deletion of a manifest is synced at once, because its objects are deleted next.
func (d Dir) Remove(ctx context.Context, name string) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if err := os.Remove(d.path(name)); err != nil || path.Ext(name) != ".json" {
		return err
	}
	return vfs.OS().SyncDir(filepath.Dir(d.path(name)))
}
