package config_test

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/node/config"
)

var update = flag.Bool("update", false, "write docs/reference/configuration.md anew")

// load runs Load with a file of this content ("-": no file).
func load(t *testing.T, content string, environ []string, args ...string) (config.Config, error) {
	t.Helper()
	src := config.Sources{Environ: environ, Flags: pflag.NewFlagSet("test", pflag.ContinueOnError)}
	config.Flags(src.Flags)
	require.NoError(t, src.Flags.Parse(args))
	if content != "-" {
		t.Chdir(t.TempDir())
		src.File = "cmq.yaml"
		require.NoError(t, os.WriteFile(src.File, []byte(content), 0o600))
	}
	return config.Load(src)
}

var keyEnv = []string{"CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}

// settings makes comparisons ignore the sources of the values.
var settings = cmpopts.IgnoreUnexported(config.Config{})

func TestLayers(t *testing.T) {
	file := "\xef\xbb\xbf# comment\r\nnode:\r\n  id: 2\r\ndata_dir: /from/file\r\nlog: {level: debug}\r\nshutdown:\r\n  deadline: 5s\r\n"
	env := append([]string{"CMQ_DATA_DIR=/from/env", "CMQ_NODE_ID=3", "CMQ_HTTP_ADDR=:80", "CMQ_SERVICE_HOST=10.0.0.1", "PATH=x"}, keyEnv...)
	got, err := load(t, file, env, "--node-id=4", "--limits-queues-per-owner", "7", "--auth-host-aliases=a,b:80", "--cluster-nodes", "4=a:1,5=b:2")
	require.NoError(t, err)

	want := config.Default()
	want.DataDir = "/from/env"
	want.Node.ID = 4
	want.Log.Level = "debug"
	want.Shutdown.Deadline = 5 * time.Second
	want.HTTP.Addr = ":80"
	want.Limits.QueuesPerOwner = 7
	want.Auth.SecretID, want.Auth.SecretKey = "AKIDa", "b"
	want.Auth.HostAliases = []string{"a", "b:80"}
	want.Cluster.Nodes = []config.Peer{{ID: 4, Addr: "a:1"}, {ID: 5, Addr: "b:2"}}
	require.Empty(t, cmp.Diff(want, got, settings))
}

func TestEveryKeyCanBeSetEverywhere(t *testing.T) {
	for _, k := range config.Keys() {
		if strings.HasSuffix(k.Name, "_file") || k.Name == "auth.secret_key" {
			continue // files must exist: TestSecretsFromFiles
		}
		env := keyEnv
		if k.Name == "auth.secret_id" {
			env = keyEnv[1:]
		}
		if k.Name == "cluster.join" {
			env = append([]string{"CMQ_CLUSTER_NODES=1=a:1,2=b:2"}, env...)
		}
		if k.Name == "cluster.replicas" {
			env = append([]string{"CMQ_CLUSTER_NODES=1=a:1,2=b:2,3=c:3,4=d:4,5=e:5"}, env...)
		}
		if k.Name == "tls.required" || k.Name == "tls.admin_required" {
			env = append([]string{"CMQ_TLS_CERT_FILE=cert.pem", "CMQ_TLS_KEY_FILE=key.pem"}, env...)
		}
		if k.Name == "console.key_sign_in" {
			env = append([]string{"CMQ_AUTH_ISSUERS={name: corp, url: 'http://127.0.0.1:1', client_id: cmq}"}, env...)
		}
		if k.Name == "proxy.protocol" {
			env = append([]string{"CMQ_PROXY_TRUSTED=10.0.0.9"}, env...)
		}
		value := map[string]string{"node.id": "7", "cluster.join": "true", "tls.required": "true", "cluster.balance": "off", "cluster.replace_after": "9s", "cluster.nodes": "1=a:1", "log.level": "error", "log.format": "json", "console.path": "/a/b/",
			"auth.issuers": "{name: k8s, url: 'https://k8s.test'}", "auth.unsigned_admin": "off", "proxy.trusted": "10.0.0.9", "proxy.protocol": "tcp",
			"push.sign_for_queues": "off", "sqs.account_numbers": "1=123456789012", "sqs.public_url": "https://queues.example.com",
			"tls.admin_required": "true", "trace.max_bytes": "2MiB", "trace.otlp_endpoint": "http://collector:4318",
			"console.idle_timeout": "9m", "console.key_sign_in": "off",
			"push.allow": "10.0.0.0/8", "push.smtp_tls": "off", "peer.tls": "off", "push.host_connections": "9", "limits.queues_per_owner": "9", "limits.topics_per_owner": "9", "limits.subscriptions_per_topic": "9", "limits.request_bytes": "70000", "shutdown.deadline": "9s", "auth.clock_skew": "9s", "storage.scrub_pause": "9s",
			"limits.tcp_connections": "9", "limits.tcp_unauthenticated": "9", "limits.tcp_auth_timeout": "9s", "limits.tcp_idle_timeout": "9s", "usage.retention": "99h", "audit.retention": "99h",
			"cluster.replicas": "5", "cluster.spread": "off", "site.number": "2", "site.rate": "2MiB", "cluster.merge_after": "19s", "limits.set_rate": "9", "monitor.interval": "5s", "monitor.max_queues": "9",
			"monitor.slow_request": "9s", "storage.direct_writes": "off", "storage.encryption": "off", "storage.erase_deadline": "9m"}[k.Name]
		if value == "" && strings.HasPrefix(k.Name, "storage.") {
			value = "1048577"
		}
		if value == "" {
			value = "host:1"
		}
		section, last, nested := strings.Cut(k.Name, ".")
		file := section + ": \"" + value + "\"\n"
		if nested {
			file = section + ": {" + last + ": \"" + value + "\"}\n"
		}
		fromFile, err := load(t, file, env)
		require.NoError(t, err, k.Name)
		fromEnv, err := load(t, "-", append([]string{k.Env + "=" + value}, env...))
		require.NoError(t, err, k.Name)
		fromFlag, err := load(t, "-", env, "--"+k.Flag+"="+value)
		require.NoError(t, err, k.Name)
		require.Empty(t, cmp.Diff(fromFile, fromEnv, settings), k.Name)
		require.Empty(t, cmp.Diff(fromFile, fromFlag, settings), k.Name)
		base, err := load(t, "-", keyEnv)
		require.NoError(t, err)
		require.NotEmpty(t, cmp.Diff(base, fromFile, settings), k.Name)
	}
}

// Every secret can be given in a file, through a key that is documented like any other. Giving both the file and the secret is an
// error.
func TestSecretsFromFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(path, []byte("in the-file\n"), 0o600))
	empty := filepath.Join(t.TempDir(), "empty")
	require.NoError(t, os.WriteFile(empty, []byte(" \n"), 0o600))
	rows := map[string]func(c *config.Config) string{
		"trace.otlp_authorization": func(c *config.Config) string { return c.Trace.OTLPAuthorization },
		"push.smtp_password":       func(c *config.Config) string { return c.Push.SMTPPassword },
		"push.sms_authorization":   func(c *config.Config) string { return c.Push.SMSAuthorization },
	}
	secrets := 0
	for _, k := range config.Keys() {
		if !k.Secret {
			continue
		}
		secrets++
		get := rows[k.Name]
		if k.Name == "auth.secret_key" { // this secret allows no spaces, and has its own short variable name
			continue
		}
		require.NotNil(t, get, "%s has no row", k.Name)
		fromEnv, err := load(t, "-", append([]string{k.Env + "_FILE=" + path}, keyEnv...))
		require.NoError(t, err)
		require.Equal(t, "in the-file", get(&fromEnv))
		fromFlag, err := load(t, "-", keyEnv, "--"+k.Flag+"-file", path)
		require.NoError(t, err)
		require.Equal(t, fromEnv, fromFlag)
		var printed strings.Builder
		require.NoError(t, fromEnv.Print(&printed))
		require.NotContains(t, printed.String(), "in the-file")

		_, err = load(t, "-", keyEnv, "--"+k.Flag+"-file", path, "--"+k.Flag, "x")
		require.EqualError(t, err, "configuration: --"+k.Flag+"-file: "+k.Name+"_file and "+k.Name+" (--"+k.Flag+") are both given; keep one")
		_, err = load(t, "-", keyEnv, "--"+k.Flag+"-file", empty)
		require.EqualError(t, err, "configuration: --"+k.Flag+"-file: "+k.Name+"_file "+empty+" is empty")
	}
	require.Equal(t, len(rows)+1, secrets)
}

