package server

import (
	"encoding/json"
	"fmt"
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

func TestAlarmOfANewMetricStaysWithoutItsMetric(t *testing.T) {
	alarms := adminapi.Alarms{Active: []api.Alarm{{Metric: api.MetricActive}, {Metric: api.MetricLost}}}
	got := hideNewMetrics(alarms, func(m api.Metric) bool { return m == api.MetricLost })
	require.Equal(t, []api.Alarm{{Metric: api.MetricActive}, {}}, got.(adminapi.Alarms).Active)
}

func TestCommandOfThePreviousReleaseGetsNoNewMetric(t *testing.T) {
	userAgent := fmt.Sprintf(adminapi.UserAgentFormat, api.FloorLevel)
	body := respondTo(userAgent, &adminapi.ListAlarms.Route, builtInAlarms()).Body.String()
	require.Contains(t, body, `"paused-messages"`)
	require.NotContains(t, body, `"paused"`)
}

func TestBackupCommandBelowTheFloorIsRefused(t *testing.T) {
	for userAgent, want := range map[string]int{
		"cmq (feature level 3)":                                 http.StatusConflict,
		fmt.Sprintf(adminapi.UserAgentFormat, api.FloorLevel-1): http.StatusConflict,
		fmt.Sprintf(adminapi.UserAgentFormat, api.FloorLevel):   http.StatusOK,
		adminapi.UserAgent:                                      http.StatusOK,
		"Go-http-client/1.1":                                    http.StatusOK,
	} {
		w := respondTo(userAgent, &adminapi.GetBackupInfo.Route, adminapi.BackupInfo{Level: api.NewestLevel})
		require.Equal(t, want, w.Code, userAgent)
		if want != http.StatusOK {
			require.Contains(t, w.Body.String(), "use cmq "+api.Level(api.FloorLevel).Release()+" or later")
		}
	}
}
