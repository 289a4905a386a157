package cmqhttp

import (
	"net/http"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
)

// Limits of a connection. Request bodies and responses have their own deadlines.
const (
	headerTimeout   = 30 * time.Second // can be long: a silent connection is cheap and is evicted first
	idleTimeout     = 6 * time.Minute  // a popular client keeps connections for 5 minutes, and should be the side that closes
	shutdownTimeout = 5 * time.Second
	maxHeader       = 256 << 10 // bytes, including a query with a 64 KiB message in which every byte is escaped
)

// NewHTTPServer creates an HTTP server that passes its requests to s. The caller provides the listeners and stops the server.
func (s *Server) NewHTTPServer() *http1.Server {
	stopping := api.ErrTryAnotherNode.Variant(api.ErrTryAnotherNode.Reason,
		api.Phrasef("this server is stopping, please try another one"))
	httpServer := http1.NewServer(http1.Config{
		Handler:         s,
		Fallback:        http.HandlerFunc(s.serveFallback),
		Pages:           strings.TrimSuffix(s.config.PagesPath, "/"),
		Admin:           s.config.AdminPath,
		MaxHead:         maxHeader,
		MaxBody:         s.config.Limits.RequestBytes,
		MaxBodyOf:       s.maxBodyOf,
		Reserve:         s.port.ReserveBody,
		MaxUnreserved:   frontend.SmallRequest,
		MemoryWait:      httpcall.MemoryWait,
		HeadTimeout:     headerTimeout,
		IdleTimeout:     idleTimeout,
		ShutdownTimeout: shutdownTimeout,
		NoticeForGo:     lastResponse(http.StatusRequestTimeout, stopping),
		Enter:           s.port.Enter,
		Leave:           s.port.Leave,
		Wake:            s.config.Polls.Done(),
		Clock:           s.config.NodeClock,
		Logger:          s.config.Logger,
	})
	s.httpServer.Store(httpServer)
	return httpServer
}

// serveFallback handles the requests that net/http has read. It routes requests for the web pages to Config.Pages, those for the
// admin API to Config.Admin, and all others to the API.
func (s *Server) serveFallback(w http.ResponseWriter, r *http.Request) {
	path := s.config.PagesPath
	switch {
	case s.config.AdminPath != "" && strings.HasPrefix(r.URL.Path, s.config.AdminPath):
		r.RemoteAddr = s.config.Proxies.ClientOfRequest(http1.ConnOf(r), r).String()
		s.config.Admin.ServeHTTP(w, r)
		return
	case path == "":
	case r.Method != http.MethodGet && s.plain != nil && s.plain.HasKey([]byte(r.Header.Get("Authorization"))):
		// The pages would redirect a plain POST to one that has status 200.
	case strings.HasPrefix(r.URL.Path, path):
		r.RemoteAddr = s.config.Proxies.ClientOfRequest(http1.ConnOf(r), r).String()
		s.config.Pages.ServeHTTP(w, r)
		return
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		// The sender of a webhook would follow the redirect to a page that has status 200.
	case r.URL.Path+"/" == path, r.Method == http.MethodGet && r.RequestURI == "/" && strings.Contains(r.Header.Get("Accept"), "text/html"):
		at := strings.LastIndexByte(r.URL.Path, '/') + 1
		w.Header().Set("Location", "."+path[at-1:]) // relative, because a proxy may have stripped a path prefix
		w.WriteHeader(http.StatusSeeOther)
		return
	}
	s.ServeHTTP(w, r)
}
