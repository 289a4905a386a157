package servercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/observe/health"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/encryption"
)

// maxKeyPause is the longest pause between two runs of a key command that fails.
const maxKeyPause = 8 * time.Second

// storageKeys reads the keys of the data directory, and returns nil if none are configured. While the key command fails, it tries
// again until a signal arrives. The node has not touched its directory then, and has no listeners besides that of serveWaiting.
func (r *nodeRunner) storageKeys(ctx context.Context, c *config.Config, log *slog.Logger) (*secret.Ring, error) {
	if c.Storage.KeyCommand == "" {
		return readStorageKeys(ctx, c)
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM) // SIGHUP must not stop a server
	defer stop()
	closeAdmin := serveWaiting(c.Admin.Addr, c.TLS)
	defer closeAdmin()
	var err error
	for range backoff.Attempts(ctx, clock.Real(), time.Second/4, maxKeyPause) {
		var ring *secret.Ring
		ring, err = readStorageKeys(ctx, c)
		if !errors.Is(err, secret.ErrUnavailable) {
			return ring, err
		}
		log.Warn("waiting for the storage key", "error", err)
		r.notify.send("STATUS=waiting for the storage key: " + err.Error())
	}
	return nil, fmt.Errorf("stopped while waiting for the storage key: %w", cmp.Or(err, ctx.Err()))
}

// readStorageKeys reads the configured keys, and checks a first key that has encrypted nothing in the data directory.
func readStorageKeys(ctx context.Context, c *config.Config) (*secret.Ring, error) {
	ring, err := c.Storage.KeySource().Read(ctx, c.DataDir)
	if err != nil || c.Storage.Encryption == "off" || !encryption.HasNewKey(vfs.OS(), c.DataDir, ring) {
		return ring, err
	}
	id, _ := datadir.Read(vfs.OS(), c.DataDir) // the node reports an unreadable identity
	if !id.Member() && len(c.Cluster.Nodes) > 0 {
		return ring, ring.CheckRepeatable(ctx) // the other nodes may use the key, see encryption.Manager.Admit
	}
	return ring, ring.CheckNewKey(ctx)
}

// checkKeyFile returns an error if a configured key file cannot read the data directory. It runs no key command, and
// accepts a configuration without keys, because a service manager may pass them in the environment.
func checkKeyFile(ctx context.Context, c *config.Config) error {
	if c.Storage.KeyFile == "" {
		return nil
	}
	ring, err := readStorageKeys(ctx, c)
	if err != nil {
		return err
	}
	return encryption.Check(vfs.OS(), c.DataDir, ring)
}

// keyReloader reads the storage keys again after each call of reload, until stop is called. It works in the background, because a key
// command that hangs must delay neither a shutdown nor the exit of a node that has failed. keys may be nil.
func keyReloader(ctx context.Context, keys *secret.Ring, failed func(error)) (reload, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	asked := make(chan struct{}, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		for keys != nil {
			select {
			case <-ctx.Done():
				return
			case <-asked:
			}
			if err := keys.ReloadContext(ctx); err != nil {
				failed(err)
			}
		}
	})
	return func() { wake.Signal(asked) }, func() {
		cancel()
		wg.Wait()
	}
}

// serveWaiting answers at the admin address until stop is called. /livez succeeds, because a restart would not help. Other requests
// fail, and name the cause; only the log has the command's output, since these requests need no permission.
func serveWaiting(addr string, files config.TLS) (stop func()) {
	l, err := net.Listen("tcp", addr)
	if err != nil { // the address is "off", or the node will report it
		return func() {}
	}
	cert, err := tlsconn.ReadCertificate(tlsconn.Files{Cert: files.CertFile, Key: files.KeyFile})
	if err == nil { // otherwise there is none, or the node will report it
		l = &tlsconn.Listener{Listener: l, Config: cert.Config}
	}
	server := &http.Server{ReadHeaderTimeout: adminapi.DefaultTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		check := health.Check{Name: "storage-key", Err: errors.New("the node waits for its key, because storage.key_command fails or has not finished; see the node's log")}
		if r.URL.Path == adminapi.GetLiveness.Path {
			check.Err = nil
		}
		health.Serve(w, r, []health.Check{check})
	})}
	go server.Serve(l)
	return func() {
		server.Close()
		l.Close() // Serve may not have begun
	}
}
