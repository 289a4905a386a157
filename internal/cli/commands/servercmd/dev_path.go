package servercmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/opencmq/cmq/internal/cli/localfile"
	"github.com/opencmq/cmq/internal/cli/output"
)

// devBin is the directory, below the data directory, that cmq dev tells the user to put on the PATH. It contains only a symbolic
// link named cmq. The program's own directory is not suitable: the file may have another name, the directory may hold other
// programs, and go run uses a new directory after each build.
const devBin = "dev-bin"

// invocation is how a shell in another terminal calls this program, whatever its working directory and its PATH are.
type invocation struct {
	pathSetting string // an argument of export, with a leading space; empty if command is a full path
	command     string
}

// linkProgram makes the running program available as "cmq", so that the commands which help texts and error messages suggest work too.
// If no link can be made or put on the PATH, the printed commands name the program by its full path.
func (d *devCluster) linkProgram() invocation {
	program, err := os.Executable()
	if err == nil {
		program, err = filepath.EvalSymlinks(program) // on macOS it may be the link that is about to be replaced
	}
	if err != nil {
		return invocation{command: "cmq"}
	}
	dir := localfile.AbsolutePath(d.path(devBin))
	if strings.ContainsRune(dir, os.PathListSeparator) || replaceLink(filepath.Join(dir, "cmq"), program) != nil {
		return invocation{command: output.ShellQuote(program)}
	}
	return invocation{pathSetting: " PATH=" + output.ShellQuote(dir) + `:"$PATH"`, command: "cmq"}
}

// programPath returns how a shell calls this program if there is no link: "cmq" if the PATH has it under that name, or else its full path.
func programPath() string {
	program, err := os.Executable()
	if found, _ := exec.LookPath("cmq"); err != nil || found == program {
		return "cmq"
	}
	return output.ShellQuoteIfNeeded(program)
}

// replaceLink makes link a symbolic link to target. It replaces an earlier link, but never a file.
func replaceLink(link, target string) error {
	if err := os.MkdirAll(filepath.Dir(link), 0o700); err != nil {
		return err
	}
	info, err := os.Lstat(link)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSymlink:
		return fmt.Errorf("%s is not a symbolic link", link)
	default:
		if err := os.Remove(link); err != nil {
			return err
		}
	}
	return os.Symlink(target, link)
}
