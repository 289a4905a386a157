package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// realTimeCalls read the time of the machine or wait for it. A node uses its clock.Clock instead, so that a test can advance it.
var realTimeCalls = []string{
	"time.Now", "time.Since", "time.Until", "time.Sleep", "time.After", "time.AfterFunc", "time.NewTimer", "time.NewTicker", "time.Tick",
	"context.WithTimeout", "context.WithTimeoutCause", "context.WithDeadline", "context.WithDeadlineCause", "clock.Real", "clock.RealOf",
	"unix.ClockGettime",
}

// mayUseRealTime lists, by reason, the files and packages below internal/ that may make those calls.
// Before adding a place, consider a test that advances the node's clock by 90 days while requests are in flight. Real time is right only if the
// other side does not follow that clock.
var mayUseRealTime = map[string][]string{
	"implements the real clock": {"base/clock"},
	"does not run in a node":    {"cli/...", "iam/awscredentials", "delivery/agent", "ops/backup/runtime.go", "ops/backup/s3.go", "ops/kube", "ops/recovery", "site/witness", "base/stdio", "frontend/frontendtest"},
	"advances the node's clock": {"testserver"},
	"absence of nodes":          {"cluster/placement/lost_sets.go"},
	"waits for a key command":   {"iam/secret/source.go"},
	"locks a backup's bucket":   {"ops/backup/lease.go"},
	"socket deadlines and timeouts of network I/O": {
		"frontend/http1", "frontend/tlsconn", "frontend/httpcall/peer.go", "frontend/cmqtcp/conn.go", "frontend/cmqtcp/server.go", "frontend/cmqtcp/frame.go",
		"frontend/cmqtcp/outbox.go", "admin/console/console.go", "raft/transport", "site/link", "delivery/push/mail", "delivery/push/web/client.go",
		"delivery/push/service", "observe/monitor/service.go", "base/httpclient", "frontend/cmqtcp/shutdown.go",
	},
	"timeout of a request of a client or operator, which must not fail because the node's clock is advanced meanwhile": {
		"frontend/guard.go", "frontend/httpcall/await.go", "frontend/httpcall/call.go", "frontend/cmqhttp/api3.go", "frontend/cmqhttp/handler.go",
		"frontend/awscall/call.go", "frontend/cmqtcp/request.go", "frontend/plainpost/message.go", "admin/console/page_request.go",
		"admin/server/real_time.go", "frontend/memory.go", "frontend/cmqtcp/memory.go",
		"route/agent.go", "route/load.go", "route/shared.go", "route/trace.go",
	},
	"a handshake that only commands make": {"api/adminapi/tls.go"},
	"time in signatures, which the other side compares with real time": {
		"iam/auth/verify.go", "api/adminapi/client.go", "delivery/alarmpush/sender.go", "delivery/push/web/function.go", "delivery/push/web/message.go",
		"cluster/clockcheck",
	},
	"validity of tokens and temporary keys":                               {"node/roles.go", "iam/oidc/oidctest"},
	"validity of TLS certificates":                                        {"raft/transport/peerauth"},
	"lifetime of a cookie, which the browser measures in real time":       {"admin/console/session.go"},
	"spans, which a collector merges with those of clients":               {"observe/trace/otlp"},
	"silence of other nodes, which the transport measures at its sockets": {"cluster/contact"},
	"leases, which the other site and the witness measure in real time":   {"site/lease/clock_linux.go", "site/lease/clock_other.go"},
	"garbage collection, which belongs to the process":                    {"base/process/memory.go"},
}

// checkRealTime lists the uses of real time that allowed does not cover, and the entries of allowed that cover none.
func checkRealTime(all []source, allowed map[string][]string) (findings []string) {
	var places []string
	for _, list := range allowed {
		places = append(places, list...)
	}
	used := map[string]bool{}
	for _, s := range all {
		if s.test || !strings.HasPrefix(s.name, "internal/") {
			continue
		}
		i := slices.IndexFunc(places, func(p string) bool { return s.name == "internal/"+p || covers("internal/"+p, s.dir()) })
		for n := range ast.Preorder(s.file) {
			selector, ok := n.(*ast.SelectorExpr)
			if !ok {
				continue
			}
			pkg, ok := selector.X.(*ast.Ident)
			if !ok || !slices.Contains(realTimeCalls, pkg.Name+"."+selector.Sel.Name) {
				continue
			}
			if i < 0 {
				findings = append(findings, s.name+": uses "+pkg.Name+"."+selector.Sel.Name+"; use the node's clock (internal/base/clock)")
			} else {
				used[places[i]] = true
			}
		}
	}
	for _, p := range places {
		if !used[p] {
			findings = append(findings, p+": does not use real time; remove it from the list")
		}
	}
	return findings
}

func TestNodeUsesRealTimeOnlyWhereListed(t *testing.T) {
	require.Empty(t, checkRealTime(sources(t), mayUseRealTime))
}

func TestRealTimeCheckFindsViolations(t *testing.T) {
	var all []source
	for name, code := range map[string]string{
		"internal/a/listed.go":    "var _ = time.Now()",
		"internal/a/value.go":     "var now = time.Now",
		"internal/a/a_test.go":    "var _ = time.Now()",
		"internal/b/listed.go":    "var _ = clock.Real()",
		"internal/b/c/timeout.go": "var _, _ = context.WithTimeout(nil, time.Second)",
		"internal/d/clock.go":     "var _ = n.clock.Now()",
		"cmd/tool/main.go":        "var _ = time.Now()",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), name, "package p\n"+code, 0)
		require.NoError(t, err)
		all = append(all, source{name: name, test: strings.HasSuffix(name, "_test.go"), file: file})
	}
	require.ElementsMatch(t, []string{
		"internal/a/value.go: uses time.Now; use the node's clock (internal/base/clock)",
		"internal/b/c/timeout.go: uses context.WithTimeout; use the node's clock (internal/base/clock)",
		"d: does not use real time; remove it from the list",
	}, checkRealTime(all, map[string][]string{"reason": {"a/listed.go", "b", "d"}}))
}
