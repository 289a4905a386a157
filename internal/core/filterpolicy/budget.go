package filterpolicy

import (
	"fmt"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// MaxSteps limits the work of one request on filter policies: of reading its messages and applying all policies to them, or of parsing
// a policy. A replica set serves no other request meanwhile. The costs below make a step take about 5 ns or less; BenchmarkCostliest
// measures that.
//
// Steps are not a replicated rule. The leader counts them before it proposes a publish, and replicas apply whatever is in the log.
const MaxSteps = 5_000_000

// MaxMemory bounds the memory that is allocated for parsing a new policy and reading messages within one Budget.
const MaxMemory = 48 << 20

// MemoryFor is like MaxMemory for texts with this many bytes together.
func MemoryFor(bytes int) int {
	const perByte = 512 // in a dotted key, one byte can be a level of the tree
	return min(bytes, MaxMemory/perByte) * perByte
}

// The costs of the operations, in steps. A comparison of a value with a condition costs one step, plus what its operator adds.
const (
	stepsPerByte       = 1    // of JSON text
	stepsPerValue      = 16   // of JSON text, including its node
	stepsPerEscaped    = 64   // a JSON string with escapes, beside two steps for each byte
	stepsPerLongNumber = 160  // a number that needs more than one exact floating-point operation
	stepsPerDigit      = 16   // of a number with more than 19 digits, but without an exponent
	stepsPerHardNumber = 8000 // a number that may need arithmetic with hundreds of digits
	stepsPerField      = 8    // of a message, each time that it is copied or compared for sorting
	stepsPerLookup     = 5    // of a key in a message or of a value in a list, beside the bytes compared
	stepsPerTest       = 3    // applying a test to a value, beside its conditions
	stepsPerAddress    = 64   // parsing an IP address
	stepsPerKey        = 100  // of a policy that is being parsed; each part of a dotted key counts
	stepsPerExcluded   = 24   // a value in the list of anything-but, in a policy that is being parsed
	stepsPerCandidate  = 3    // a position at which a search compares its word
	bytesPerCount      = 3    // of a text whose bytes are counted, for one step
	bytesPerStep       = 64   // that are compared for equality
	skipsPerStep       = 4    // keys and tests of other alternatives that are passed over
)

// Budget counts the steps of one request. The zero Budget has no limit.
type Budget struct {
	limited bool
	steps   int64
	body    error // why a policy could not be applied to a body

	counts map[*value]*byteCounts // of the long texts that were searched

	tooManyRules bool // in a new policy
}

// NewBudget returns a Budget of MaxSteps. When it is used up, policies stop early and their results mean nothing: the caller must check Err.
func NewBudget() *Budget { return &Budget{limited: true} }

// Steps returns the steps that were spent. The operation that exceeded the limit was not executed, and counts only up to the limit.
func (b *Budget) Steps() int { return int(min(b.steps, MaxSteps)) }

// spend must be called before the work is done. It returns false if the work must not be done.
func (b *Budget) spend(steps int64) bool {
	b.steps += steps
	return !b.exhausted()
}

func (b *Budget) exhausted() bool { return b.limited && b.steps > MaxSteps }

var errExhausted = fmt.Errorf("it needs more than %d steps", MaxSteps)

// Err returns the refusal for messages to which the policies could not be applied within the limits, or nil. A replica would treat a body
// that exceeds a limit as a mismatch, and the subscription would miss the message without an error.
func (b *Budget) Err() *api.Error {
	switch {
	case b.exhausted():
		return api.ErrUnsupported("applying the filter policies to the messages of this request needs more than the limit of %d steps; "+
			"publish fewer or smaller messages at once, or filter by attributes instead of long texts and arrays", MaxSteps)
	case b.body != nil:
		return api.ErrUnsupported("a filter policy of the topic cannot be applied to the body of a message: %v", b.body)
	}
	return nil
}

// stepsToConvert returns the cost of strconv.ParseFloat.
func stepsToConvert(number string) int64 {
	const exactDigits, fastDigits = 15, 19
	const plainLength = 80 // any integer of 256 bits fits
	mantissa, exponent := number, ""
	if i := strings.IndexAny(number, "eE"); i >= 0 {
		mantissa, exponent = number[:i], strings.TrimLeft(number[i+1:], "+-0")
	}
	switch digits := len(strings.TrimLeft(mantissa, "+-0.")); {
	case digits > fastDigits+len(".") && exponent == "" && len(number) <= plainLength:
		return stepsPerDigit * int64(len(number))
	case digits > fastDigits+len(".") || len(exponent) > 2 || len(mantissa) > 2*fastDigits:
		return stepsPerHardNumber + int64(len(number))
	case digits > exactDigits || exponent != "":
		return stepsPerLongNumber
	}
	return stepsPerLookup
}
