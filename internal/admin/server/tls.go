package server

import (
	"net"
	"net/http"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
)

func (c *adminConn) usesTLS() bool {
	conn, ok := c.Conn.(*tlsconn.Conn)
	return ok && conn.IsTLS()
}

// belowTLS returns the connection that the listener has accepted before it looked for a TLS handshake.
func belowTLS(conn net.Conn) net.Conn {
	if wrapped, ok := conn.(*tlsconn.Conn); ok {
		return wrapped.NetConn()
	}
	return conn
}

func isHealthCheck(r *http.Request) bool {
	return r.URL.Path == adminapi.GetLiveness.Path || r.URL.Path == adminapi.GetReadiness.Path
}

func refusePlaintext(w http.ResponseWriter) {
	writeError(w, adminapi.Errorf(adminapi.CodeTLSRequired, "this admin address requires TLS (tls.admin_required): "+
		"begin it with https://, and give the certificate of its CA with --server-ca FILE or CMQ_SERVER_CA"))
}
