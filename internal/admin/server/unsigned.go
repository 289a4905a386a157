package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"

	"github.com/opencmq/cmq/internal/frontend/proxy"
	"github.com/opencmq/cmq/internal/frontend/sockowner"
)

// UnsignedAdmin says which local callers get operator permissions at the admin address without a signature.
type UnsignedAdmin string

// The values of the setting auth.unsigned_admin.
const (
	UnsignedOwner    UnsignedAdmin = "owner"    // processes of root, of the node's user and of the node's group
	UnsignedLoopback UnsignedAdmin = "loopback" // processes of all users
	UnsignedOff      UnsignedAdmin = "off"      // none
)

const adviceSign = "sign the request with an operator key (--operator-id and --operator-key; cmq key create --operator creates one) " +
	"or with the cluster secret (--secret-file)"

var (
	errUnsignedOff = errors.New("this request needs operator permissions, and the node accepts no unsigned requests (auth.unsigned_admin is off): " +
		adviceSign)
	errNotLocal = errors.New("this request needs operator permissions: send it on the node's machine to the loopback admin address, " +
		"not through a proxy; or " + adviceSign)
)

// adminConn is a connection to the admin address. The context of each of its requests holds it.
type adminConn struct {
	net.Conn
	checkOwner func() error // caches its result, because a lookup reads all sockets of the machine
}

type adminConnKey struct{}

// ConnContext is the http.Server.ConnContext of the admin listener. Without it, the server takes a request for one
// of the console: it serves diagnostics, and accepts no other unsigned request.
func (s *Server) ConnContext(ctx context.Context, conn net.Conn) context.Context {
	checkOwner := sync.OnceValue(func() error {
		err := checkSocketOwner(belowTLS(conn), os.Geteuid(), os.Getegid())
		if !errors.Is(err, sockowner.ErrUnsupported) {
			return err
		}
		s.auth.ownerUnknown.Do(func() {
			s.node.Log.Warn("every local user can send unsigned admin requests; to refuse them, set auth.unsigned_admin: off", "reason", err)
		})
		return nil
	})
	return context.WithValue(ctx, adminConnKey{}, &adminConn{conn, checkOwner})
}

// adminConnOf returns the connection of an admin request, or nil for a request from the console or from another node.
func adminConnOf(r *http.Request) *adminConn {
	conn, _ := r.Context().Value(adminConnKey{}).(*adminConn)
	return conn
}

// authorizeUnsigned returns the reason why a request without a signature gets no operator permissions, or nil if it gets them.
func (a *authenticator) authorizeUnsigned(r *http.Request) error {
	if a.Unsigned == UnsignedOff {
		return errUnsignedOff
	}
	conn := adminConnOf(r)
	if conn == nil || !isLocalRequest(r) {
		return errNotLocal
	}
	return a.authorizeLocal(conn)
}

// authorizeLocal returns an error unless the node trusts the local process at the other end of a connection.
func (a *authenticator) authorizeLocal(conn *adminConn) error {
	if proxy.IsProxied(conn.Conn) {
		return errNotLocal
	}
	switch a.Unsigned {
	case UnsignedOff:
		return errUnsignedOff
	case UnsignedLoopback:
		return nil
	}
	return conn.checkOwner()
}

// isLocalRequest reports whether a request appears to have been made on this machine: both ends are loopback addresses, no header shows that a proxy
// forwarded it, and Host names this machine. The last check stops a web page whose own name resolves to a loopback address (DNS rebinding).
func isLocalRequest(r *http.Request) bool {
	here, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if here == nil || !onLoopback(here.String()) || !onLoopback(r.RemoteAddr) {
		return false
	}
	return proxy.IsLoopbackHost(r.Host) && !hasForwardingHeader(r)
}

func onLoopback(addr string) bool { return ipOf(addr).IsLoopback() }

// checkSocketOwner returns an error unless the client's socket belongs to root, to the user uid, or to a member of the group gid.
func checkSocketOwner(conn net.Conn, uid, gid int) error {
	if layer, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return checkSocketOwner(layer.NetConn(), uid, gid)
	}
	socket, ok := conn.(*net.TCPConn)
	if !ok {
		return nil // an in-memory connection, which only this process can make
	}
	owner, err := sockowner.Lookup(proxy.RemoteAddr(socket), socket.LocalAddr().(*net.TCPAddr).AddrPort())
	if err != nil {
		return fmt.Errorf("this request needs operator permissions, and the node cannot tell which user sent it (%w): %s. "+
			"The setting auth.unsigned_admin: loopback accepts all local users", err, adviceSign)
	}
	if owner.IsTrustedBy(uid, gid) {
		return nil
	}
	return fmt.Errorf("this request needs operator permissions, but it is unsigned and comes from a process of %s: "+
		"run the command as root (sudo), as the node's user %s or as a member of the node's group %s; or %s. "+
		"The setting auth.unsigned_admin: loopback accepts all local users, including proxies",
		sockowner.UserName(owner.UID), sockowner.UserName(uid), sockowner.GroupName(gid), adviceSign)
}
