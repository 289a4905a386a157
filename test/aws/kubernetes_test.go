//go:build integration

package aws

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
)

// apiServer is a Kubernetes API server with its etcd, which issues tokens for service accounts in the namespace default.
type apiServer struct {
	*shell
	addr, etcd, adminToken string
	process                *process
}

func startAPIServer(t *testing.T) *apiServer {
	reserve := func() string {
		address, err := loopback.Reserve()
		require.NoError(t, err)
		return address
	}
	prefix := installConda(t, "kubernetes-server=1.34", "etcd")
	k := &apiServer{shell: newShellWithoutEndpoint(t, prefix), addr: reserve(), etcd: "http://" + reserve(), adminToken: rand.Text()}
	k.shell.start(fmt.Sprintf("exec etcd --unsafe-no-fsync --listen-client-urls %s --advertise-client-urls %[1]s "+
		"--listen-peer-urls %[2]s --initial-advertise-peer-urls %[2]s --initial-cluster default=%[2]s", k.etcd, "http://"+reserve()))
	k.write("tokens.csv", k.adminToken+",admin,admin,system:masters\n")
	k.startWithNewKey()
	return k
}

// startWithNewKey starts the server with a signing key that replaces all earlier keys.
func (k *apiServer) startWithNewKey() {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(k.t, err)
	k.write("signing.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	host, port, _ := net.SplitHostPort(k.addr)
	k.process = k.start(fmt.Sprintf("exec kube-apiserver --etcd-servers=%s --bind-address=%s --advertise-address=%[2]s --secure-port=%s --cert-dir=. "+
		"--endpoint-reconciler-type=none --service-cluster-ip-range=10.0.0.0/24 --authorization-mode=RBAC --token-auth-file=tokens.csv "+
		"--watch-cache=false "+ // it needs a newer etcd
		"--service-account-issuer=https://%s --service-account-key-file=signing.key --service-account-signing-key-file=signing.key", k.etcd, host, port, k.addr))
	require.NoError(k.t, cluster.Eventually(waitTimeout, func() error {
		if err := k.process.failure(); err != nil {
			return cluster.Final(err)
		}
		_, err := k.request(http.MethodGet, "/readyz", "")
		return err
	}))
}

func (k *apiServer) caFile() string { return filepath.Join(k.dir, "apiserver.crt") }

func (k *apiServer) request(method, path, body string) ([]byte, error) {
	certificates, err := os.ReadFile(k.caFile())
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificates)
	request, err := http.NewRequest(method, "https://"+k.addr+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header = http.Header{"Authorization": {"Bearer " + k.adminToken}, "Content-Type": {"application/json"}}
	response, err := (&http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 && response.StatusCode != http.StatusConflict {
		err = fmt.Errorf("%s: %s: %s", path, response.Status, answer)
	}
	return answer, err
}

// writeToken creates a service account unless it exists, and replaces a file by a new token, as a kubelet does. An empty audience means
// that of the API server.
func (k *apiServer) writeToken(account, audience string) (path, token string) {
	const accounts = "/api/v1/namespaces/default/serviceaccounts"
	require.NoError(k.t, cluster.Eventually(waitTimeout, func() error { // until the server has created the namespace
		_, err := k.request(http.MethodPost, accounts, fmt.Sprintf(`{"metadata":{"name":%q}}`, account))
		return err
	}))
	audiences, _ := json.Marshal(strings.Fields(audience))
	answer, err := k.request(http.MethodPost, accounts+"/"+account+"/token", fmt.Sprintf(`{"spec":{"audiences":%s}}`, audiences))
	require.NoError(k.t, err)
	var issued struct{ Status struct{ Token string } }
	require.NoError(k.t, json.Unmarshal(answer, &issued))
	path = filepath.Join(k.dir, account+".token")
	k.write("new.token", issued.Status.Token)
	require.NoError(k.t, os.Rename(filepath.Join(k.dir, "new.token"), path))
	return path, issued.Status.Token
}
