package frontend

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/proxy"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// Caller identifies the sender of a request and its address. Only one goroutine at a time may make requests with a Caller.
type Caller struct {
	Principal  *auth.Principal // nil only for a link in an SNS message, which needs no signature
	RemoteAddr netip.AddrPort  // the client's address, also behind a trusted proxy; the zero value if unknown
	Plaintext  bool            // the client is not known to use TLS

	// Interactive is set if a person has chosen each value of the request; see api.Ineffective.Tolerated.
	Interactive bool

	RequestID uint64       // 0 if the request has no id
	Audit     *AuditBuffer // records the caller's allowed and refused requests; nil disables auditing

	// RequestTags are the tags that the request gives to its queue or topic. A front end sets them before it authorizes the request.
	RequestTags api.TextMap

	AWSService, AWSAction string // such as "sqs" and "TagQueue"; empty in CMQ's protocols

	PushResult *api.PushResult // the delivery result that an agent reports with the request, or nil

	importDigest *string // see Target.Importing; usually nil
}

// IsPlaintext reports whether a client's connection has no TLS.
func IsPlaintext(conn net.Conn) bool {
	c, ok := conn.(interface{ IsTLS() bool })
	return !ok || !c.IsTLS()
}

// traceCaller returns the caller in the form that message traces record.
func (c *Caller) traceCaller() api.Caller {
	identity := c.Principal.CallerAt(c.RemoteAddr.Addr())
	if c.PushResult != nil {
		return identity.WithPushResult(*c.PushResult)
	}
	if c.importDigest != nil {
		return identity.WithImport(*c.importDigest)
	}
	return identity
}

// requestContext returns the values that policy conditions test. They are not stored in the Caller, because thousands of waiting
// polls would each hold a copy.
func (c *Caller) requestContext(now time.Time) *policy.RequestContext {
	return &policy.RequestContext{Time: now, Address: c.RemoteAddr.Addr(), AWSService: c.AWSService, AWSAction: c.AWSAction}
}

// DeniedAll reports whether the caller's policies deny every action at this time and from its address.
func (c *Caller) DeniedAll(now time.Time) bool {
	return c.Principal.Permissions().DeniesAll(c.requestContext(now))
}

// DeniedByAddress reports whether the caller's policies deny its address something that a role's permissions may allow.
func (c *Caller) DeniedByAddress(role *policy.Permissions, now time.Time) bool {
	return c.Principal.Permissions().DeniesByAddress(role, c.requestContext(now))
}

// withActor returns a context that attributes metadata changes to the caller in the audit log.
func (c *Caller) withActor(ctx context.Context) context.Context {
	actor := api.Actor{Address: proxy.Format(c.RemoteAddr)}
	if c.Principal != nil {
		actor.Account, actor.User, actor.Key = c.Principal.Account(), c.Principal.User(), c.Principal.KeyID()
	}
	if c.RequestID != 0 {
		actor.Request = strconv.FormatUint(c.RequestID, 10)
	}
	return api.WithActor(ctx, actor)
}

// actor identifies the caller in aggregated audit records. It omits the port and the request id, so that similar requests share a
// record.
func (c *Caller) actor() api.Actor {
	return api.Actor{Account: c.Principal.Account(), User: c.Principal.User(), Key: c.Principal.KeyID(), Address: host(c.RemoteAddr)}
}

// Denied is the error for a caller that lacks a permission. Its text names the permission and the command that explains the
// decision.
type Denied struct {
	Principal *auth.Principal
	Action    Action
	Kind      policy.Kind
	Name      string // of the queue or topic; TOPIC/NAME for a subscription

	Sharing *api.Sharing // set if another account shares the resource and does not allow the action; nil if the user lacks the permission
}

// Error names the user, key, action and resource.
func (d *Denied) Error() string { return d.Wording().Text }

// Wording implements api.Worded.
func (d *Denied) Wording() api.Phrase {
	if d.Sharing != nil {
		return api.Phrasef("%s belongs to account %s, which shares it with the preset %s; that preset lacks the permission %s", d.resourceName(), d.Sharing.Owner, d.Sharing.Preset, permissions[d.Action].Qualified())
	}
	return api.Phrasef("user %s with key %s lacks the permission %s on %s; to see why: cmq access explain --key %s %s %s",
		d.Principal.User(), d.Principal.KeyID(), permissions[d.Action].Qualified(), d.resourceName(), d.Principal.KeyID(), permissions[d.Action], d.Name)
}

// Permission returns the name of the missing permission.
func (d *Denied) Permission() string { return permissions[d.Action].String() }

// resourceName returns the kind and name of the resource.
func (d *Denied) resourceName() api.Phrase {
	if d.Kind != policy.Queue {
		return api.Phrasef("topic %s", d.Name)
	}
	return api.Phrasef("queue %s", d.Name)
}

// Refusal converts d to an API error.
func (d *Denied) Refusal() *api.Error { return api.ErrDenied("%s", d.Wording()) }

// Unwrap returns the result of Refusal.
func (d *Denied) Unwrap() error { return d.Refusal() }
