package alarm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/opencmq/cmq/internal/api"
)

const (
	maxText    = 500 // bytes of a comment, an advice or a pattern
	maxValue   = 1e15
	maxSilence = 90 * 24 * time.Hour
)

// CheckRule validates a rule.
func CheckRule(r *api.AlarmRule) error {
	if err := cmp.Or(CheckName("rule", r.Name), checkPattern(r.Match), checkPattern(r.Except), CheckText("advice", r.Advice), checkScopes(r)); err != nil {
		return err
	}
	clearAt, unit := *cmp.Or(r.Clear, &r.Threshold), r.Metric.Info().Unit
	switch {
	case !(min(r.Threshold, clearAt) >= 0 && max(r.Threshold, clearAt) <= maxValue):
		return api.Errorf("the threshold must be a number from 0 to %g", maxValue)
	case r.Below && r.Threshold == 0:
		return errors.New("no metric is ever below 0; to detect that a metric has dropped to 0, use a small threshold such as 0.01")
	case beyond(r, clearAt, r.Threshold):
		return api.Errorf("the alarm would clear at %s, where it still fires (%s); move the clear value to the other side of the threshold", unit.Format(clearAt), r.Condition())
	case min(r.ForSeconds, r.ClearForSeconds) < 0 || max(r.ForSeconds, r.ClearForSeconds) > day:
		return errors.New("the durations of a rule must be between 0 and 24 hours")
	case len(r.Channels) > api.MaxAlarmChannels:
		return api.Errorf("a rule can have at most %d channels", api.MaxAlarmChannels)
	}
	return CheckSeverity(r.Severity)
}

// CheckSeverity validates a severity.
func CheckSeverity(s api.Severity) error {
	if s != api.Warning && s != api.Critical {
		return api.Errorf("the severity must be warning or critical, not %.64q", s)
	}
	return nil
}

func checkScopes(r *api.AlarmRule) error {
	if len(r.Scopes) == 0 || r.Metric == 0 {
		return api.Errorf("a rule needs a metric and at least one of the scopes %v", api.Scopes)
	}
	for i, s := range r.Scopes {
		switch err := s.Check(r.Metric); {
		case err != nil:
			return err
		case slices.Index(r.Scopes, s) != i:
			return api.Errorf("scope %s is given twice", s)
		case r.Account != "" && (s == api.ScopeNode || s == api.ScopeCluster):
			return api.Errorf("a %s belongs to no account, so the rule would never fire; omit the account", s)
		case r.Match+r.Except != "" && (s == api.ScopeAccount || s == api.ScopeCluster):
			return api.Errorf("scope %s has no names to match; omit the patterns", s)
		}
	}
	return nil
}

// CheckSilence validates a new silence.
func CheckSilence(s *api.Silence, now time.Time) error {
	if left := s.Until.Sub(now); left <= 0 || left > maxSilence {
		return errors.New("a silence must end in the future, and within 90 days; to stop a rule permanently, disable it")
	}
	return cmp.Or(checkPattern(s.Match), CheckText("comment", s.Comment))
}

// CheckName validates the name of a rule or a channel.
func CheckName(of, name string) error {
	if !api.ValidName(name) {
		return api.Errorf("%.80q cannot name a %s: use up to 64 letters, digits, hyphens and underscores, beginning with a letter", name, of)
	}
	return nil
}

// CheckText validates free text from an operator, such as a comment.
func CheckText(field, text string) error {
	for _, r := range text {
		if unicode.IsControl(r) {
			return fmt.Errorf("the %s has the control character %q; write one line of plain text", field, r)
		}
	}
	if len(text) > maxText {
		return fmt.Errorf("the %s has %d bytes; shorten it to %d", field, len(text), maxText)
	}
	return nil
}

func checkPattern(pattern string) error {
	if len(pattern) > maxText || strings.Trim(api.FoldName(pattern), "abcdefghijklmnopqrstuvwxyz0123456789-_/*,") != "" {
		return api.Errorf("%.80q is not a valid pattern: write names with * for any text and commas between them, such as orders-*,billing", pattern)
	}
	return nil
}