func TestProblems(t *testing.T) {
	rows := map[string]struct {
		file string
		env  []string
		args []string
		want string
	}{
		"unknown key": {file: "node:\n  id: 1\n\ndata-dir: x\n", env: keyEnv,
			want: `configuration: cmq.yaml:4: unknown key "data-dir"; did you mean "data_dir"?`},
		"unknown key in a section": {file: "auth:\n  secretid: x\n", env: keyEnv,
			want: `configuration: cmq.yaml:2: unknown key "auth.secretid"; did you mean "auth.secret_id"?`},
		"nothing near": {file: "zzzzzzzz: x\n", env: keyEnv, want: `configuration: cmq.yaml:1: unknown key "zzzzzzzz"`},
		"twice": {file: "data_dir: a\nnode: {id: 1}\ndata_dir: b\n", env: keyEnv,
			want: `configuration: cmq.yaml:3: data_dir is given twice; the first is in line 1`},
		"section as value":     {file: "http: 127.0.0.1:1\n", env: keyEnv, want: `configuration: cmq.yaml:1: http is a section; indent its keys below it`},
		"value as section":     {file: "data_dir:\n  a: b\n", env: keyEnv, want: `configuration: cmq.yaml:1: data_dir must be a single value, not a list or section`},
		"no value":             {file: "data_dir:\n", env: keyEnv, want: `configuration: cmq.yaml:1: data_dir has no value`},
		"two documents":        {file: "data_dir: a\n---\nnode:\n  id: 7\n", env: keyEnv, want: `configuration: cmq.yaml:2: has content after a line "---", which would be ignored; remove that line`},
		"not YAML":             {file: "a: [\n", env: keyEnv, want: `configuration: cmq.yaml: line 1: did not find expected node content`},
		"tab":                  {file: "node:\n\tid: 1\n", want: `configuration: cmq.yaml:2: is indented with a tab; YAML requires spaces`},
		"no-break space":       {file: "node:\u00a0\n  id: 1\n", want: `configuration: cmq.yaml:1: has a no-break space, which looks like an ordinary space; replace it with an ordinary space`},
		"fence":                {file: "```yaml\nnode: {id: 1}\n```\n", want: "configuration: cmq.yaml:1: is the fence of a code block (```); remove it"},
		"code page":            {file: "node: {id: 1}\ndata_dir: caf\xe9\n", want: `configuration: cmq.yaml:2: "data_dir: caf\xe9" is not UTF-8; save the file in that encoding`},
		"section twice":        {file: "log: {level: info}\nlog: {level: debug}\n", want: `configuration: cmq.yaml:2: log is given twice; the first is in line 1`},
		"misspelt secret":      {file: "auth:\n  secretid: x\n  secret_key: abc\n", want: `configuration: cmq.yaml:2: unknown key "auth.secretid"; did you mean "auth.secret_id"?`},
		"section without keys": {file: "auth:\n", want: `configuration: cmq.yaml:1: auth is a section; indent its keys below it`},
		"wrong unit": {file: "storage: {segment_bytes: 64XB}\n", env: keyEnv,
			want: `configuration: cmq.yaml:1: storage.segment_bytes "64XB" is not a size in bytes, such as 67108864 or 64MiB`},
		"list": {file: "- a\n", env: keyEnv, want: `configuration: cmq.yaml: is not a list of "key: value" lines`},
		"neither true nor false": {file: "cluster: {join: maybe}\n", env: keyEnv,
			want: `configuration: cmq.yaml:1: cluster.join "maybe" is neither true nor false`},
		"join without a node to join": {file: "cluster: {join: true}\n", env: keyEnv,
			want: `configuration: cmq.yaml:1: cluster.join is true, so cluster.nodes must list this node and at least one node of the cluster to join`},
		"unit": {file: "shutdown: {deadline: 5}\n", env: keyEnv,
			want: `configuration: cmq.yaml:1: shutdown.deadline "5" is not a duration with its unit, such as 500ms, 45s or 2h`},
		"misspelt variable": {file: "-", env: append([]string{"CMQ_DATADIR=x"}, keyEnv...), want: `configuration: CMQ_DATADIR: unknown variable; did you mean "CMQ_DATA_DIR"?`},
		"peers": {file: "cluster:\n  nodes: [{id: 1, pear: \"a:1\"}]\n", env: keyEnv,
			want: `configuration: cmq.yaml:2: cluster.nodes must be a list of {id: 1, peer: "host:port"}, or "1=host:port,2=host:port"; entry 1: unknown key "pear"; did you mean "peer"?`},
		"range of addresses": {file: "push: {allow: [10.0.0.0/8, localhost]}\n", env: keyEnv,
			want: `configuration: cmq.yaml:1: push.allow has "localhost", which is neither a range of addresses, such as 10.0.0.0/8 or fd00::/8, nor an address`},
		"secret file": {file: "-", env: []string{"CMQ_SECRET_ID=a"}, args: []string{"--auth-secret-key-file", "/does/not/exist"},
			want: `configuration: --auth-secret-key-file: auth.secret_key_file /does/not/exist: cannot be opened: no such file or directory`},
		"both secrets": {file: "-", env: append([]string{"CMQ_SECRET_KEY_FILE=x"}, keyEnv...),
			want: `configuration: CMQ_SECRET_KEY_FILE: auth.secret_key_file and auth.secret_key (CMQ_SECRET_KEY) ` +
				`are both given; keep one, for example with: unset CMQ_SECRET_KEY`},
		"secret of another shell beside the file of the right one": {file: "auth:\n  secret_id: x\n  secret_key_file: y\n", env: keyEnv,
			want: `configuration: cmq.yaml:3: auth.secret_key_file and auth.secret_key (CMQ_SECRET_KEY) ` +
				`are both given; keep one, for example with: unset CMQ_SECRET_KEY`},
		"wrong value of a variable": {file: "auth: {secret_id: a, secret_key: x}\n", env: []string{"CMQ_SECRET_ID=a", "CMQ_SECRET_KEY=b c"},
			want: `configuration: CMQ_SECRET_KEY: auth.secret_key has spaces or characters outside ASCII`},
		"no connections": {env: keyEnv, args: []string{"--push-host-connections=-1"},
			want: `configuration: --push-host-connections: push.host_connections is -1; give at least 1, or 0 for no limit`},
		"a console without any sign-in": {env: keyEnv, args: []string{"--console-key-sign-in=off"},
			want: "configuration: --console-key-sign-in: console.key_sign_in is off, so nobody could sign in; " +
				"add an issuer with a client_id to auth.issuers"},
		"a console where clients are": {env: keyEnv, args: []string{"--console-path=/"},
			want: `configuration: --console-path: console.path is "/"; give a path such as /console/, or off`},
		"proof without a secret": {env: keyEnv, args: []string{"--peer-tls=require"},
			want: `configuration: --peer-tls: peer.tls is require, but the nodes have no secret to authenticate each other with; set cluster.secret_file`},
		"no topics": {env: keyEnv, args: []string{"--limits-topics-per-owner=0", "--limits-subscriptions-per-topic=-1"},
			want: strings.Join([]string{`configuration has 2 problems:`,
				`  --limits-topics-per-owner: limits.topics_per_owner is 0; give at least 1`,
				`  --limits-subscriptions-per-topic: limits.subscriptions_per_topic is -1; give at least 1`}, "\n")},
		"everything at once": {
			file: "node: {id: x}\nhttp: {addr: \"a:1\"}\ntcp: {addr: \"a:1\"}\nlog: {level: wran}\ncluster:\n  nodes:\n  - {id: 1, peer: \"a:1\"}\n  - {id: 1, peer: \"a\"}\n",
			env:  []string{"CMQ_SHUTDOWN_DEADLINE=1ms"}, args: []string{"--limits-request-bytes=1"},
			want: strings.Join([]string{`configuration has 9 problems:`,
				`  cmq.yaml:1: node.id "x" is not a whole number of 0 or more`,
				`  cmq.yaml:6: cluster.nodes has node 1 twice`,
				`  cmq.yaml:6: cluster.nodes has an invalid peer address for node 1: "a" is not host:port`,
				`  cmq.yaml:3: tcp.addr a:1 is also http.addr; each listener needs its own port`,
				`  auth.secret_id is missing; choose one, for example AKID and some letters, and give it to the clients`,
				`  auth.secret_key is missing; generate one with: cmq cluster secret /etc/cmq/access.key, ` +
					`copy that file to all nodes, and set auth.secret_key_file: /etc/cmq/access.key`,
				`  --limits-request-bytes: limits.request_bytes is 1; give 65536 to 67108864 bytes`,
				`  CMQ_SHUTDOWN_DEADLINE: shutdown.deadline is 1ms; give a duration from 1s to 1h`,
				`  cmq.yaml:4: log.level is "wran"; give one of debug, info, warn, error; did you mean "warn"?`}, "\n"),
		},
	}
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			if row.file == "" {
				row.file = "-"
			}
			_, err := load(t, row.file, row.env, row.args...)
			require.EqualError(t, err, row.want)
		})
	}
}

