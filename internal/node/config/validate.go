package config

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// Validate reports everything that is wrong with the values, not only the first.
func (c *Config) Validate() Problems {
	v := validator{c: c}
	v.node()
	v.site()
	v.listeners()
	v.console()
	v.consoleSessions()
	v.sqs()
	v.key()
	v.issuers()
	v.proxy()
	v.numbers()
	v.trace()
	v.enums(Keys(), reflect.ValueOf(v.c).Elem())
	v.push()
	v.monitor()
	return v.problems
}

type validator struct {
	c        *Config
	problems Problems
}

func (v *validator) report(key, format string, args ...any) {
	v.problems = append(v.problems, Problem{Key: key, Text: fmt.Sprintf(format, args...)})
}

func (v *validator) trace() {
	t := &v.c.Trace
	if t.MaxBytes != 0 && t.MaxBytes < 1<<20 {
		v.report("trace.max_bytes", "is %d; give at least 1MiB, or 0 for a tenth of the disk", t.MaxBytes)
	}
	if u, err := url.Parse(t.OTLPEndpoint); t.OTLPEndpoint != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		v.report("trace.otlp_endpoint", "is not a valid URL for OTLP over HTTP; write it as http://collector:4318")
	}
}

func (v *validator) node() {
	c := v.c
	if c.DataDir == "" {
		v.report("data_dir", "is empty; name a directory for the data")
	}
	if c.Node.ID == 0 {
		v.report("node.id", "is 0; nodes are numbered from 1")
	}
	v.printable("node.zone", c.Node.Zone)
	if c.Cluster.Name == "" {
		v.report("cluster.name", "is empty")
	}
	if c.Cluster.Join && len(c.Cluster.Nodes) < 2 {
		v.report("cluster.join", "is true, so cluster.nodes must list this node and at least one node of the cluster to join")
	}
	switch n := c.Cluster.Replicas; {
	case !api.ValidReplicas(n):
		v.report("cluster.replicas", "is %d; give 3 or 5", n)
	case n == api.MaxReplicas && !c.Cluster.Join && len(c.Cluster.Nodes) < n:
		v.report("cluster.replicas", "is 5, which needs five nodes, but cluster.nodes lists %d; list at least five, "+
			"or remove the setting and run cmq cluster replicas 5 when the cluster has grown", len(c.Cluster.Nodes))
	}
	if c.Cluster.SecretFile != "" {
		if _, err := secret.Read(c.Cluster.SecretFile, c.DataDir); err != nil {
			v.unusableKeyFile(File{"cluster.secret_file", c.Cluster.SecretFile}, err, c.Peer.CertFile != "")
		}
	}
	files := []string{c.Peer.CertFile, c.Peer.KeyFile, c.Peer.CAFile}
	none := !slices.ContainsFunc(files, func(name string) bool { return name != "" })
	if c.Peer.TLS == "require" && c.Cluster.SecretFile == "" && none {
		v.report("peer.tls", "is require, but the nodes have no secret to authenticate each other with; set cluster.secret_file")
	}
	if slices.Contains(files, "") && !none {
		v.report("peer.cert_file", "peer.key_file and peer.ca_file belong together; give all three or none")
	}
	if (c.TLS.CertFile == "") != (c.TLS.KeyFile == "") {
		v.report("tls.cert_file", "and tls.key_file belong together; give both or none")
	}
	if c.TLS.CertFile == "" && c.TLS.AdminRequired {
		v.report("tls.cert_file", "is empty, but tls.admin_required needs a server certificate")
	}
	if c.TLS.CertFile == "" && (c.TLS.RefusesPlaintext() || c.TLS.ClientCAFile != "") {
		v.report("tls.cert_file", "is empty, but tls.required and tls.client_ca_file need a server certificate")
	}
	if len(c.Cluster.Nodes) == 0 {
		return
	}
	ids, addrs := make(map[uint64]bool), make(map[string]bool)
	for _, p := range c.Cluster.Nodes {
		if p.ID == 0 {
			v.report("cluster.nodes", "has a node without id, or with id 0")
		} else if ids[p.ID] {
			v.report("cluster.nodes", "has node %d twice", p.ID)
		}
		if err := checkAddress(p.Addr, false); err != nil {
			v.report("cluster.nodes", "has an invalid peer address for node %d: %v", p.ID, err)
		} else if addrs[p.Addr] {
			v.report("cluster.nodes", "has the peer address %s twice", p.Addr)
		}
		ids[p.ID], addrs[p.Addr] = true, true
	}
	if !ids[c.Node.ID] {
		v.report("cluster.nodes", "does not list node %d (node.id), this node", c.Node.ID)
	}
	if c.Peer.Addr == Off {
		v.report("peer.addr", "is off, but cluster.nodes lists other nodes")
	}
}

