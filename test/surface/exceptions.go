package surface

// The grounds on which docs/compatibility.md allows a change.
const (
	saferDefault  = "0.5.0, a safer default: the earlier one lost messages; existing queues and topics keep their values"
	exportedPause = "0.5.0, a corrected result: applying an export ended a pause; the show commands still give the value"
)

// exceptions has the released lines that no longer hold, each with the reason. They stay in their files.
var exceptions = map[string]string{
	"cmq queue create --max-size is 65536 if it is not given":    saferDefault,
	"cmq topic create --retention is 24h0m0s if it is not given": saferDefault,

	"cmq export gives queues.dead.paused true or false":              exportedPause,
	"cmq export gives queues.old.paused true or false":               exportedPause,
	"cmq export gives queues.q.paused true or false":                 exportedPause,
	"cmq export gives queues.tx.paused true or false":                exportedPause,
	"cmq export gives topics.t.subscriptions.s.paused true or false": exportedPause,
}
