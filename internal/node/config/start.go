package config

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// LoadForStart is Load for a node that is about to start: its error also lists the problems of StartProblems and
// DataProblems.
func LoadForStart(src Sources) (Config, error) {
	c, err := load(src, func(c *Config) Problems {
		return slices.Concat(c.Validate(), c.StartProblems(), c.DataProblems())
	})
	if err == nil && src.Warn != nil {
		c.warnOfUndecided(src.Warn)
	}
	return c, err
}

// warnOfUndecided reports the rules that StartProblems could not decide.
func (c *Config) warnOfUndecided(warn func(text string)) {
	id, err := c.identity()
	setting, weakness := c.whyFirstKeyIsRefused()
	if err == nil && !id.Member() && weakness != "" {
		warn(setting + " " + weakness + ". Ignore this if the node rejoins an existing cluster")
	}
}

// CheckDataIsReadable returns an error if StartProblems and DataProblems had to skip the rules that depend on the data.
func (c *Config) CheckDataIsReadable() error {
	_, err := c.identity()
	if err == nil {
		return nil
	}
	text := fmt.Sprintf("cannot be read, so the configuration was not compared with the data: %v", err)
	if errors.Is(err, fs.ErrPermission) {
		text += "; run the check as root or as the node's user"
	}
	return Problems{{Key: "data_dir", Text: text}}
}

// identity reads the identity of the data directory, without its lock. It is zero if the directory has no data.
func (c *Config) identity() (datadir.Identity, error) {
	id, err := datadir.Read(vfs.OS(), c.DataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return id, nil
	}
	return id, err
}

// StartProblems returns every reason why a node must not start with this configuration and its data directory. Each
// names its cure, which must also work with the previous release, because operators apply it before they upgrade.
//
// Only a start, --check-config and the check of the next start apply these rules. Backups, recovery and the doctor read
// the same file, and must work while an older program still runs with it. That program may hold the directory's lock.
// The rules must not assume that Validate has passed.
func (c *Config) StartProblems() Problems {
	v := validator{c: c}
	id, err := c.identity() // after an error, id is zero, and the node reports the cause when it claims the directory
	v.peerTLS()
	v.peerCredentials(&id)
	v.clientTLS(&id)
	if err == nil {
		v.firstKey(&id)
	}
	v.privateFiles(c.secretFiles(), c.inline, c.DataDir)
	return v.problems
}
