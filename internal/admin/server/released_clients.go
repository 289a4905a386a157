package server

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// levelOfClient returns the feature level of the command line that has sent a request; see adminapi.UserAgent. Other
// programs get the newest level.
func levelOfClient(r *http.Request) api.ProgramLevel {
	var level api.ProgramLevel
	if _, err := fmt.Sscanf(r.UserAgent(), adminapi.UserAgentFormat, &level); err != nil {
		return api.NewestLevel
	}
	return level
}

// checkBackupProgram refuses the first request of a backup that the command line of an earlier level could not
// complete. That program parses the snapshots of the data sets, and gets stand-ins for them only from api.FeatureCopyLists
// on. Release 0.2.0 is not refused, because it cannot be told from other programs in Go.
func checkBackupProgram(info adminapi.BackupInfo, level api.ProgramLevel) error {
	switch {
	case level <= api.Level2:
		return nil
	case level < api.ProgramLevel(info.Level) && info.Level < api.ClusterLevel(api.FeatureCopyLists):
		return adminapi.Errorf(adminapi.CodeConflict, "the cluster has feature level %d, and this program can back up only levels up to %d: "+
			"use cmq %s or later for the backup, or finalize the upgrade to %s",
			info.Level, level, info.Level.Release(), api.Level(api.FeatureCopyLists).Release())
	case level < api.FeatureStorageEncryption && info.Encrypted:
		return errPlaintextBackup
	}
	return nil
}

// hideNewMetrics changes a response so that the command line of an earlier level can decode it. That program rejects a whole response if it has
// the name of an unknown metric, but accepts an empty name. Alarms and rules stay in the response, so that an operator misses no alarm.
func hideNewMetrics(response any, level api.ProgramLevel) any {
	isNew := func(m api.Metric) bool { return !m.AvailableAt(api.ClusterLevel(level)) }
	hide := func(m *api.Metric) {
		if isNew(*m) {
			*m = 0
		}
	}
	switch r := response.(type) {
	case adminapi.Alarms:
		for i := range r.Active {
			hide(&r.Active[i].Metric)
		}
		for i := range r.Rules {
			hide(&r.Rules[i].Metric)
		}
	case adminapi.AlarmEvents:
		for i := range r.Events {
			hide(&r.Events[i].Alarm.Metric)
		}
	case api.History:
		r.Series = slices.DeleteFunc(r.Series, func(s api.Series) bool { return isNew(s.Metric) })
		return r
	}
	return response
}
