package console

import "github.com/opencmq/cmq/internal/observe/alarm/runbook"

// Runbook returns the address of an alarm rule's runbook, or "" if it has none. Runbooks are the only links that leave
// the console.
func (v *pageRequest) Runbook(rule string) string { return runbook.URL(rule) }