func (v *validator) site() {
	s := &v.c.Site
	v.printable("site.name", s.Name)
	// A site name must be unambiguous: switch commands accept a name or a number, and the status output marks a site with a *.
	if _, err := strconv.ParseUint(s.Name, 10, 64); err == nil || strings.Contains(s.Name, "*") || len(s.Name) > api.MaxNameLength {
		v.report("site.name", "is %q; give a name of at most %d characters that is not a number and contains no *", s.Name, api.MaxNameLength)
	}
	if host, _, _ := net.SplitHostPort(s.Advertise); net.ParseIP(host).IsUnspecified() {
		v.report("site.advertise", "is %s, which the other site cannot connect to; give the address at which the other site reaches this node", s.Advertise)
	}
	if s.Rate != 0 && s.Rate < 16<<10 {
		v.report("site.rate", "is %d; give at least 16KiB, or 0 for no limit", s.Rate)
	}
	if s.Number < int(api.FirstSite) || s.Number > api.MaxSiteNumber {
		v.report("site.number", "is %d; sites are numbered from %d to %d", s.Number, api.FirstSite, api.MaxSiteNumber)
		return
	}
	site, _ := api.SiteOfNumber(s.Number)
	if first, last := site.SetRange(); !v.c.Cluster.Join && len(v.c.Cluster.Nodes) > int(last-first)+1 {
		v.report("cluster.nodes", "has more than the %d nodes with which site %d can be bootstrapped", last-first+1, s.Number)
	}
}

func (v *validator) listeners() {
	used := make(map[string]string)
	for _, l := range []struct {
		name string
		*Listener
	}{{"http", &v.c.HTTP}, {"tcp", &v.c.TCP}, {"peer", &v.c.Peer.Listener}, {"admin", &v.c.Admin}, {"site", &v.c.Site.Listener}} {
		if l.Advertise != "" {
			if err := checkAddress(l.Advertise, false); err != nil {
				v.report(l.name+".advertise", "%v", err)
			}
		}
		if l.Addr == Off {
			continue
		}
		if err := checkAddress(l.Addr, true); err != nil {
			v.report(l.name+".addr", "%v", err)
			continue
		}
		if other := used[l.Addr]; other != "" {
			v.report(l.name+".addr", "%s is also %s.addr; each listener needs its own port", l.Addr, other)
		}
		if !strings.HasSuffix(l.Addr, ":0") {
			used[l.Addr] = l.name
		}
	}
}

// consolePath matches a path that needs no escaping or cleaning. It excludes the root, which the API uses.
var consolePath = regexp.MustCompile(`^(/[A-Za-z0-9_-][A-Za-z0-9._-]*)+/$`)

func (v *validator) console() {
	if path := v.c.Console.Path; path != Off && !consolePath.MatchString(path) {
		v.report("console.path", "is %q; give a path such as /console/, or off", path)
	}
}

func (v *validator) sqs() {
	text := v.c.SQS.PublicURL
	u, err := url.Parse(text)
	if text != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || strings.TrimSuffix(text, "/") != u.Scheme+"://"+u.Host) {
		v.report("sqs.public_url", "is %q; give only a scheme and a host, such as https://queues.example.com", text)
	}
	seen := make(map[string]bool)
	for _, item := range v.c.SQS.AccountNumbers {
		account, number, _ := strings.Cut(item, "=")
		switch {
		case !api.ValidAccountNumber(account) || len(number) != 12 || strings.Trim(number, "0123456789") != "":
			v.report("sqs.account_numbers", "has %q; give the number of a cmq account, an equals sign and 12 digits, such as 1=123456789012", item)
		case seen[account+"="] || seen["="+number]:
			v.report("sqs.account_numbers", "has %q, whose account or number is listed twice", item)
		}
		seen[account+"="], seen["="+number] = true, true
	}
}

