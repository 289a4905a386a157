package surface

// The grounds on which docs/compatibility.md allows a change.
const (
	saferDefault = "0.5.0, a safer default: the earlier one lost messages; existing queues and topics keep their values"
	sameDefault  = "0.6.0, the default of SNS: the earlier one refused messages; existing topics keep their values"
	moreMessages = "0.6.0, the largest backlog: the earlier default refused messages; existing queues keep their values"
)

// exceptions has the released lines that no longer hold, each with the reason. They stay in their files.
var exceptions = map[string]string{
	"cmq queue create --max-size is 65536 if it is not given":    saferDefault,
	"cmq topic create --retention is 24h0m0s if it is not given": saferDefault,
	"cmq topic create --max-size is 65536 if it is not given":    sameDefault,

	"cmq queue create --max-messages is 100000000 if it is not given": moreMessages,
}
