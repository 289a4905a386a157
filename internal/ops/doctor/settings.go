package doctor

import "github.com/opencmq/cmq/internal/api/adminapi"

// JudgeSettings reports the settings that differ between nodes or sites. Differences that only change the behavior are notices.
// Queues that ask for encryption in vain are reported at the level unmetEncryption. settings may be nil.
func JudgeSettings(settings *adminapi.Settings, unmetEncryption Level) (warnings, notices []Finding) {
	warnings, notices = judgeDifferences(settings)
	unmet := judgeUnmetEncryption(settings, unmetEncryption)
	if unmetEncryption == Notice {
		return warnings, append(notices, unmet...)
	}
	return append(warnings, unmet...), notices
}

func judgeDifferences(settings *adminapi.Settings) (warnings, notices []Finding) {
	if settings == nil {
		return nil, nil
	}
	for _, d := range settings.Differences {
		if d.Harmful() {
			warnings = append(warnings, Finding{Warning, "cluster", d.What(), d.Means(), d.Do()})
		} else {
			notices = append(notices, Finding{Notice, "cluster", d.What(), d.Means(), d.Do()})
		}
	}
	return warnings, notices
}
