package worker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"

	"github.com/opencmq/cmq/internal/frontend/sockowner"
)

// runtimeUsers limits the Runtime API, which has no authentication, to the local users that a node would trust at its
// admin address.
type runtimeUsers struct {
	uid, gid int // of this process
	logf     func(format string, args ...any)
	logged   sync.Map // the texts of refusals; a runtime may retry without end
}

func newRuntimeUsers(logf func(string, ...any)) *runtimeUsers {
	return &runtimeUsers{uid: os.Geteuid(), gid: os.Getegid(), logf: logf}
}

type userCheckKey struct{}

// serve serves h to the trusted users. It checks each connection once, because a lookup reads all sockets.
func (u *runtimeUsers) serve(listener net.Listener, h http.Handler) (stop func()) {
	return runServer(listener, &http.Server{
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, userCheckKey{}, sync.OnceValue(func() error { return u.check(conn) }))
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			err := r.Context().Value(userCheckKey{}).(func() error)()
			if err == nil {
				h.ServeHTTP(w, r)
				return
			}
			if _, again := u.logged.LoadOrStore(err.Error(), true); !again {
				u.logf("%v", err)
			}
			http.Error(w, err.Error(), http.StatusForbidden)
		}),
	})
}

// check returns an error unless a trusted user owns the client's socket.
func (u *runtimeUsers) check(conn net.Conn) error {
	socket, ok := conn.(*net.TCPConn)
	if !ok {
		return nil // an in-memory connection, which only this process can make
	}
	client, server := socket.RemoteAddr().(*net.TCPAddr), socket.LocalAddr().(*net.TCPAddr)
	owner, err := sockowner.Lookup(client.AddrPort(), server.AddrPort())
	switch {
	case errors.Is(err, sockowner.ErrUnsupported):
		return nil
	case err != nil:
		return fmt.Errorf("the Runtime API refused a process whose user is unknown: %w", err)
	case owner.IsTrustedBy(u.uid, u.gid):
		return nil
	}
	return fmt.Errorf("the Runtime API refused a process of %s, because it serves only root, the user %s and the "+
		"group %s; run cmq receive and the handler as the same user",
		sockowner.UserName(owner.UID), sockowner.UserName(u.uid), sockowner.GroupName(u.gid))
}