// TestFileOfAnotherProgram loads a file with thousands of unknown keys. Only the first are reported, and quickly.
func TestFileOfAnotherProgram(t *testing.T) {
	allocations := func(keys int) float64 {
		var file strings.Builder
		for i := range keys {
			fmt.Fprintf(&file, "some_key_of_another_program_%d: 1\n", i)
		}
		return testing.AllocsPerRun(1, func() {
			_, err := load(t, file.String(), nil)
			require.ErrorContains(t, err, "configuration has 21 problems:\n  cmq.yaml:1: unknown key \"some_key_of_another_program_0\"\n")
			require.ErrorContains(t, err, "cmq.yaml:21: more unknown keys follow; is this a configuration of cmq?")
		})
	}
	// A search for similar settings takes thousands of allocations, and only the 20 keys that are named need it.
	perFurtherKey := (allocations(2050) - allocations(50)) / 2000
	require.Less(t, perFurtherKey, 200.0)
}

// YAML would read 0123 or 1.10 as numbers, but keys and names must keep their text.
func TestTextIsNotReinterpreted(t *testing.T) {
	for _, text := range []string{"0123456701234567", "12345678901234567890123", "1e10", "0x1234567890abcdef", "1_000_000", "3.10", "1.10", "010",
		"true", "2024-01-01", "+1", ".5", "off"} {
		for _, form := range []string{"%s", "%q", "&anchor %s"} {
			c, err := load(t, "auth: {secret_id: "+fmt.Sprintf(form, text)+", secret_key: "+text+"}\ncluster:\n  name: "+text+
				"\n  nodes: [{id: 010, peer: h"+text+":1}]\nnode: {id: 010}\npush: {allow: ["+"10.0.0.0/8]}\n", nil)
			require.NoError(t, err, text)
			require.Equal(t, []string{text, text, text}, []string{c.Auth.SecretID, c.Auth.SecretKey, c.Cluster.Name})
			require.EqualValues(t, 10, c.Node.ID)
			require.Equal(t, []config.Peer{{ID: 10, Addr: "h" + text + ":1"}}, c.Cluster.Nodes)
		}
	}
}

