package console

import (
	"crypto/hmac"
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// With Config.IdleTimeout, each session has a second cookie with the time of its user's last request:
//
//	UNIX MILLISECONDS "." HMAC-SHA256 in hex
//
// The HMAC also covers the session's cookie, so every node can enforce the limit without storing anything. A session without a
// valid second cookie has been idle since it began.

// activitySuffix follows the kind of the session in the kind of that cookie.
const activitySuffix = "-active"

func activityCookie(cluster []byte, key *api.AccessKey, sessionCookie string, at int64) string {
	text := strconv.FormatInt(at, 10)
	return text + "." + hex.EncodeToString(signSession(cluster, key, "active "+text, 0, sessionCookie))
}

func (v *pageRequest) recordActivity(kind string, key *api.AccessKey, sessionCookie string, now time.Time) {
	if v.config.IdleTimeout > 0 {
		v.setCookie(kind+activitySuffix, activityCookie(v.sessionKeys()[0], key, sessionCookie, now.UnixMilli()), sessionLifetime)
	}
}

// isIdle reports whether Config.IdleTimeout has ended a valid session.
func (v *pageRequest) isIdle(kind string, key *api.AccessKey, session api.ConsoleSession, now time.Time) bool {
	if v.config.IdleTimeout == 0 {
		return false
	}
	last := time.Unix(session.Expires, 0).Add(-sessionLifetime)
	cookie := v.readCookie(kind + activitySuffix)
	text, _, _ := strings.Cut(cookie, ".")
	at, _ := strconv.ParseInt(text, 10, 64) // a malformed time fails the comparison
	for _, cluster := range v.sessionKeys() {
		if hmac.Equal([]byte(cookie), []byte(activityCookie(cluster, key, v.readCookie(kind), at))) {
			last = time.UnixMilli(at)
		}
	}
	return now.Sub(last) >= v.config.IdleTimeout
}
