package main

// bug is a fault that the random test must find. Its name is that of its script.
type bug struct {
	name  string
	rule  string // a pattern for the finding
	edits []edit // revert its fix
}

// edit replaces a text that occurs once in a file. In the replacement, OLD is that text, and REVERTED is true in the
// runs for this bug. So one binary serves all bugs.
type edit struct{ file, old, replacement string }

const (
	never  = "!REVERTED && OLD"
	always = "REVERTED || OLD"
)

// strayShard matches the findings for the shard of a subscription that has no record.
const strayShard = "task never ends|topic does not serve|unlisted subscription takes messages"

var bugs = []bug{
	{"slow-copy", "counted replica lacks messages", []edit{
		{"internal/raft/fetch/fetcher.go", "f.maybeExtend(now, w, send)", never},
		{"internal/raft/fetch/attempt.go", "late.id != a.ID", always},
		{"internal/raft/repair/download.go", "d.task.AbsentAt(d.Index)", always},
		{"internal/raft/maintain/completeness.go", "live == nil", always},
	}},
	{"late-purge", "I1", []edit{
		{"internal/raft/transport/wire.go", "it.call.expires.IsZero()", always},
		{"internal/engine/abandoned.go", "c.req.Call.Kind().Waits()", always},
	}},
	{"deleted-key-behind-cut-link", "deleted key accepted", []edit{
		{"internal/cluster/controller/revocation.go", "!mayRestrict(before, m.Table(), c)", always},
	}},
	{"subscription-is-reopened", "task never ends|listed subscription delivers nothing", []edit{
		{"internal/core/converge/next.go", "r.MayReopen", never},
	}},
	{"subscription-is-dropped-after-unlink", strayShard, []edit{
		{"internal/core/converge/record.go", "len(sites.Former) > 0", never},
	}},
	{"subscription-without-task-is-dropped", strayShard, []edit{
		{"internal/core/converge/next.go", "r.Deleted", never},
		{"internal/core/converge/next.go", "r.Complete", never},
	}},
	{"shard-keeps-old-settings", "setting not in effect", []edit{
		{"internal/core/converge/digest.go", "sum == command.SpecSum(shard.ID, *spec)", always},
	}},
	{"deleted-subscription-stays", strayShard, []edit{
		{"internal/core/converge/record.go", "peer.Number != 0", never},
	}},
}