func TestSettingsAcceptTheSpellingsOfFlags(t *testing.T) {
	c, err := load(t, "storage: {segment_bytes: 64M}\ncluster: {merge_after: 7d}\n", keyEnv)
	require.NoError(t, err)
	require.Equal(t, 64<<20, c.Storage.SegmentBytes)
	require.Equal(t, 7*24*time.Hour, c.Cluster.MergeAfter)
}

func TestNumberAndEnumSpellings(t *testing.T) {
	for text, want := range map[string]int{"67108864": 64 << 20, "67_108_864": 64 << 20, "64MiB": 64 << 20, "64 MiB": 64 << 20, "0x4000000": 64 << 20, "1GiB": 1 << 30, "0067108864": 64 << 20, "1e8": 1e8} {
		c, err := load(t, "storage: {segment_bytes: "+text+"}\nlog: {level: WARN}\n", keyEnv)
		require.NoError(t, err, text)
		require.Equal(t, want, c.Storage.SegmentBytes, text)
		require.Equal(t, "warn", c.Log.Level)
	}
}

// Notepad and PowerShell save files as UTF-8 with a byte-order mark, or as UTF-16.
func TestFileEncodings(t *testing.T) {
	const text = "data_dir: /größe\nnode: {id: 2}\n"
	u16 := func(order binary.AppendByteOrder) string {
		var out []byte
		for _, c := range utf16.Encode([]rune("\ufeff" + text)) {
			out = order.AppendUint16(out, c)
		}
		return string(out)
	}
	for name, file := range map[string]string{"plain": text, "mark": "\ufeff" + text, "little endian": u16(binary.LittleEndian), "big endian": u16(binary.BigEndian)} {
		c, err := load(t, file, keyEnv)
		require.NoError(t, err, name)
		require.Equal(t, "/größe", c.DataDir, name)
	}
}

