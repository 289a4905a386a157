package vfs

import (
	"errors"
	"io"
	"os"
)

func links(os.FileInfo) uint64 { return 1 }

func fileID(os.FileInfo) FileID { return FileID{} }

// Lock always fails. A node's directory needs durable file names, and Windows cannot sync directories.
func (osFS) Lock(string) (io.Closer, error) {
	return nil, errors.New("nodes do not run on Windows; run them in WSL, in a container or on another machine")
}

func (osFS) Space(string) (Space, error) { return Space{}, errors.ErrUnsupported }
