package console

import (
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// rewindStart is the time from which a queue is rewound, or a subscription replays.
type rewindStart struct {
	asked  time.Time
	back   time.Duration // how long ago asked was, if the user has entered a duration
	window time.Duration // 0 if the user may not see it
}

// readRewindStart reads the field "back".
func (v *pageRequest) readRewindStart(window time.Duration) (rewindStart, error) {
	text := v.formValue("back")
	asked, ok := v.parseTime(text)
	if !ok {
		return rewindStart{}, v.localizedError("bad.moment")
	}
	back, relative := parseDuration(text)
	if !relative {
		return rewindStart{asked: asked, window: window}, nil
	}
	return rewindStart{asked: asked.Truncate(time.Second), back: back, window: window}, nil
}

// followsWindow reports whether the user has entered a duration that fits into the window.
func (s rewindStart) followsWindow() bool { return s.back > 0 && s.back <= s.window }

// at returns the time to use now. A duration that fits into the window stays valid while the window moves on.
func (s rewindStart) at(now time.Time) time.Time {
	if earliest := now.Truncate(time.Second).Add(-s.window); s.followsWindow() && s.asked.Before(earliest) {
		return earliest
	}
	return s.asked
}

// use calls rewind with the time. The start of the window moves each second, so if that was the reason for a refusal,
// it calls once more.
func (s rewindStart) use(now func() time.Time, rewind func(time.Time) error) error {
	from := s.at(now())
	err := rewind(from)
	if later := s.at(now()); later.After(from) && errors.Is(err, api.ErrRewindTime) {
		return rewind(later)
	}
	return err
}

// flagValue returns the start for a command. If that is the start of the window, it returns a duration, because the
// time would have left the window before the user can run the command.
func (s rewindStart) flagValue() string {
	if s.followsWindow() && s.back == s.window {
		return formatShortDuration(int64(s.back / time.Second))
	}
	return formatTimestamp(s.asked)
}

// rewindStartNotices returns what a confirmation adds to the time that it names.
func (v *pageRequest) rewindStartNotices(s rewindStart) []string {
	if !s.followsWindow() {
		return nil
	}
	return []string{v.t("jobs.rewindFollows")}
}