func TestUnusableFiles(t *testing.T) {
	dir := t.TempDir()
	big := filepath.Join(dir, "big")
	require.NoError(t, os.WriteFile(big, bytes.Repeat([]byte("# comment\n"), 200_000), 0o600))
	for path, want := range map[string]string{
		dir:                          "is not a file",
		filepath.Join(dir, "absent"): "no such file",
		big:                          "larger than",
	} {
		_, err := config.Load(config.Sources{File: path, Environ: keyEnv})
		require.ErrorContains(t, err, want)
	}
	empty := filepath.Join(dir, "empty")
	require.NoError(t, os.WriteFile(empty, nil, 0o600))
	_, err := config.Load(config.Sources{File: empty, Environ: keyEnv})
	require.NoError(t, err)
}

func TestSecretFromFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(path, []byte("s3cret\n"), 0o600))
	c, err := config.Load(config.Sources{Environ: []string{"CMQ_SECRET_ID=a", "CMQ_AUTH_SECRET_KEY_FILE=" + path}})
	require.NoError(t, err)
	require.Equal(t, "s3cret", c.Auth.SecretKey)
}

// The output of Print is a valid file that gives the same configuration, and never contains the secret.
func TestPrintRoundTrip(t *testing.T) {
	want, err := load(t, "cluster: {nodes: [{id: 1, peer: \"a:1\"}, {id: 2, peer: \"b:1\"}]}\nauth: {host_aliases: [x, y]}\n", keyEnv)
	require.NoError(t, err)
	var out bytes.Buffer
	require.NoError(t, want.Print(&out))
	require.NotContains(t, out.String(), `secret_key: "b"`)
	got, err := load(t, out.String(), []string{"CMQ_SECRET_KEY=b"})
	require.NoError(t, err)
	require.Empty(t, cmp.Diff(want, got, settings))
}

