//go:build integration

package aws

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestExtendedClientForPython(t *testing.T) {
	cacheDir(t)
	binary := build(t)
	testExtendedClient(t, binary, installPip(t, "extended"), func(s *shell) {
		s.copy("extended")
		s.run("python3 payloads.py")
	})
}

func TestExtendedClientForJava(t *testing.T) {
	cacheDir(t)
	binary := build(t)
	libraries := installMaven(t, "-Dextended=true")
	requireListed(t, libraries, "amazon-sqs-java-extended-client-lib")
	testExtendedClient(t, binary, "/usr", func(s *shell) {
		useJava(s, libraries)
		s.run("javac -proc:none Extended.java; java Extended")
	})
}

// testExtendedClient runs a program that keeps the payloads of 100 messages in S3, for which a map stands in. The program must
// delete all messages and all payloads.
func testExtendedClient(t *testing.T, binary, prefix string, run func(*shell)) {
	var objects sync.Map
	var deleted atomic.Int64
	s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		object, exists := objects.Load(r.URL.Path)
		switch {
		case r.Method == http.MethodPut:
			body, err := io.ReadAll(r.Body)
			assert.NoError(t, err)
			objects.Store(r.URL.Path, body)
		case !exists:
			http.NotFound(w, r)
		case r.Method == http.MethodDelete:
			objects.Delete(r.URL.Path)
			deleted.Add(1)
			w.WriteHeader(http.StatusNoContent)
		default:
			w.Write(object.([]byte))
		}
	}))
	defer s3.Close()
	c := startCluster(t, binary)
	s := newShell(t, c.Nodes[0].HTTP, prefix)
	s.env = append(s.env, "AWS_ENDPOINT_URL_S3="+s3.URL, "AWS_ENDPOINT_URL_STS=http://"+c.Nodes[0].HTTP)
	run(s)
	requireEmpty(t, c, "reports")
	require.EqualValues(t, 100, deleted.Load())
}
