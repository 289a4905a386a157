//go:build integration

package examples

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// forEachDatabase runs a test with SQLite, and also with PostgreSQL if CMQ_EXAMPLE_POSTGRES is set. newDatabase
// returns the example's flags for an empty database.
func forEachDatabase(t *testing.T, test func(t *testing.T, newDatabase func() []string)) {
	t.Run("SQLite", func(t *testing.T) {
		test(t, func() []string { return []string{"-sqlite", filepath.Join(t.TempDir(), "shop.db")} })
	})
	if os.Getenv("CMQ_EXAMPLE_POSTGRES") != "" {
		t.Run("PostgreSQL", func(t *testing.T) { test(t, startPostgres(t)) })
	}
}

// nobody is the user and group of the server if the test runs as root, which PostgreSQL refuses.
const nobody = 65534

// startPostgres starts a server that listens only on a socket in its own directory. A new database is a new schema.
func startPostgres(t *testing.T) (newDatabase func() []string) {
	bin, err := exec.Command("pg_config", "--bindir").Output()
	require.NoError(t, err, "install the Debian packages postgresql and libpq-dev")
	dir, err := os.MkdirTemp("/tmp", "cmq-postgres") // t.TempDir is closed to other users, and too long for a socket
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	isRoot := os.Geteuid() == 0
	if isRoot {
		require.NoError(t, os.Chown(dir, nobody, nobody))
	}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(strings.TrimSpace(string(bin)), name), args...)
		cmd.Dir = dir
		if isRoot {
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		}
		return cmd
	}
	out, err := command("initdb", "-D", "data", "-U", "shop", "-A", "trust", "--no-sync").CombinedOutput()
	require.NoError(t, err, "%s", out)
	server := command("postgres", "-D", "data", "-k", dir, "-p", "5432", "-c", "listen_addresses=")
	require.NoError(t, subprocess.Start(server))
	t.Cleanup(func() {
		server.Process.Signal(syscall.SIGQUIT)
		server.Wait()
	})
	source := fmt.Sprintf("host=%s port=5432 user=shop dbname=postgres sslmode=disable", dir)
	execute := func(statement string) error { return command("psql", "-X", "-c", statement, source).Run() }
	require.NoError(t, cluster.Eventually(time.Minute, func() error { return execute("SELECT 1") }))
	schemas := 0
	return func() []string {
		schemas++
		schema := fmt.Sprint("shop", schemas)
		require.NoError(t, execute("CREATE SCHEMA "+schema))
		return []string{"-postgres", source + " search_path=" + schema}
	}
}
