package server

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestClientsGetOnlyTheMetricsThatTheyCanDecode(t *testing.T) {
	all := []api.Metric{api.MetricActive, api.MetricFailing, api.MetricLost, api.MetricBlocked}
	for userAgent, want := range map[string][]api.Metric{
		"Go-http-client/1.1":    {api.MetricActive, 0, 0, 0},
		"cmq (feature level 3)": {api.MetricActive, api.MetricFailing, 0, 0},
		adminapi.UserAgent:      all,
		"curl/8.5.0":            all,
	} {
		var alarms adminapi.Alarms
		for _, m := range all {
			alarms.Active = append(alarms.Active, api.Alarm{Metric: m})
		}
		level := levelOfClient(&http.Request{Header: http.Header{"User-Agent": {userAgent}}})
		for i, a := range hideNewMetrics(alarms, level).(adminapi.Alarms).Active {
			require.Equal(t, want[i], a.Metric, userAgent)
		}
	}
}

func TestBackupIsRefusedToAProgramThatCannotCompleteIt(t *testing.T) {
	for _, c := range []struct {
		userAgent string
		cluster   adminapi.BackupInfo
		refusal   string
	}{
		{"cmq (feature level 3)", adminapi.BackupInfo{Level: api.Level3}, ""},
		{"cmq (feature level 3)", adminapi.BackupInfo{Level: api.Level4}, "has feature level 4"},
		{"cmq (feature level 3)", adminapi.BackupInfo{Level: api.Level3, Encrypted: true}, "encrypts its files"},
		{"cmq (feature level 3)", adminapi.BackupInfo{Level: api.Level5}, ""},
		{"cmq (feature level 3)", adminapi.BackupInfo{Level: api.Level5, Encrypted: true}, "encrypts its files"},
		{"cmq (feature level 4)", adminapi.BackupInfo{Level: api.Level5, Encrypted: true}, ""},
		{adminapi.UserAgent, adminapi.BackupInfo{Level: api.NewestLevel + 1}, ""},
		{adminapi.UserAgent, adminapi.BackupInfo{Level: api.NewestLevel, Encrypted: true}, ""},
		{"Go-http-client/1.1", adminapi.BackupInfo{Level: api.NewestLevel}, ""},
	} {
		w := httptest.NewRecorder()
		writeResponse(w, &http.Request{Header: http.Header{"User-Agent": {c.userAgent}}}, &adminapi.GetBackupInfo.Route, c.cluster, nil)
		require.Equal(t, c.refusal == "", w.Code == http.StatusOK, "%+v", c)
		require.Contains(t, w.Body.String(), c.refusal)
	}
}
