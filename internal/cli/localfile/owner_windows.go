package localfile

import "os"

// setAccess gives f its mode. On Windows, a file inherits its permissions from the directory.
func setAccess(f *os.File, mode os.FileMode, _ string) error { return f.Chmod(mode) }
