package cmq_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "github.com/opencmq/cmq/"

// mayImport lists, for each package, the packages of this module that it may import. "dir/..." stands for dir and everything below
// it. A package without a line fails the test, so that its author decides where it belongs.
var mayImport = map[string][]string{
	"internal/api":          {"internal/base/codec"},
	"internal/base/clock":   {},
	"internal/base/codec":   {},
	"internal/base/expiry":  {},
	"internal/base/mutant":  {},
	"internal/base/vfs":     {"internal/base/mutant"},
	"internal/base/cryptfs": {"internal/base/codec", "internal/base/vfs"},
	"internal/base/shell":   {},
	"internal/iam/secret":   {"internal/base/shell"},
	"internal/iam/encrypt":  {},
	"internal/base/stdio":   {},
	"internal/base/nearest": {},
	"internal/observe/slow": {"internal/api"},
	"internal/iam/policy":   {"internal/api", "internal/base/nearest"},
	"internal/iam/quota":    {"internal/api", "internal/base/clock", "internal/base/codec"},

	"internal/core/filterpolicy":   {"internal/api"},
	"internal/core/sorted":         {},
	"internal/core/meta/sortedmap": {"internal/core/sorted"},

	"internal/core/command": {"internal/api", "internal/base/codec", "internal/base/mutant"},
	"internal/core/delay":   {"internal/api", "internal/base/mutant", "internal/core/sorted"},
	"internal/core/event":   {"internal/api"},
	"internal/core/meter":   {"internal/api", "internal/base/codec"},
	"internal/core/outbox":  {"internal/base/codec"},
	"internal/core/queue":   {"internal/api", "internal/base/codec", "internal/base/mutant", "internal/core/command", "internal/core/delay", "internal/core/meter", "internal/core/event", "internal/core/sorted"},
	"internal/core/topic":   {"internal/api", "internal/base/mutant", "internal/core/filterpolicy"},
	"internal/core/broker":  {"internal/api", "internal/base/codec", "internal/base/mutant", "internal/core/command", "internal/core/delay", "internal/core/meter", "internal/core/outbox", "internal/core/queue", "internal/core/topic", "internal/core/event", "internal/core/filterpolicy", "internal/core/sorted"},
	"internal/core/meta":    {"internal/api", "internal/base/codec", "internal/base/mutant", "internal/core/filterpolicy", "internal/core/outbox", "internal/core/meta/sortedmap"},

	"internal/store":              {"internal/base/codec", "internal/base/cryptfs", "internal/base/vfs", "internal/base/mutant", "internal/store/..."},
	"internal/store/segment":      {"internal/base/codec", "internal/base/cryptfs", "internal/base/vfs", "internal/base/mutant"},
	"internal/store/snapshotfile": {"internal/base/codec", "internal/base/vfs", "internal/base/mutant", "internal/store/segment"},
	"internal/store/archive":      {"internal/base/codec", "internal/base/vfs", "internal/base/mutant", "internal/store/segment"},
	"internal/store/msgindex":     {"internal/base/codec", "internal/base/vfs", "internal/base/mutant"},

	"internal/observe/trace":      {"internal/api", "internal/base/codec", "internal/core/event", "internal/base/vfs"},
	"internal/observe/trace/otlp": {"internal/api"},

	"internal/raft/fetch":              {"internal/api", "internal/base/clock", "internal/store", "internal/store/msgindex", "internal/store/segment"},
	"internal/raft/serve":              {"internal/api", "internal/base/clock", "internal/raft/fetch", "internal/store", "internal/store/msgindex", "internal/store/segment"},
	"internal/raft/repair":             {"internal/api", "internal/base/clock", "internal/base/mutant", "internal/raft/fetch", "internal/store", "internal/store/msgindex", "internal/store/segment"},
	"internal/raft/set":                {"internal/api", "internal/store/...", "internal/base/clock", "internal/base/mutant", "internal/raft/fetch", "internal/raft/repair", "internal/raft/serve", "internal/observe/slow"},
	"internal/raft/transport/peerauth": {"internal/base/mutant"},
	"internal/raft/transport":          {"internal/raft/transport/stall", "internal/base/expiry", "internal/base/mutant", "internal/raft/transport/peerauth", "internal/api", "internal/base/codec", "internal/raft/set", "internal/raft/fetch", "internal/base/clock", "internal/store", "internal/store/msgindex"},
	"internal/raft/transport/stall":    {"internal/base/mutant"},
	"internal/cluster/controller":      {"internal/api", "internal/base/codec", "internal/base/clock", "internal/core/meta", "internal/base/mutant", "internal/raft/set", "internal/store", "internal/store/msgindex"},

	"internal/engine": {
		"internal/api", "internal/base/clock", "internal/base/codec", "internal/base/mutant", "internal/base/vfs", "internal/core/...",
		"internal/engine/...", "internal/observe/trace", "internal/raft/set", "internal/store/...",
	},
	"internal/engine/incoming":  {"internal/api", "internal/base/codec", "internal/core/broker", "internal/core/command"},
	"internal/engine/mirroring": {"internal/api", "internal/base/mutant", "internal/core/broker", "internal/core/command", "internal/engine/seed"},
	"internal/engine/seed": {
		"internal/api", "internal/core/broker", "internal/core/command", "internal/raft/set", "internal/store", "internal/store/msgindex",
	},

	"internal/site/reconcile":   {"internal/api", "internal/base/mutant", "internal/core/...", "internal/engine", "internal/raft/set", "internal/store", "internal/observe/trace", "internal/base/vfs"}, // from engine on: for tests
	"internal/cluster/relocate": {"internal/api", "internal/core/meta", "internal/base/mutant", "internal/base/clock", "internal/cluster/controller"},

	"internal/site/globalmeta": {"internal/api", "internal/core/meta", "internal/base/mutant"},
	"internal/site/status":     {"internal/cluster/drift", "internal/api", "internal/core/meta", "internal/api/adminapi"},
	"internal/site/inbound":    {"internal/api", "internal/core/command", "internal/route/layout"},
	"internal/site/failover":   {"internal/api", "internal/core/command", "internal/core/meta", "internal/base/mutant", "internal/site/witness"},
	"internal/site/witness":    {"internal/api", "internal/base/mutant", "internal/site/link", "internal/base/vfs"},
	"internal/site/link":       {"internal/base/clock", "internal/base/expiry", "internal/base/mutant", "internal/api", "internal/base/codec"},

	"internal/site/local": {
		"internal/api", "internal/base/clock", "internal/core/meta", "internal/engine", "internal/iam/vault", "internal/raft/set", "internal/site/failover",
	},
	"internal/site/lease": {
		"internal/api", "internal/base/clock", "internal/site/failover", "internal/site/link", "internal/site/local", "internal/site/witness",
	},
	"internal/site/replication": {
		"internal/api", "internal/base/clock", "internal/engine", "internal/raft/set", "internal/route/layout", "internal/site/failover",
		"internal/site/inbound", "internal/site/lease", "internal/site/link", "internal/site/local",
	},
	"internal/site/metasync": {
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/core/meta", "internal/iam/vault", "internal/site/failover",
		"internal/site/globalmeta", "internal/site/lease", "internal/site/link", "internal/site/local",
	},
	"internal/site/reports": {
		"internal/admin/lookup", "internal/api", "internal/api/adminapi", "internal/base/clock", "internal/core/meta", "internal/site/link",
		"internal/site/local", "internal/site/reconcile",
	},
	"internal/site/switching": {
		"internal/cluster/drift",
		"internal/admin/lookup", "internal/api", "internal/api/adminapi", "internal/base/clock", "internal/core/meta", "internal/site/failover",
		"internal/site/lease", "internal/site/link", "internal/site/local", "internal/site/metasync", "internal/site/witness",
	},
	"internal/site/pairing": {
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/core/meta", "internal/site/failover", "internal/site/globalmeta",
		"internal/site/link", "internal/site/local", "internal/site/metasync",
	},
	"internal/site/health": {
		"internal/cluster/drift",
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/engine", "internal/observe/history", "internal/raft/set",
		"internal/site/failover", "internal/site/lease", "internal/site/link", "internal/site/local", "internal/site/status", "internal/site/witness",
	},
	"internal/site": {"internal/cluster/drift", "internal/api", "internal/route", "internal/site/..."},

	"internal/iam/oidc":                {"internal/api", "internal/base/clock"},
	"internal/iam/oidc/oidctest":       {"internal/iam/oidc"},
	"internal/iam/roles":               {"internal/api", "internal/base/clock", "internal/iam/oidc"},
	"internal/iam/auth":                {"internal/api", "internal/base/clock", "internal/iam/policy"},
	"internal/route":                   {"internal/base/expiry", "internal/api", "internal/base/clock", "internal/base/codec", "internal/core/command", "internal/core/filterpolicy", "internal/base/mutant", "internal/route/layout", "internal/route/search", "internal/observe/slow", "internal/observe/trace"},
	"internal/route/layout":            {"internal/api"},
	"internal/route/search":            {"internal/base/expiry", "internal/api", "internal/base/mutant", "internal/route/layout"},
	"internal/delivery/dispatch":       {"internal/api", "internal/base/clock", "internal/base/mutant", "internal/delivery/transfer", "internal/delivery/jobplan"},
	"internal/delivery/transfer":       {"internal/api", "internal/base/mutant"},
	"internal/delivery/notification":   {"internal/api"},
	"internal/delivery/destination":    {"internal/api", "internal/core/meta", "internal/delivery/notification", "internal/delivery/transfer"},
	"internal/delivery/jobplan":        {"internal/api", "internal/base/mutant", "internal/delivery/transfer"},
	"internal/delivery/push":           {"internal/api", "internal/base/clock", "internal/delivery/push/scheduler", "internal/delivery/push/retry", "internal/delivery/notification"},
	"internal/delivery/push/scheduler": {"internal/api", "internal/base/mutant", "internal/delivery/push/retry"},
	"internal/delivery/push/guard":     {},
	"internal/delivery/push/web":       {"internal/api", "internal/delivery/notification", "internal/delivery/push", "internal/delivery/push/guard", "client"}, // client: for tests
	"internal/delivery/push/mail":      {"internal/api", "internal/delivery/notification", "internal/delivery/push"},
	"internal/delivery/push/sms":       {"internal/api", "internal/delivery/push", "internal/delivery/push/guard", "internal/delivery/push/web"},
	"internal/delivery/push/retry":     {"internal/api"},
	"internal/delivery/agent":          {"internal/api", "internal/delivery/push", "internal/delivery/push/guard", "internal/delivery/push/web", "client"},
	"internal/frontend":                {"internal/api", "internal/base/mutant", "internal/delivery/notification", "internal/frontend/awswire", "internal/frontend/proxy", "internal/iam/auth", "internal/base/clock", "internal/iam/policy", "internal/iam/quota"},
	"internal/frontend/frontendtest":   {"internal/api", "internal/frontend", "internal/iam/auth", "internal/base/clock", "internal/iam/policy", "internal/cluster/controller", "internal/core/...", "internal/delivery/dispatch", "internal/delivery/destination", "internal/delivery/notification", "internal/engine", "internal/route", "internal/raft/set", "internal/store", "internal/observe/trace", "internal/base/vfs", "internal/observe/history", "internal/observe/monitor"},
	"internal/api/adminapi":            {"internal/api"},
	"internal/frontend/http1":          {"internal/base/clock"},
	"internal/frontend/httpcall":       {"internal/base/mutant", "internal/api", "internal/frontend", "internal/frontend/http1", "internal/frontend/proxy", "internal/iam/auth", "internal/base/clock", "internal/iam/quota"},
	"internal/frontend/awswire":        {"internal/iam/auth"},
	"internal/frontend/awscall":        {"internal/api", "internal/base/clock", "internal/frontend", "internal/frontend/awswire", "internal/frontend/http1", "internal/frontend/httpcall", "internal/iam/auth", "internal/iam/oidc", "internal/iam/quota", "internal/iam/roles"},
	"internal/frontend/sns":            {"internal/api", "internal/core/filterpolicy", "internal/delivery/notification", "internal/frontend", "internal/frontend/awscall", "internal/frontend/awswire"},
	"internal/frontend/sqs":            {"internal/api", "internal/base/codec", "internal/frontend", "internal/frontend/awscall", "internal/frontend/awswire", "internal/frontend/httpcall"},
	"internal/frontend/cmqhttp":        {"internal/api", "internal/core/filterpolicy", "internal/frontend", "internal/frontend/http1", "internal/frontend/httpcall", "internal/frontend/proxy", "internal/iam/auth", "internal/base/clock", "internal/iam/policy", "internal/iam/quota"},
	"internal/frontend/cmqtcp":         {"internal/api", "internal/frontend", "internal/frontend/proxy", "internal/iam/auth", "internal/base/clock", "internal/iam/quota"},
	"internal/frontend/tlsconn":        {},
	"internal/frontend/proxy":          {},
	"internal/frontend/sockowner":      {},
	"internal/frontend/cmqtcp/tcppb":   {}, // for tests
	"internal/admin/console":           {"internal/api", "internal/base/clock", "internal/frontend", "internal/api/adminapi", "internal/frontend/http1", "internal/frontend/proxy", "internal/iam/auth", "internal/iam/oidc", "internal/iam/quota", "internal/iam/roles", "internal/core/topic", "internal/core/filterpolicy", "internal/delivery/notification", "internal/ops/doctor", "internal/observe/alarm/runbook"},
	"internal/admin/server": {
		"internal/cluster/drift", "internal/delivery/notification", "internal/iam/roles",
		"internal/api", "internal/api/adminapi", "internal/admin/lookup", "internal/base/clock", "internal/base/nearest", "internal/cluster/controller",
		"internal/core/broker", "internal/core/meta", "internal/engine", "internal/frontend/proxy", "internal/frontend/sockowner", "internal/iam/policy",
		"internal/iam/auth", "internal/observe/alarm/...", "internal/observe/monitor", "internal/observe/slow", "internal/raft/set", "internal/raft/transport", "internal/store/datadir",
	},
	"internal/admin/lookup": {"internal/api", "internal/api/adminapi", "internal/base/nearest", "internal/core/meta"},

	"internal/store/encryption": {
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/base/cryptfs", "internal/base/vfs", "internal/base/wake", "internal/iam/secret",
		"internal/store", "internal/store/...",
	},
	"internal/store/datadir":           {"internal/api", "internal/base/vfs"},
	"internal/cluster/bootstrap":       {"internal/api", "internal/store/datadir", "internal/base/mutant"},
	"internal/ops/inspect":             {"internal/api", "internal/store/datadir", "internal/core/...", "internal/engine", "internal/store/...", "internal/base/vfs", "internal/base/cryptfs"},
	"internal/ops/inspect/inspecttest": {"internal/api", "internal/store/datadir", "internal/core/...", "internal/engine", "internal/store/...", "internal/base/vfs"},

	"internal/observe/history":       {"internal/api", "internal/base/codec", "internal/base/vfs"},
	"internal/observe/alarm":         {"internal/api", "internal/observe/history"},
	"internal/observe/alarm/notify":  {"internal/api", "internal/delivery/push", "internal/delivery/push/guard", "internal/delivery/push/mail", "internal/delivery/push/web", "internal/observe/alarm/runbook"},
	"internal/observe/alarm/runbook": {},
	"internal/observe/monitor":       {"internal/api", "internal/base/clock", "internal/base/codec", "internal/core/meta", "internal/observe/history", "internal/observe/alarm/..."},

	"internal/ops/kube": {"internal/api", "internal/api/adminapi"},

	"internal/ops/doctor": {"internal/api", "internal/store/datadir", "internal/ops/inspect", "internal/api/adminapi", "internal/store/segment", "internal/base/vfs"},

	"internal/ops/recovery": {"internal/api", "internal/store/datadir", "internal/cluster/bootstrap", "internal/ops/inspect", "internal/cluster/controller", "internal/core/broker", "internal/core/meta", "internal/engine", "internal/raft/...", "internal/store/...", "internal/base/vfs", "internal/observe/trace"},

	"internal/ops/backup": {"internal/api", "internal/base/cryptfs", "internal/iam/encrypt", "internal/iam/secret", "internal/base/codec", "internal/store/datadir", "internal/cluster/controller", "internal/core/broker", "internal/core/meta", "internal/engine", "internal/raft/...", "internal/store/...", "internal/base/vfs"},

	// The components that package node assembles.
	"internal/base/wake":    {},
	"internal/base/process": {"internal/base/clock"},
	"internal/iam/vault": {
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/base/wake", "internal/core/meta",
		"internal/iam/encrypt", "internal/iam/secret",
	},
	"internal/iam/keystore": {
		"internal/api", "internal/base/clock", "internal/base/mutant", "internal/core/meta", "internal/iam/policy", "internal/iam/vault",
	},
	"internal/iam/certs": {
		"internal/api", "internal/base/clock", "internal/base/wake", "internal/frontend/tlsconn", "internal/raft/transport/peerauth",
	},
	"internal/observe/health": {},
	"internal/observe/diskspace": {
		"internal/api/adminapi", "internal/base/clock", "internal/base/vfs", "internal/raft/set", "internal/store/datadir",
	},
	"internal/observe/audit": {"internal/api", "internal/base/clock", "internal/core/meta", "internal/store/datadir"},
	"internal/observe/metrics": { // the components that it measures are interfaces in its Sources
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/base/process", "internal/core/meta",
		"internal/observe/history", "internal/observe/monitor", "internal/observe/slow",
	},
	"internal/cluster/peers": {
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/base/wake", "internal/cluster/controller",
		"internal/iam/secret", "internal/raft/set", "internal/raft/transport", "internal/raft/transport/peerauth", "internal/route/search",
		"internal/store/datadir",
	},
	"internal/cluster/hosting": {
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/base/codec", "internal/base/mutant",
		"internal/base/vfs", "internal/base/wake", "internal/cluster/controller", "internal/cluster/peers", "internal/core/meta",
		"internal/engine", "internal/observe/slow", "internal/observe/trace", "internal/raft/fetch", "internal/raft/serve",
		"internal/raft/set", "internal/raft/transport", "internal/route/search", "internal/store", "internal/store/datadir",
		"internal/store/msgindex", "internal/store/segment", "internal/store/snapshotfile",
	},
	"internal/cluster/contact": {
		"internal/api", "internal/base/clock", "internal/cluster/controller", "internal/cluster/hosting", "internal/cluster/peers", "internal/raft/set",
		"internal/base/codec", "internal/base/mutant", "internal/route/search",
	},
	"internal/cluster/membership": {
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/base/mutant", "internal/base/wake",
		"internal/cluster/bootstrap", "internal/cluster/controller", "internal/cluster/hosting", "internal/cluster/peers", "internal/core/meta",
		"internal/observe/health", "internal/raft/transport", "internal/store/datadir",
	},
	"internal/cluster/upgrade": {
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/cluster/controller", "internal/cluster/peers",
		"internal/core/meta", "internal/store/datadir",
	},
	"internal/cluster/drift": {"internal/api", "internal/api/adminapi"},
	"internal/cluster/settings": {
		"internal/cluster/drift", "internal/api", "internal/api/adminapi", "internal/base/clock", "internal/cluster/controller", "internal/core/meta",
	},
	"internal/cluster/placement": {
		"internal/api", "internal/base/clock", "internal/base/process", "internal/cluster/controller", "internal/cluster/hosting",
		"internal/core/meta", "internal/store/datadir",
	},
	"internal/delivery/push/service": {
		"internal/api", "internal/base/clock", "internal/base/wake", "internal/core/meta", "internal/delivery/notification", "internal/delivery/push",
		"internal/delivery/push/guard", "internal/delivery/push/mail", "internal/delivery/push/sms", "internal/delivery/push/web",
	},

	"internal/node/config": {"internal/base/nearest", "internal/api", "internal/api/adminapi", "internal/cluster/drift", "internal/delivery/push/guard", "internal/iam/oidc", "internal/iam/secret"},
	"internal/sim/check":   {"internal/api"},
	"internal/sim":         {"internal/base/expiry", "internal/..."},
	"internal/node":        {"internal/..."},
	"internal/testserver": {
		"internal/admin/server", "internal/api", "internal/api/adminapi", "internal/base/clock", "internal/base/vfs", "internal/core/delay", "internal/engine",
		"internal/frontend", "internal/node",
	},
	"cmqtest": {"client", "internal/api", "internal/api/adminapi", "internal/node", "internal/testserver"},

	"test/loopback":   {},
	"test/memnet":     {},
	"test/nodetest":   {"client", "internal/...", "test/awsclient", "test/memnet"},
	"test/fakes3":     {},
	"test/subprocess": {},
	"test/awsclient":  {"internal/iam/auth"},
	"test/cluster":    {"client", "test/loopback", "test/subprocess"},
	"test/dashboard":  {},
	"test/e2e":        {"client", "test/cluster"},
	"test/faults":     {"test/cluster"},
	"test/golden":     {},
	"test/vault":      {},
	"test/manual":     {},
	"test/protocol":   {},
	"test/proxy":      {},
	"test/sites":      {},
	"test/soak":       {"internal/base/nearest"},
	"test/surface":    {},
	"test/tier":       {},
	"test/upgrade":    {},

	"client":                  {"client/internal/link", "client/internal/near", "client/internal/wire"},
	"client/internal/wire":    {},
	"client/internal/near":    {},
	"client/internal/link":    {"client/internal/near", "client/internal/wire"},
	"client/internal/tcptest": {},

	"cmd/cmq": {"internal/cli"},
	"internal/cli": {
		"client", "internal/api", "internal/api/adminapi", "internal/cli/...", "internal/delivery/push/mail", "internal/delivery/push/sms",
		"internal/admin/server", "internal/cluster/drift", "internal/frontend/tlsconn", "internal/node", "internal/node/config", "internal/sim", "internal/testserver",
	},
	"internal/cli/commands/accountcmd": {
		"internal/api", "internal/api/adminapi", "internal/base/nearest", "internal/cli/app", "internal/cli/cmdline", "internal/cli/exit",
		"internal/cli/flagvalue", "internal/cli/interrupt", "internal/cli/output", "internal/cli/textfile", "internal/cli/yamlfile", "internal/iam/policy",
		"internal/node/config",
	},
	"internal/cli/commands/applycmd": {"client", "internal/api/adminapi", "internal/cli/app", "internal/cli/cmdline", "internal/cli/definitions", "internal/cli/exit", "internal/cli/sqsclient"},
	"internal/cli/commands/benchcmd": {
		"internal/cli/app", "internal/cli/bench", "internal/cli/cmdline", "internal/cli/flagvalue", "internal/cli/interrupt",
	},
	"internal/cli/commands/clustercmd": {
		"internal/cluster/drift",
		"internal/api", "internal/api/adminapi", "internal/base/vfs", "internal/cli/app", "internal/cli/cmdline", "internal/cli/credentials",
		"internal/cli/exit", "internal/cli/flagvalue", "internal/cli/interrupt", "internal/cli/output", "internal/iam/secret", "internal/node/config",
		"internal/ops/doctor", "internal/store/datadir",
	},
	"internal/cli/awscredentials":      {"internal/cli/output", "internal/iam/auth"},
	"internal/cli/commands/contextcmd": {"internal/cli/app", "internal/cli/cmdline", "internal/cli/exit", "internal/cli/localfile"},
	"internal/cli/commands/logincmd": {
		"internal/api", "internal/api/adminapi", "internal/base/clock", "internal/cli/app", "internal/cli/cmdline", "internal/cli/connection",
		"internal/cli/exit", "internal/cli/flagvalue", "internal/cli/interrupt", "internal/cli/localfile", "internal/cli/output",
		"internal/cli/sqsclient", "internal/iam/oidc", "internal/iam/roles",
	},
	"internal/cli/commands/importcmd": {
		"client", "internal/api", "internal/cli/app", "internal/cli/cmdline", "internal/cli/exit", "internal/cli/flagvalue", "internal/cli/output",
		"internal/cli/awscredentials", "internal/cli/sqsclient", "internal/cli/sqsimport", "internal/frontend/sns", "internal/frontend/sqs",
	},
	"internal/cli/commands/messagecmd": {
		"client", "internal/api", "internal/cli/advice", "internal/cli/app", "internal/cli/cmdline", "internal/cli/connection", "internal/cli/exit",
		"internal/cli/flagvalue", "internal/cli/importer", "internal/cli/interrupt", "internal/cli/output", "internal/cli/settings", "internal/cli/worker",
		"internal/cli/localfile", "internal/cli/worker/lambda",
	},
	"internal/cli/commands/monitorcmd": {
		"client", "internal/api", "internal/api/adminapi", "internal/cli/app", "internal/cli/cmdline", "internal/cli/exit", "internal/cli/flagvalue",
		"internal/cli/interrupt", "internal/cli/localfile", "internal/cli/output", "internal/observe/alarm/runbook",
	},
	"internal/cli/commands/queuecmd": {
		"client", "internal/api", "internal/cli/advice", "internal/cli/app", "internal/cli/cmdline", "internal/cli/connection", "internal/cli/exit",
		"internal/cli/flagvalue", "internal/cli/output", "internal/cli/settings",
	},
	"internal/cli/commands/recoverycmd": {
		"internal/api", "internal/api/adminapi", "internal/base/vfs", "internal/cli/app", "internal/cli/cmdline", "internal/cli/credentials",
		"internal/cli/exit", "internal/cli/flagvalue", "internal/cli/interrupt", "internal/cli/output", "internal/iam/secret", "internal/node/config",
		"internal/ops/backup", "internal/ops/inspect", "internal/ops/recovery", "internal/raft/transport/peerauth", "internal/store/datadir",
	},
	"internal/cli/commands/servercmd": {
		"client", "internal/api", "internal/api/adminapi", "internal/base/stdio", "internal/base/vfs", "internal/cli/app", "internal/cli/cmdline",
		"internal/cli/connection", "internal/cli/credentials", "internal/cli/definitions", "internal/cli/demo", "internal/cli/exit",
		"internal/cli/flagvalue", "internal/cli/interrupt", "internal/cli/localfile", "internal/cli/output", "internal/delivery/agent",
		"internal/delivery/push/guard", "internal/iam/secret", "internal/node/config", "internal/ops/kube", "internal/site/witness", "internal/store/datadir",
		"internal/base/clock", "internal/base/wake", "internal/observe/health",
	},
	"internal/cli/commands/simcmd": {
		"internal/base/nearest", "internal/cli/app", "internal/cli/cmdline", "internal/cli/exit", "internal/cli/flagvalue", "internal/cli/output",
		"internal/sim",
	},
	"internal/cli/commands/sitecmd": {
		"internal/api", "internal/api/adminapi", "internal/cli/app", "internal/cli/cmdline", "internal/cli/exit", "internal/cli/interrupt",
		"internal/cli/output", "internal/cli/settings", "internal/cli/textfile",
	},
	"internal/cli/advice": {"client", "internal/api", "internal/cli/flagvalue", "internal/cli/output", "internal/delivery/push/guard"},
	"internal/cli/app": {
		"internal/cli/awscredentials", "internal/cli/sqsclient", "internal/base/vfs", "internal/store/encryption",
		"client", "internal/api/adminapi", "internal/base/nearest", "internal/cli/advice", "internal/cli/connection", "internal/cli/exit",
		"internal/cli/interrupt", "internal/cli/localfile", "internal/cli/output", "internal/iam/secret", "internal/node/config",
	},
	"internal/cli/bench/load": {"client"},
	"internal/cli/bench":      {"client", "internal/cli/bench/load", "internal/cli/connection", "internal/cli/exit", "internal/cli/interrupt", "internal/cli/output"},
	"internal/cli/cmdline":    {"internal/base/nearest", "internal/cli/exit", "internal/cli/flagvalue", "internal/cli/output"},
	"internal/cli/connection": {"client", "internal/cli/exit"},
	"internal/cli/credentials": {
		"internal/cli/exit", "internal/cli/localfile", "internal/iam/secret", "internal/node/config", "internal/raft/transport/peerauth",
	},
	"internal/cli/definitions": {
		"internal/api/adminapi",
		"client", "internal/api", "internal/cli/advice", "internal/cli/connection", "internal/cli/exit", "internal/cli/flagvalue", "internal/cli/output",
		"internal/cli/settings", "internal/cli/sqsclient", "internal/cli/yamlfile", "internal/node/config",
	},
	"internal/cli/demo":      {"client"},
	"internal/cli/exit":      {"client", "internal/node/config"},
	"internal/cli/flagvalue": {"internal/api", "internal/base/nearest", "internal/cli/exit"},
	"internal/cli/importer": {
		"client", "internal/api", "internal/base/nearest", "internal/cli/advice", "internal/cli/exit", "internal/cli/flagvalue", "internal/cli/interrupt",
		"internal/cli/localfile", "internal/cli/output", "internal/cli/textfile",
	},
	"internal/cli/interrupt": {"internal/cli/exit"},
	"internal/cli/localfile": {"internal/base/vfs", "internal/cli/interrupt"},
	"internal/cli/output":    {"internal/api/adminapi"},
	"internal/cli/settings":  {"client", "internal/api", "internal/cli/exit", "internal/cli/flagvalue", "internal/cli/output"},
	"internal/cli/sqsclient": {
		"client", "internal/cli/awscredentials", "internal/cli/exit", "internal/cli/interrupt", "internal/cli/output", "internal/frontend/awswire",
		"internal/iam/auth",
	},
	"internal/cli/sqsimport": {"internal/cli/exit", "internal/cli/interrupt", "internal/cli/sqsclient", "internal/frontend/sns"},
	"internal/cli/textfile":  {"internal/cli/output"},
	"internal/cli/worker": {
		"client", "internal/api", "internal/base/shell", "internal/cli/exit", "internal/cli/interrupt", "internal/cli/output", "internal/cli/sqsclient",
		"internal/cli/worker/lambda", "internal/delivery/push", "internal/delivery/push/guard", "internal/delivery/push/web", "internal/frontend/sqs",
	},
	"internal/cli/worker/lambda": {"internal/api", "internal/cli/sqsclient", "internal/core/filterpolicy", "internal/frontend/awswire"},
	"internal/cli/yamlfile":      {"internal/api", "internal/cli/advice", "internal/cli/flagvalue", "internal/cli/output"},

	"examples/internal/demo": {"client"},
	"examples/asynccall":     {"client", "examples/internal/demo"},
	"examples/images":        {"client", "examples/internal/demo"},
	"examples/orders":        {"client", "examples/internal/demo"},
	"examples/payments":      {"client", "examples/internal/demo"},
	"examples/redpacket":     {"client", "examples/internal/demo"},

	"packaging":      {"internal/node/config", "internal/iam/secret"},
	"packaging/pack": {},

	"test/kubernetes": {},

	"test/compat": {},
	"test/bench":  {"internal/iam/auth", "internal/iam/secret", "client", "internal/cli/bench/load", "test/bench/rawhttp", "test/cluster"},

	"test/bench/rawhttp": {"internal/cli/bench/load"},
}

