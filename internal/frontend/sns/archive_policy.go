package sns

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// ArchivePolicy is a view of the topic's rewind window. Its text is stored too, because tools expect to read back what
// they have given, and because it shows that an SNS client has chosen the window.
const archiveAttribute = api.ArchivePolicyAttribute

const (
	day = 24 * time.Hour
	// timeLayout is the form in which SNS shows a time.
	timeLayout = "2006-01-02T15:04:05.000Z"
	// timeToUse is how long BeginningArchiveTime stays inside the moving window, so that a client can start a replay there.
	timeToUse = time.Minute
)

// ParseArchivePolicy returns the rewind window that an ArchivePolicy asks for. It is 0 for "" and "{}".
func ParseArchivePolicy(text string) (time.Duration, error) {
	if withoutEmptyObject(text) == "" {
		return 0, nil
	}
	var policy struct{ MessageRetentionPeriod json.Number } // accepts a number or a string
	if checkText(archiveAttribute, text, maxValueBytes) != nil || !awscall.DecodeStrictly(text, &policy) {
		return 0, invalid(archiveAttribute, "The value must be a JSON object whose only member is MessageRetentionPeriod, in days.")
	}
	maxDays := api.DefaultLimits().RewindSeconds.Max / int64(day/time.Second)
	days, err := policy.MessageRetentionPeriod.Int64()
	if err != nil || days < 1 || days > maxDays {
		return 0, invalid(archiveAttribute, "MessageRetentionPeriod must be a whole number from 1 to %d, because cmq keeps "+
			"messages for at most %[1]d days.", maxDays)
	}
	return time.Duration(days) * day, nil
}

// readArchivePolicy sets the rewind window. An empty policy leaves it alone; see hasArchivePolicy.
func (s *topicChange) readArchivePolicy(text string) (string, error) {
	window, err := ParseArchivePolicy(text)
	if window == 0 {
		return "", err
	}
	s.RewindSeconds = new(int64(window / time.Second))
	return text, nil
}

// hasArchivePolicy reports whether the topic's window is the one that an SNS client has set. An empty ArchivePolicy turns
// only such a window off. Programs that know nothing about the window send that value, and must not delete the history.
func hasArchivePolicy(t *api.Topic) bool {
	window, _ := ParseArchivePolicy(t.SNS.Stored.Map()[archiveAttribute])
	return window != 0 && window == t.Rewind
}

// archiveInUse refuses the deletion of a topic that has a rewind window, which SNS clients see as an ArchivePolicy. The
// first sentence is that of SNS, because tools search for it.
func archiveInUse(t *api.Topic) *awscall.Error {
	how := "set its ArchivePolicy to {}"
	if !hasArchivePolicy(t) {
		how = "run: cmq topic set " + t.Name + " --rewind 0s"
	}
	return invalidState.With("Invalid state: Cannot delete a topic with an ArchivePolicy. "+
		"First delete its archived messages: %s", how)
}

// showArchive adds the attributes about the rewind window to those that are stored.
func (c call) showArchive(t *api.Topic, all map[string]string) {
	if t.Rewind == 0 {
		delete(all, archiveAttribute)
		return
	}
	if !hasArchivePolicy(t) { // rounded up, so that a client that sets this value deletes nothing
		all[archiveAttribute] = fmt.Sprintf(`{"MessageRetentionPeriod":"%d"}`, int64((t.Rewind+day-1)/day))
	}
	earliest := t.EarliestReplay(c.Now()).Add(min(timeToUse, t.Rewind/10))
	all["BeginningArchiveTime"] = time.UnixMilli(max(earliest.UnixMilli(), t.HistorySince)).UTC().Format(timeLayout)
}
