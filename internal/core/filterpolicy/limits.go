package filterpolicy

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// MayExceedLimits is a quick test whether a body needs CheckLimits. A body that fails it is not nested too deeply, and has so few values
// that only a policy with more than 1,000 keys and conditions in its alternatives could reach maxSteps.
func MayExceedLimits(body []byte) bool {
	return bytes.Count(body, []byte(","))+bytes.Count(body, []byte("["))+bytes.Count(body, []byte("{")) >= maxNesting
}

// CheckLimits returns an error if Match would reject the message because it is nested too deeply or needs too many comparisons.
func (p *Policy) CheckLimits(m *Message) error {
	if len(p.alternatives) == 0 {
		return nil
	}
	root, err := p.root(m)
	if errors.Is(err, errNesting) {
		return errNesting
	}
	var e evaluation
	if err == nil && !slices.ContainsFunc(p.alternatives, func(r *rule) bool { return e.match(r, root) }) && e.steps > maxSteps {
		return fmt.Errorf("its arrays are too long: the policy needs more than %d comparisons", maxSteps)
	}
	return nil
}