// neverImports are exceptions to the "..." patterns of mayImport: product code must not import test code.
var neverImports = map[string][]string{
	"internal/node": {"internal/testserver", "internal/sim", "internal/sim/check", "internal/node/config", "internal/ops/inspect/...", "internal/ops/doctor", "internal/ops/recovery", "internal/ops/backup", "internal/frontend/frontendtest"},
}

// mayLetTimePass is the only file below test/ that waits for a duration instead of an event. Its comment says when that is right.
const mayLetTimePass = "test/cluster/elapse.go"

// pure reports whether a package must be deterministic. Such a package must not import any package in impure.
func pure(dir string) bool {
	return strings.HasPrefix(dir, "internal/core/") || dir == "internal/delivery/push/scheduler" || dir == "internal/raft/fetch" || dir == "internal/observe/alarm"
}

var impure = []string{"os", "net", "syscall", "sync", "sync/atomic", "math/rand", "math/rand/v2", "crypto/rand", "log", "log/slog", "context", "io/fs", "golang.org/x/sys/unix"}

// source is one parsed file.
type source struct {
	name string // path from the root, with slashes
	test bool
	file *ast.File
}

func (s *source) dir() string { return path.Dir(s.name) }

// parsed keeps the results of sources, by root: parsing is most of these tests' time.
var parsed = map[string][]source{}