func TestAdvertised(t *testing.T) {
	host, err := os.Hostname()
	require.NoError(t, err)
	require.Equal(t, host+":80", config.Listener{}.Advertised("0.0.0.0:80"))
	require.Equal(t, host+":80", config.Listener{}.Advertised("[::]:80"))
	require.Equal(t, "10.0.0.1:80", config.Listener{}.Advertised("10.0.0.1:80"))
	require.Equal(t, "me:1", config.Listener{Advertise: "me:1"}.Advertised("10.0.0.1:80"))
}

func TestReferenceIsCurrent(t *testing.T) {
	const path = "../../../docs/reference/configuration.md"
	var want bytes.Buffer
	require.NoError(t, config.Reference(&want))
	if *update {
		require.NoError(t, os.WriteFile(path, want.Bytes(), 0o644))
	}
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, want.String(), string(got), "run: go test ./internal/node/config -update")
}

func TestInvalidSiteSettings(t *testing.T) {
	for _, arg := range []string{"name=2", "name=north*", "name=" + strings.Repeat("n", 65), "advertise=0.0.0.0:7674", "advertise=[::]:7674"} {
		_, err := load(t, "-", keyEnv, "--site-"+arg)
		key, _, _ := strings.Cut(arg, "=")
		require.ErrorContains(t, err, "site."+key+" is ", arg)
	}
}
