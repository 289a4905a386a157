//go:build integration

package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// The command of the packaged unit backs up a node that requires TLS and signatures, and a rehearsal reads the result.
func TestPackagedBackupJobAndItsRehearsal(t *testing.T) {
	dir, temp := t.TempDir(), t.TempDir()
	write := func(name, text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	authority, ca, _, err := peerauth.NewAuthority(time.Hour)
	require.NoError(t, err)
	cert, certKey, err := authority.IssueServer([]string{"cmq.test"}, time.Hour)
	require.NoError(t, err)
	files := tlsconn.Files{Cert: write("cert", string(cert)), Key: write("cert-key", string(certKey))}
	secretFile, key, other := write("secret", secret.New()), write("key", secret.New()), write("other", secret.New())
	ring, err := secret.Read(secretFile)
	require.NoError(t, err)
	c := nodetest.Start(t, 1, nodetest.OnSockets(t), func(o *node.Options) {
		o.ClientTLS, o.AdminTLSRequired, o.Secret, o.UnsignedAdmin = files, true, ring, "off"
	})
	c.AwaitNewestLevel()
	n := c.Node(1)
	nodetest.Await(t, func() bool {
		key := n.Meta.Table().Key(nodetest.KeyID)
		return key != nil && encrypt.IsEncrypted(key.Secret)
	})
	run := func(line string) (ok bool, output string) {
		code, out, errs := call(t, "http://"+n.Options.HTTP.Addr().String(), "", strings.Fields(line)...)
		return code == 0, out + errs
	}
	expect := func(wantOK bool, pattern, line string) {
		t.Helper()
		ok, output := run(line)
		require.Equal(t, wantOK, ok, "%s\n%s", line, output)
		require.Regexp(t, pattern, output, line)
	}
	for _, line := range []string{"queue create orders", "queue create empty", "send orders a b c"} {
		expect(true, "", line+" --secret-id "+nodetest.KeyID+" --secret-key "+nodetest.Secret)
	}

	unit, err := os.ReadFile("../../packaging/linux/cmq-backup.service")
	require.NoError(t, err)
	admin := n.Options.Admin.Addr().String()
	config := write("cmq.yaml", fmt.Sprintf("admin: {addr: %q}\ncluster: {secret_file: %q}\ntls: {cert_file: %q, key_file: %q}\n",
		admin, secretFile, files.Cert, files.Key))
	job := func(destination string) string {
		line := regexp.MustCompile(`ExecStart=/usr/bin/cmq (.*)`).FindStringSubmatch(string(unit))[1]
		return strings.NewReplacer("${DESTINATION}", destination, "/etc/cmq/cmq.yaml", config, "$OPTIONS", "--key-file "+key).Replace(line)
	}
	expect(false, "not a directory", job(key+"/below-a-file"))
	require.NotZero(t, n.Meta.Table().Backups().RegularSince, "a job that fails must lead to the alarm")
	require.Zero(t, n.Meta.Table().Backups().Last)
	expect(true, `generations to keep +7`, job(dir+"/backup"))
	credentials := " --secret-file " + secretFile + " --server-ca " + write("ca", string(ca))
	_, status := run("cluster status --admin http://" + admin + credentials)
	require.Regexp(t, `last backup: .* ago\)`, status)

	rehearse := "backup verify " + dir + "/backup --rehearse --temp-dir " + temp
	keys, read := " --key-file "+key+" --secret-file ", `(?s)secrets decrypted +[1-9].*queues read +2\n.*messages read +3\n`
	expect(true, read, rehearse+keys+secretFile)
	expect(true, read, rehearse+keys+secretFile+" --storage-key-file "+other)
	expect(false, "cannot be decrypted", rehearse+keys+other)
	expect(false, "needs the cluster secret", rehearse+" --key-file "+key)
	expect(false, "--key-file", rehearse+" --secret-file "+secretFile)
	expect(false, "name a writable directory", rehearse+"/none"+keys+secretFile)
	expect(false, "add --rehearse", "backup verify "+dir+"/backup"+keys+secretFile)
	left, err := os.ReadDir(temp)
	require.NoError(t, err)
	require.Empty(t, left)
}