// sources parses all Go files below root, except test data and the separate modules: tools, and the comparison with other queues.
func sources(t *testing.T, root string) []source {
	t.Helper()
	all, known := parsed[root]
	if known {
		return all
	}
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if n := d.Name(); p != root && (n == "testdata" || n == "node_modules" || strings.HasPrefix(n, ".") || strings.HasPrefix(n, "cmq-data")) {
				return filepath.SkipDir
			}
			if _, err := os.Stat(filepath.Join(p, "go.mod")); err == nil && p != root {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(p, ".go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), p, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		all = append(all, source{filepath.ToSlash(rel), strings.HasSuffix(p, "_test.go"), f})
		return err
	})
	require.NoError(t, err)
	parsed[root] = all
	return all
}

func covers(pattern, dir string) bool {
	if above, ok := strings.CutSuffix(pattern, "/..."); ok {
		return dir == above || strings.HasPrefix(dir, above+"/")
	}
	return pattern == dir
}

// badImports lists every import that the table does not allow.
func badImports(all []source) (findings []string) {
	for _, s := range all {
		if s.test || s.dir() == "." {
			continue
		}
		allowed, known := mayImport[s.dir()]
		if !known {
			findings = append(findings, s.name+": package is not in the table of imports")
			continue
		}
		for _, spec := range s.file.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				findings = append(findings, s.name+": "+err.Error())
				continue
			}
			if pure(s.dir()) && slices.Contains(impure, imported) {
				findings = append(findings, fmt.Sprintf("%s: imports %s, but the core is a function", s.name, imported))
			}
			ours, is := strings.CutPrefix(imported, module)
			if !is {
				continue
			}
			match := func(pattern string) bool { return covers(pattern, ours) }
			if !slices.ContainsFunc(allowed, match) || slices.ContainsFunc(neverImports[s.dir()], match) {
				findings = append(findings, fmt.Sprintf("%s: may not import %s", s.name, ours))
			}
		}
	}
	return findings
}

