package alarm

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestCertificateIsJudgedByItsLifetime(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, row := range map[string]struct {
		lifetime, left   int // days
		countsDown, soon bool
	}{
		"short and new":             {6, 6, false, false},
		"short and due for renewal": {6, 2, false, false},
		"short and not renewed":     {6, 1, true, true},
		"expired":                   {6, -1, true, true},
		"a month, due for renewal":  {30, 10, false, false},
		"a year, new":               {365, 365, true, false},
		"a year, in its last month": {365, 15, true, false},
		"a year, in its last weeks": {365, 13, true, true},
	} {
		expires := now.AddDate(0, 0, row.left)
		begins := expires.AddDate(0, 0, -row.lifetime)
		require.Equal(t, row.countsDown, CertificateCountsDown(begins, expires, now), name)
		require.Equal(t, row.soon, CertificateExpiresSoon(begins, expires, now), name)
	}
}

func TestOperatorsThresholdAppliesToAShortLivedCertificate(t *testing.T) {
	for name, row := range map[string]struct {
		change   func(*api.AlarmRule)
		violates bool
	}{
		"only another severity": {func(r *api.AlarmRule) { r.Severity = api.Critical }, false},
		"a threshold, reached":  {func(r *api.AlarmRule) { r.Threshold = 4 * day }, true},
		"not reached":           {func(r *api.AlarmRule) { r.Threshold = 2 * day }, false},
		"another rule":          {func(r *api.AlarmRule) { r.Name = "own" }, true},
		"for another node":      {func(r *api.AlarmRule) { r.Name, r.Match = "own", "2" }, false},
		"disabled":              {func(r *api.AlarmRule) { r.Name, r.Disabled = "own", true }, false},
	} {
		rule := Find(builtIn(), "certificate-expiring")
		row.change(rule)
		require.Equal(t, row.violates, CertificateViolates([]*api.AlarmRule{rule}, 1, 3*day), name)
	}
}
