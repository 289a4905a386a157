package server

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// revoking is synced for a handler that can take access away; see confirmGone.
func revoking[Request, Response any](
	n *Node, handler func(context.Context, Request) (Response, error),
) func(context.Context, Request) (Response, error) {
	return synced(n, func(ctx context.Context, request Request) (Response, error) {
		response, err := handler(ctx, request)
		if err != nil && deletesAccess(request) {
			err = confirmGone(ctx, n, err)
		}
		return response, err
	})
}

// deletesAccess reports whether a request may remove something that gives access, so that its repetition finds nothing.
func deletesAccess(request any) bool {
	switch c := request.(type) {
	case *adminapi.KeyChange:
		return c.Do == "delete"
	case *adminapi.AccountChange:
		return c.Do == "delete"
	case *adminapi.UserChange:
		return c.Do == "delete" || c.Do == "revoke"
	case *adminapi.ShareChange:
		return c.Do == "unshare"
	case *adminapi.TrustRuleID:
		return true
	}
	return false
}

// confirmGone returns the error of a deletion. Callers conclude from "not found" that the access has ended, so they get
// that code only if it is true at every node.
func confirmGone(ctx context.Context, n *Node, refusal error) error {
	if code := adminapi.ResponseCode(refusal); code != adminapi.CodeNotFound && code != adminapi.CodeUnknownKey {
		return refusal
	}
	if err := n.Meta.ConfirmRevocations(ctx); err != nil {
		return adminapi.Wrap(adminapi.CodeUnavailable, api.Errorf("%v; %w", refusal, err))
	}
	return refusal
}