// checkAddress requires host:port with a numeric port. anyPort allows an empty host and port 0, for listening.
func checkAddress(addr string, anyPort bool) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%q is not host:port", addr)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 && !anyPort {
		return fmt.Errorf("%q has no usable port; ports are 1 to 65535", addr)
	}
	if host == "" && !anyPort {
		return fmt.Errorf("%q has no host", addr)
	}
	return nil
}

func (v *validator) key() {
	a := &v.c.Auth
	if a.SecretID == "" && !v.c.Cluster.Join {
		v.report("auth.secret_id", "is missing; choose one, for example AKID and some letters, and give it to the clients")
	}
	if a.SecretKey == "" && a.SecretKeyFile == "" && !v.c.Cluster.Join {
		v.report("auth.secret_key", "is missing; "+generateFirstKey)
	}
	for key, s := range map[string]string{"auth.secret_id": a.SecretID, "auth.secret_key": a.SecretKey} {
		v.printable(key, s)
	}
	if a.ClockSkew < 0 {
		v.report("auth.clock_skew", "is negative")
	}
}

func (v *validator) proxy() {
	p := &v.c.Proxy
	ranges, err := guard.ParseAllowed(p.Trusted)
	if err != nil {
		v.report("proxy.trusted", "has %v", err)
	}
	for _, r := range ranges {
		if r.Bits() == 0 {
			v.report("proxy.trusted", "has %s, which would let every client choose its own address; list only the addresses of the proxies", r)
		}
	}
	listeners := []string{"http", "tcp", "admin"}
	for _, name := range p.Protocol {
		if !slices.Contains(listeners, name) {
			v.report("proxy.protocol", "has %q; list some of the listeners %s%s", name, strings.Join(listeners, ", "), nearest.Hint(name, listeners))
		}
	}
	if len(p.Protocol) > 0 && len(p.Trusted) == 0 {
		v.report("proxy.protocol", "is set, but proxy.trusted is empty; list the addresses of the proxies there")
	}
}

func (v *validator) printable(key, s string) {
	if strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }) {
		v.report(key, "has spaces or characters outside ASCII")
	}
}

func (v *validator) push() {
	if _, err := guard.ParseAllowed(v.c.Push.Allow); err != nil {
		v.report("push.allow", "has %v", err)
	}
	if n := v.c.Push.HostConnections; n < 0 {
		v.report("push.host_connections", "is %d; give at least 1, or 0 for no limit", n)
	}
	if addr := v.c.Push.SMTPAddr; addr != "" {
		if err := checkAddress(addr, false); err != nil {
			v.report("push.smtp_addr", "%v", err)
		}
	}
}

func (v *validator) numbers() {
	v.storage()
	if n := v.c.Limits.QueuesPerOwner; n < 1 {
		v.report("limits.queues_per_owner", "is %d; give at least 1", n)
	}
	if n := v.c.Limits.TopicsPerOwner; n < 1 {
		v.report("limits.topics_per_owner", "is %d; give at least 1", n)
	}
	if n := v.c.Limits.SubscriptionsPerTopic; n < 1 {
		v.report("limits.subscriptions_per_topic", "is %d; give at least 1", n)
	}
	for key, d := range map[string]time.Duration{"usage.retention": v.c.Usage.Retention, "audit.retention": v.c.Audit.Retention} {
		if d < 24*time.Hour || d > 10*366*24*time.Hour {
			v.report(key, "is %v; give a duration from 24h to ten years", d)
		}
	}
	if n := v.c.Limits.RequestBytes; n < 64<<10 || n > 64<<20 {
		v.report("limits.request_bytes", "is %d; give 65536 to 67108864 bytes", n)
	}
	v.between("limits.set_rate", v.c.Limits.SetRate, 0, 100_000_000)
	if d := v.c.Cluster.MergeAfter; d < 10*time.Second {
		v.report("cluster.merge_after", "is %s; give at least 10s, because load is measured every 5s", shortDuration(d))
	}
	v.tcp()
	v.shutdown(v.c.Shutdown)
	if d := v.c.Monitor.SlowRequest; d != 0 && (d < time.Millisecond || d > time.Minute) {
		v.report("monitor.slow_request", "is %s; give a duration from 1ms to 1m, or 0s", shortDuration(d))
	}
}

