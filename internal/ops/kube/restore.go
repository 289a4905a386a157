package kube

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"slices"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// restoreAnnotation is on the StatefulSet while the chart's value restore.from is set.
const restoreAnnotation = "cmq/restore-from"

// HasRun reports whether a node of a cluster has run on a data directory. While restore.from is set, only such a node
// starts. Empty nodes would create a new cluster, and a restored node would serve before the operator has seen the result.
func HasRun(fsys vfs.FS, dir string) (bool, error) {
	id, err := datadir.Read(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	justRestored := slices.ContainsFunc(id.Unaudited, func(a datadir.OfflineAction) bool { return a.Action == "RestoreBackup" })
	return id.Member() && !id.Restoring() && !justRestored, nil
}

// startedStatefulSet returns nil if there is no cluster to check yet: the StatefulSet does not exist, or its pods wait for
// a restore. Argo CD runs the checks before the first installation too.
func (c *Client) startedStatefulSet(ctx context.Context, name string) (*statefulSet, error) {
	set, err := c.statefulSet(ctx, name)
	if hasStatus(err, http.StatusNotFound) {
		return nil, nil
	}
	if err != nil || set.Metadata.Annotations[restoreAnnotation] == "" {
		return set, err
	}
	running, err := c.anyNodeRuns(ctx, set)
	if !running {
		return nil, err
	}
	return set, nil
}
