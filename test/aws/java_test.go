//go:build integration

package aws

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
)

// quickJVM saves processor time in programs that run for seconds.
const quickJVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

// useJava gives a shell the JDK, the libraries in ./lib, and the programs of testdata/java. Its JVMs can resolve no host
// name, so a client that ignores its endpoint cannot reach Amazon. That replaces the shell's proxy.
func useJava(s *shell, libraries string) {
	java, err := exec.LookPath("java")
	require.NoError(s.t, err)
	s.copy("java")
	require.NoError(s.t, os.Symlink(libraries, filepath.Join(s.dir, "lib")))
	s.write("hosts", "127.0.0.1 localhost\n")
	s.env = slices.DeleteFunc(s.env, func(variable string) bool { return strings.HasPrefix(variable, "https_proxy=") })
	s.env = append(s.env, "PATH="+s.run(`echo "$PATH"`)+":"+filepath.Dir(java), "CLASSPATH=.:lib/*",
		"JAVA_TOOL_OPTIONS="+quickJVM+" -Djdk.net.hosts.file=hosts -Duser.home="+s.dir)
}

// requireListed checks that the guide's table of tested clients has the installed version of a library.
func requireListed(t *testing.T, libraries, artifact string) {
	jars, err := filepath.Glob(filepath.Join(libraries, artifact+"-[0-9]*.jar"))
	require.NoError(t, err)
	require.Len(t, jars, 1, artifact)
	version := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(jars[0]), artifact+"-"), ".jar")
	page, err := os.ReadFile(guide)
	require.NoError(t, err)
	require.Regexp(t, `(?m)^\|.* `+regexp.QuoteMeta(version)+`\b`, string(page), artifact)
	t.Log(artifact, version)
}

func TestJavaExample(t *testing.T) {
	cacheDir(t)
	c := startCluster(t, build(t))
	s := newShell(t, c.Nodes[0].HTTP, "/usr")
	useJava(s, installMaven(t))
	blocks := codeBlocks(t, guide, "Java", 3)
	s.write("Hello.java", blocks[0])
	requireFirstMessage(t, c, s, "unset CLASSPATH\n"+blocks[1])
}

// TestJavaClients runs testdata/java/Scenarios.java twice for each client: with an access key and without TLS, and then with
// a web identity and TLS through HAProxy, while each node is killed in turn.
func TestJavaClients(t *testing.T) {
	cacheDir(t)
	binary, issuer := build(t), oidctest.Start(t)
	for _, row := range []struct {
		name, class, artifact string
		properties            []string
	}{
		{"v2-sync", "V2Sync", "sqs", nil},
		{"v2-async", "V2Async", "sqs", nil},
		{"v2-batch-manager", "V2BatchManager", "sqs", nil},
		{"v1", "V1", "aws-java-sdk-sqs", nil},
		{"jms", "Jms", "amazon-sqs-java-messaging-lib", nil},
		{"spring-3", "Spring", "spring-cloud-aws-sqs", []string{"-Dawspring.version=3.4.2", "-Dboot.version=3.5.16"}},
		{"spring-4", "Spring", "spring-cloud-aws-sqs", nil},
	} {
		t.Run(row.name, func(t *testing.T) {
			libraries := installMaven(t, row.properties...)
			requireListed(t, libraries, row.artifact)
			s := newShellWithoutEndpoint(t, "/usr")
			useJava(s, libraries)
			s.run("javac -proc:none Scenarios.java " + row.class + ".java")
			s.write("application.properties", codeBlocks(t, guide, "Java", 3)[2])
			s.write("token", issuer.Sign(map[string]any{"sub": "pod"}))
			c, secure := startWithTLS(s, binary, issuer.URL)

			run := func(name, endpoint, credentials string, killed []*cluster.Node) {
				create := binary + " queue create --visibility-timeout 10s --max-size 1M "
				s.run(fmt.Sprintf("export CMQ_ENDPOINT=http://%s CMQ_SECRET_ID=%s CMQ_SECRET_KEY=%s; %s; %[4]s.fifo --fifo",
					c.Nodes[0].HTTP, cluster.SecretID, cluster.SecretKey, create+name))
				p := s.start(fmt.Sprintf("AWS_REGION=us-east-1 AWS_ENDPOINT_URL=%s AWS_ENDPOINT_URL_STS=%[1]s %s "+
					"java -Djavax.net.ssl.trustStore=trusted.jks Scenarios %s %s", endpoint, credentials, row.class, name))
				defer p.kill()
				require.NoError(t, p.awaitOutput("features passed"))
				for _, n := range killed {
					c.Kill(n)
					require.NoError(t, p.awaitOutput(fmt.Sprintf("round %d sent", strings.Count(p.output(), " sent\n")+10)))
					c.Start(n)
					c.WaitReady(n)
				}
				s.write(name+".stop", "")
				require.NoError(t, p.awaitOutput("all received"))
				requireEmpty(t, c, name)
				requireEmpty(t, c, name+".fifo")
				require.NoError(t, p.failure())
				t.Logf("%s, %d kills, %s", name, len(killed), regexp.MustCompile("all received.*").FindString(p.output()))
			}
			// With the module sts on the class path, Spring ignores a key in the environment.
			const withoutSTS = " CLASSPATH=.:$(ls lib/*.jar | grep -v /sts- | paste -sd:)"
			const key = "AWS_ACCESS_KEY_ID=" + cluster.SecretID + " AWS_SECRET_ACCESS_KEY=" + cluster.SecretKey
			run("plain", "http://"+c.Nodes[0].HTTP, key+withoutSTS, nil)
			run("secure", secure, "AWS_ROLE_ARN="+ordersRole+" AWS_WEB_IDENTITY_TOKEN_FILE=$PWD/token", c.Nodes)
		})
	}
}

// startWithTLS starts a cluster that trusts the issuer, and HAProxy, which passes TLS through. It returns the URL of HAProxy,
// and writes the trust store trusted.jks.
func startWithTLS(s *shell, binary, issuer string) (c *cluster.Cluster, endpoint string) {
	addr, err := loopback.Reserve()
	require.NoError(s.t, err)
	host, _, _ := strings.Cut(addr, ":")
	s.run(fmt.Sprintf("%q cert ca; %[1]q cert server %s", binary, host))
	s.run("keytool -importcert -noprompt -file ca.pem -storetype jks -keystore trusted.jks -storepass changeit")
	c = startWithRole(s.t, binary, 3, "url: '"+issuer+"'", "pod",
		fmt.Sprintf("tls: {cert_file: %s/server.pem, key_file: %[1]s/server-key.pem, required: false}", s.dir))
	c.Run("user", "grant", "orders", "manager", "--topic", "*")

	config := codeBlocks(s.t, "docs/operate/proxy.md", "HAProxy for TLS and the TCP protocol", 1)[0]
	config, _, _ = strings.Cut(config, "listen tcp")
	return c, "https://" + startHAProxy(s.t, c, addr, strings.NewReplacer(" port 7670", "", " send-proxy-v2", "").Replace(config))
}