func (v *validator) shutdown(s Shutdown) {
	if d := s.Deadline; d < time.Second || d > time.Hour {
		v.report("shutdown.deadline", "is %s; give a duration from 1s to 1h", shortDuration(d))
	}
}

func (v *validator) between(key string, n, lo, hi int) {
	if n < lo || n > hi {
		v.report(key, "is %d; give a value from %d to %d", n, lo, hi)
	}
}

func (v *validator) tcp() {
	l := &v.c.Limits
	v.between("limits.tcp_connections", l.TCPConnections, 1, 1_000_000)
	v.between("limits.tcp_unauthenticated", l.TCPUnauthenticated, 1, 1_000_000)
	for key, d := range map[string]time.Duration{"limits.tcp_auth_timeout": l.TCPAuthTimeout, "limits.tcp_idle_timeout": l.TCPIdleTimeout} {
		if d < time.Second || d > time.Hour {
			v.report(key, "is %s; give a duration from 1s to 1h", shortDuration(d))
		}
	}
}

func (v *validator) storage() {
	s, between := &v.c.Storage, v.between
	between("storage.segment_bytes", s.SegmentBytes, 1<<20, 1<<30)
	between("storage.cache_bytes", s.CacheBytes, 1<<20, 16<<30)
	between("storage.fetch_rate", s.FetchRate, 1<<20, 1<<40)
	if s.ScrubRate != 0 {
		between("storage.scrub_rate", s.ScrubRate, 64<<10, 1<<40)
	}
	if s.ScrubPause < time.Second || s.ScrubPause > 24*time.Hour {
		v.report("storage.scrub_pause", "is %v; give a duration from 1s to 24h", s.ScrubPause)
	}
	switch {
	case s.KeyFile != "":
		if _, err := s.KeySource().Read(context.Background(), v.c.DataDir); err != nil {
			v.unusableKeyFile(File{"storage.key_file", s.KeyFile}, err, true)
		}
	case s.KeyCommand == "" && s.Encryption == "on":
		v.report("storage.encryption", "is on, but the node has no key; set storage.key_file or storage.key_command")
	}
	if s.EraseDeadline != 0 && (s.EraseDeadline < time.Minute || s.EraseDeadline > 30*24*time.Hour) {
		v.report("storage.erase_deadline", "is %v; give a duration from 1m to 720h, or 0 for no deadline", s.EraseDeadline)
	}
	between("storage.soft_free_bytes", s.SoftFreeBytes, 0, 1<<50)
	between("storage.hard_free_bytes", s.HardFreeBytes, 0, 1<<50)
	if s.SoftFreeBytes > 0 && s.HardFreeBytes >= s.SoftFreeBytes {
		v.report("storage.hard_free_bytes", "is %d, but must be less than storage.soft_free_bytes, which is %d", s.HardFreeBytes, s.SoftFreeBytes)
	}
}

// enums checks the keys that accept only a fixed list of values.
func (v *validator) enums(keys []Key, values reflect.Value) {
	for _, k := range keys {
		s := format(values.FieldByIndex(k.field))
		if len(k.oneof) > 0 && s != k.Default && !slices.Contains(k.oneof, s) {
			v.report(k.Name, "is %q; give one of %s%s", s, strings.Join(k.oneof, ", "), nearest.Hint(s, k.oneof))
		}
	}
}

func (v *validator) monitor() {
	m := &v.c.Monitor
	if !slices.Contains([]time.Duration{time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second}, m.Interval) {
		v.report("monitor.interval", "is %v; give 1s, 2s, 5s or 10s", m.Interval)
	}
	if m.MaxQueues < 1 || m.MaxQueues > 1_000_000 {
		v.report("monitor.max_queues", "is %d; give 1 to 1000000", m.MaxQueues)
	}
}
