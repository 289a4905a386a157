package server

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// requireTable returns an error while the node is starting. Its table is empty then, so a handler would report that an
// existing object does not exist.
func requireTable(table *meta.Table) error {
	if table.Version() == 0 {
		return adminapi.Errorf(adminapi.CodeUnavailable, "this node is starting")
	}
	return nil
}

// requireLevel returns an error if the cluster's feature level is below needed. feature starts the message, and has a %d for that level.
func requireLevel(table *meta.Table, needed api.ClusterLevel, feature string) error {
	if table.Level() >= needed {
		return nil
	}
	return adminapi.Errorf(adminapi.CodeConflict, "%s, but the cluster is at feature level %d; upgrade all nodes, then run: cmq cluster version --finalize",
		fmt.Sprintf(feature, needed), table.Level())
}

// errUnknownAction is the error for an unknown value in the field "do" of a request.
func errUnknownAction(do, object, known string) error {
	return adminapi.Errorf(adminapi.CodeInvalidRequest, "unknown action %q for %s; use %s", do, object, known)
}

// badRequest gives an error the code adminapi.CodeInvalidRequest. It returns nil for nil.
func badRequest(err error) error {
	if err == nil {
		return nil
	}
	return adminapi.Wrap(adminapi.CodeInvalidRequest, err)
}