// badCalls lists uses of the clock and goroutines in the core, and of sleeping and skipping in tests.
func badCalls(all []source) (findings []string) {
	virtual := map[string]bool{} // packages whose tests run on virtual time, where a wait costs nothing and cannot be too short by chance
	for _, s := range all {
		if !strings.HasPrefix(s.name, "test/") && slices.ContainsFunc(s.file.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"testing/synctest"` }) {
			virtual[s.dir()] = true
		}
		if s.dir() == "test/nodetest" || covers("test/scenarios/...", s.dir()) {
			virtual[s.dir()] = true
		}
	}
	for _, s := range all {
		core := pure(s.dir()) && !s.test
		test := s.test || strings.HasPrefix(s.name, "test/")
		ast.Inspect(s.file, func(n ast.Node) bool {
			if test && !virtual[s.dir()] && s.name != mayLetTimePass && slices.ContainsFunc(statements(n), isBareWait) {
				findings = append(findings, s.name+": waits for time.After in real time; wait for an event, or use testing/synctest")
			}
			switch n := n.(type) {
			case *ast.GoStmt:
				if core {
					findings = append(findings, s.name+": starts a goroutine, but the core is a function")
				}
			case *ast.SelectorExpr:
				pkg, ok := n.X.(*ast.Ident)
				if !ok {
					break
				}
				call := pkg.Name + "." + n.Sel.Name
				if core && slices.Contains([]string{"time.Now", "time.Since", "time.Until", "time.After", "time.NewTimer", "time.AfterFunc", "time.Sleep"}, call) {
					findings = append(findings, s.name+": calls "+call+", but the core is a function")
				}
				if test && slices.Contains([]string{"time.Sleep", "t.Skip", "t.Skipf", "t.SkipNow", "b.Skip"}, call) {
					findings = append(findings, s.name+": calls "+call+"; tests wait for events and are never skipped")
				}
			}
			return true
		})
	}
	return findings
}

// statements returns the statements of a block, or of one case of a switch or select. It returns nil for other nodes.
func statements(n ast.Node) []ast.Stmt {
	switch n := n.(type) {
	case *ast.BlockStmt:
		return n.List
	case *ast.CaseClause:
		return n.Body
	case *ast.CommClause:
		return n.Body
	}
	return nil
}

// isBareWait reports whether the statement is <-time.After(...), which is time.Sleep by another name.
func isBareWait(s ast.Stmt) bool {
	e, ok := s.(*ast.ExprStmt)
	return ok && strings.HasPrefix(types.ExprString(e.X), "<-time.After(")
}

// mayBeSame lists the packages that may compare API errors by pointer. The simulator's nodes pass each other the original error
// values. The HTTP front end must distinguish its own ErrTryAnotherNode from ErrThrottled, which has the same numbers.
var mayBeSame = []string{"internal/sim", "internal/frontend/cmqhttp"}

// badComparisons lists comparisons of API errors by pointer. An error from another node is a copy, so such a comparison works only
// for local errors.
func badComparisons(all []source) (findings []string) {
	for _, s := range all {
		if s.test || slices.Contains(mayBeSame, s.dir()) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if f, ok := n.(*ast.FuncDecl); ok && f.Name.Name == "Is" {
				return false // errors.Is calls this method
			}
			if c, ok := n.(*ast.BinaryExpr); ok && (c.Op == token.EQL || c.Op == token.NEQ) {
				for _, side := range []ast.Expr{c.X, c.Y} {
					if e, ok := side.(*ast.SelectorExpr); ok && fmt.Sprint(e.X) == "api" && strings.HasPrefix(e.Sel.Name, "Err") {
						findings = append(findings, fmt.Sprintf("%s: compares with api.%s by address; use Is", s.name, e.Sel.Name))
					}
				}
			}
			return true
		})
	}
	return findings
}

// withoutComment lists the packages without a package comment.
func withoutComment(all []source) (findings []string) {
	has := make(map[string]bool)
	for _, s := range all {
		if !s.test {
			has[s.dir()] = has[s.dir()] || s.file.Doc != nil && len(s.file.Doc.Text()) > 40
		}
	}
	for dir, ok := range has {
		if !ok {
			findings = append(findings, dir+": package has no comment")
		}
	}
	slices.Sort(findings)
	return findings
}

func TestImports(t *testing.T) { require.Empty(t, badImports(sources(t, "."))) }

// go mod tidy also resolves the test imports of the packages that a module uses. If the SDK's tests imported cmqtest, every user of the SDK
// would have to download the server's dependencies.
func TestClientDoesNotImportCmqtest(t *testing.T) {
	for _, s := range sources(t, ".") {
		if !covers("client/...", s.dir()) {
			continue
		}
		for _, spec := range s.file.Imports {
			require.NotEqual(t, strconv.Quote(module+"cmqtest"), spec.Path.Value, s.name)
		}
	}
}

// Only the commands, and the two packages that all commands share, know the library that parses command lines.
func TestCommandLineLibrariesDoNotImportCobra(t *testing.T) {
	for _, s := range sources(t, ".") {
		if covers("internal/cli/commands/...", s.dir()) || slices.Contains([]string{"internal/cli", "internal/cli/app", "internal/cli/cmdline"}, s.dir()) {
			continue
		}
		for _, spec := range s.file.Imports {
			require.NotEqual(t, `"github.com/spf13/cobra"`, spec.Path.Value, s.name)
		}
	}
}

func TestCoreIsAFunctionAndTestsDoNotSleep(t *testing.T) { require.Empty(t, badCalls(sources(t, "."))) }

func TestRefusalsAreComparedByTheirNumbers(t *testing.T) {
	require.Empty(t, badComparisons(sources(t, ".")))
}

func TestEveryPackageHasAComment(t *testing.T) { require.Empty(t, withoutComment(sources(t, "."))) }

// Each line of mayImport names an existing package, so that a removed package loses its line.
func TestTableNamesExistingPackages(t *testing.T) {
	for dir := range mayImport {
		_, err := os.Stat(filepath.FromSlash(dir))
		require.NoError(t, err)
	}
}

// Each check in this file detects a sample violation.
func TestChecksFindViolations(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Join(root, path.Dir(name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o644))
	}
	write("internal/api/a.go", "// Package api imports a package of ours, which the vocabulary must not.\npackage api\nimport _ \""+module+"internal/base/clock\"\n")
	write("internal/frontend/cmqhttp/a.go", "package cmqhttp\nimport x \""+module+"internal/store/segment\"\nvar _ = x.Open\n")
	write("internal/core/queue/a.go", "// Package queue is impure in every way that the check knows about.\npackage queue\nimport (\n\"os\"\n\"time\"\n)\nfunc f() { go f(); _ = time.Now(); _ = os.Args }\n")
	write("internal/core/queue/a_test.go", "package queue\nimport \"time\"\nfunc g() { time.Sleep(1) }\n")
	write("internal/node/a.go", "// Package node knows everything except the simulator and this is about that.\npackage node\nimport _ \""+module+"internal/sim\"\nimport _ \""+module+"internal/engine\"\n")
	write("test/faults/a.go", "// Package faults skips a test, which no package of the project may do.\npackage faults\nfunc f() { t.Skipf(`no`) }\n")
	write("test/faults/a_test.go", "package faults\nfunc g() { <-time.After(1) }\n")
	write("test/faults/switch_test.go", "package faults\nfunc g() { switch { default: <-time.After(1) } }\n")
	write("test/faults/select_test.go", "package faults\nfunc g() { select { case <-c: <-time.After(1) } }\n")
	write("test/faults/timeout_test.go", "package faults\nfunc g() { select { case <-c: ; case <-time.After(1): } }\n")
	write("internal/node/a_test.go", "package node\nimport \"testing/synctest\"\nfunc g() { <-time.After(1) }\n")
	write("internal/delivery/dispatch/a.go", "// Package dispatch compares what may come from another node with the catalogue's own.\npackage dispatch\nvar _ = r.Errors[0] == api.ErrHeapFull\n")
	write("internal/strange/a.go", "// Package strange is not in the table and so has no place in the order.\npackage strange\n")
	write("tools/go.mod", "module tools\n")
	write("tools/a.go", "package broken because it is not looked at")
	all := sources(t, root)
	require.ElementsMatch(t, []string{
		"internal/api/a.go: may not import internal/base/clock",
		"internal/frontend/cmqhttp/a.go: may not import internal/store/segment",
		"internal/core/queue/a.go: imports os, but the core is a function",
		"internal/node/a.go: may not import internal/sim",
		"internal/strange/a.go: package is not in the table of imports",
	}, badImports(all))
	require.ElementsMatch(t, []string{
		"internal/core/queue/a.go: starts a goroutine, but the core is a function",
		"internal/core/queue/a.go: calls time.Now, but the core is a function",
		"internal/core/queue/a_test.go: calls time.Sleep; tests wait for events and are never skipped",
		"test/faults/a_test.go: waits for time.After in real time; wait for an event, or use testing/synctest",
		"test/faults/switch_test.go: waits for time.After in real time; wait for an event, or use testing/synctest",
		"test/faults/select_test.go: waits for time.After in real time; wait for an event, or use testing/synctest",
		"test/faults/a.go: calls t.Skipf; tests wait for events and are never skipped",
	}, badCalls(all))
	require.Equal(t, []string{"internal/delivery/dispatch/a.go: compares with api.ErrHeapFull by address; use Is"}, badComparisons(all))
	require.Equal(t, []string{"internal/frontend/cmqhttp: package has no comment"}, withoutComment(all))
}
