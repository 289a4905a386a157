package datadir

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// A program must not touch data of a feature level that it does not know, because it would treat unknown formats as damage. So the
// identity file, which is read first, names the release that the data needs.
//
// Release 0.1.0 checks only the cluster's name, and prints both names if they differ. So from the second feature level on, the field
// Cluster holds an instruction for the operator, and the real name is in Name.
//
// A node may be encrypted at any level. Its file then names at least the level of encryption, and the real level is in ClusterLevel.

// toStored returns the identity in the form that is written to the file.
func (i Identity) toStored() Identity {
	i.Name, i.Release, i.ClusterLevel = "", "", nil
	if len(i.StorageKeys) > 0 && i.Level < featureStorageEncryption {
		i.ClusterLevel, i.Level = new(i.Level), featureStorageEncryption
	}
	if i.Level > api.FirstLevel {
		i.Name, i.Release = i.Cluster, i.Level.Release()
		i.Cluster = fmt.Sprintf("%s (this data needs cmq %s or newer: start that, with this directory)", i.Name, i.Release)
	}
	return i
}

// TooNewError means that the data has a feature level that this program does not know.
type TooNewError struct {
	File    string // the identity file
	Level   api.Level
	Release string // the first release that supports the level
}

func (e *TooNewError) Error() string {
	return fmt.Sprintf("%s says that the data has feature level %d, but this version supports levels up to %d: start cmq %s or newer; nothing was changed", e.File, e.Level, api.NewestLevel, e.Release)
}

// fromStored reverses toStored. It returns a *TooNewError for an unknown feature level.
func (i *Identity) fromStored(file string) error {
	if i.Level > api.NewestLevel {
		return &TooNewError{file, i.Level, i.Release}
	}
	if i.Name != "" {
		i.Cluster = i.Name
	}
	if i.ClusterLevel != nil {
		i.Level = *i.ClusterLevel
	}
	i.Name, i.Release, i.ClusterLevel = "", "", nil
	return nil
}
