package node

import (
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
)

// operators admits who has rights over the cluster: whoever sits at the machine of a node, holds the secret of the cluster, or has an
// operator's key. So the first operator can be made, and nobody is locked out for good.
type operators struct {
	mu   sync.Mutex
	seen map[string]time.Time // signatures, until they are too old: each is good once at each node
}

// Refusals of operators.
var (
	errNoOperator = errors.New("this needs rights over the cluster: call the admin address on the machine of the node, under its loopback address; " +
		"or sign with an operator's key (cmq key create --operator) or with the secret of the cluster")
	errNotOperators = errors.New("this key has no rights over the cluster; make one that has with: cmq key create --operator")
	errBadSignature = errors.New("the signature is wrong: the key is unknown, switched off or expired, its secret is another one, or the clocks of the two machines are minutes apart")
)

// maxChange bounds the body of an operator's request.
const maxChange = 64 << 10

// notYet begins what an operator is told who asks a node about a cluster that there is not yet.
const notYet = "this node waits for a cluster: "

// operator wraps what only operators may do. The body was read when next is called.
func (n *Node) operator(next func(w http.ResponseWriter, r *http.Request, body []byte)) http.Handler {
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxChange))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if err := n.admit(r, body); err != nil {
			n.log.Warn("a request for rights over the cluster was refused", "remote", r.RemoteAddr, "path", r.URL.Path, "err", err)
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		if why := n.health.waiting(); why != "" {
			http.Error(w, notYet+why, http.StatusServiceUnavailable)
			return
		}
		by := cmq.Actor{Account: cmq.Operators, Address: r.RemoteAddr}
		if s, signed := adminapi.SignatureOf(r); signed {
			by.Key = s.ID
		}
		next(w, r.WithContext(cmq.As(r.Context(), by)), body)
	}))
}

// admit says why a request does not come from an operator. Whoever signs is judged by that, also here on the machine.
func (n *Node) admit(r *http.Request, body []byte) error {
	s, signed := adminapi.SignatureOf(r)
	if !signed {
		if local(r) {
			return nil
		}
		return errNoOperator
	}
	now := n.clock.Now()
	if d := now.Sub(s.Time); d > adminapi.Window || d < -adminapi.Window {
		return errBadSignature
	}
	if err := n.signer(r, &s, body); err != nil {
		return err
	}
	return n.operators.once(s, now)
}

// local reports whether the request was made on this machine: both ends are loopback addresses, the name that was called is no other
// machine's (a web page may have its own name lead here), and no proxy passes it on for somebody else.
func local(r *http.Request) bool {
	here, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if here == nil || !onLoopback(here.String()) || !onLoopback(r.RemoteAddr) {
		return false
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = r.Host
	}
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); host != "localhost" && (err != nil || !ip.IsLoopback()) {
		return false
	}
	for _, header := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip", "Via"} {
		if r.Header.Get(header) != "" {
			return false
		}
	}
	return true
}

func onLoopback(addr string) bool {
	a, err := netip.ParseAddrPort(addr)
	return err == nil && a.Addr().Unmap().IsLoopback()
}

// once refuses a signature that was used before.
func (o *operators) once(s adminapi.Signature, now time.Time) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.seen, func(_ string, until time.Time) bool { return until.Before(now) })
	if _, again := o.seen[s.Sum]; again {
		return errBadSignature
	}
	if o.seen == nil {
		o.seen = map[string]time.Time{}
	}
	o.seen[s.Sum] = s.Time.Add(adminapi.Window)
	return nil
}

// signer says why the signature is not that of an operator.
func (n *Node) signer(r *http.Request, s *adminapi.Signature, body []byte) error {
	if s.ID == adminapi.SecretID {
		if n.opt.Secret != nil {
			for _, key := range n.opt.Secret.Keys(adminapi.SecretUse) {
				if s.By(r, body, key) {
					return nil
				}
			}
		}
		return errBadSignature
	}
	key, known := keys{n}.Key(s.ID)
	switch {
	case !known || !key.Enabled || key.Expired(n.clock.Now()) || !s.By(r, body, []byte(key.Secret)):
		return errBadSignature
	case key.Owner != cmq.Operators:
		return errNotOperators
	}
	return nil
}
