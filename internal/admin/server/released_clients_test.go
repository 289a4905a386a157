package server

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/observe/alarm"
)

func respondTo(userAgent string, route *adminapi.Route, response any) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	writeResponse(w, &http.Request{Header: http.Header{"User-Agent": {userAgent}}}, route, response, nil)
	return w
}

func builtInAlarms() (alarms adminapi.Alarms) {
	for _, r := range alarm.Rules(nil, new(api.Sites), api.NewestLevel) {
		alarms.Rules = append(alarms.Rules, adminapi.AlarmRule{AlarmRule: *r})
	}
	return alarms
}

func TestOtherProgramsGetEveryRuleWithItsMetric(t *testing.T) {
	for _, userAgent := range []string{"Go-http-client/1.1", "curl/8.5.0", "", adminapi.UserAgent} {
		var got adminapi.Alarms
		w := respondTo(userAgent, &adminapi.ListAlarms.Route, builtInAlarms())
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &got))
		require.NotEmpty(t, got.Rules)
		for _, r := range got.Rules {
			assert.NotZero(t, r.Metric, "rule %s, for %q", r.Name, userAgent)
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
