package meta

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// An audit record gets its old and new values by comparing the command's resource before and after the command. The field names and the
// formatting of values are replicated state. They must not change within a feature level, so they use no String method of another package.

// auditedResource is the state of the resource that a command changes.
type auditedResource struct {
	owner    string // the account that it belongs to; empty for the cluster
	user     string // the name of the user that it is or belongs to
	settings []auditedSetting
}

type auditedSetting struct {
	field string
	value string // only compared; it may be a secret
	shown string
}

func (r *auditedResource) text(field, value string) { r.masked(field, value, value) }

func (r *auditedResource) masked(field, value, shown string) {
	r.settings = append(r.settings, auditedSetting{field, value, shown})
}

func (r *auditedResource) secret(field, value string) {
	r.masked(field, value, choose(value == "", "", api.Mask))
}

func (r *auditedResource) flag(field string, on bool)  { r.text(field, strconv.FormatBool(on)) }
func (r *auditedResource) count(field string, n int)   { r.text(field, strconv.Itoa(n)) }
func (r *auditedResource) large(field string, n int64) { r.text(field, strconv.FormatInt(n, 10)) }

func (r *auditedResource) list(field string, list []string) { r.text(field, strings.Join(list, ",")) }

// seconds appends "Seconds" to the name of the field.
func (r *auditedResource) seconds(field string, d time.Duration) {
	text := strconv.FormatInt(int64(d/time.Second), 10)
	if rest := d.Milliseconds() % 1000; rest > 0 {
		text += strings.TrimRight("."+strconv.FormatInt(1000+rest, 10)[1:], "0")
	}
	r.text(field+"Seconds", text)
}

// timestamp takes Unix milliseconds, or 0 for no time.
func (r *auditedResource) timestamp(field string, millis int64) {
	r.text(field, choose(millis == 0, "", time.UnixMilli(millis).UTC().Format(time.RFC3339)))
}

// entries adds one setting for each entry of a map, in the order of the keys.
func (r *auditedResource) entries(prefix string, m api.TextMap) {
	for key, value := range m.All() {
		r.text(prefix+"."+key, value)
	}
}

func (r *auditedResource) setting(field string) auditedSetting {
	if i := slices.IndexFunc(r.settings, func(s auditedSetting) bool { return s.field == field }); i >= 0 {
		return r.settings[i]
	}
	return auditedSetting{}
}

// withChanges adds to a record the differences between two states of a resource. A state is nil if the resource does not exist. For a
// resource that was created or deleted, settings that are off or 0 are left out.
func withChanges(record api.Audited, before, after *auditedResource) api.Audited {
	modified := before != nil && after != nil
	before, after = cmp.Or(before, &auditedResource{}), cmp.Or(after, &auditedResource{})
	record.Owner, record.TargetUser = cmp.Or(after.owner, before.owner), cmp.Or(after.user, before.user)
	compared := map[string]bool{}
	for _, s := range slices.Concat(after.settings, before.settings) {
		if compared[s.field] {
			continue
		}
		compared[s.field] = true
		old, now := before.setting(s.field), after.setting(s.field)
		if old.value != now.value && (modified || s.shown != "0" && s.shown != "false") {
			record.Changes = append(record.Changes, api.ValueChange{Field: s.field, Old: old.shown, New: now.shown})
		}
	}
	return record
}

// maxAuditRecord keeps a record below the size limit of the ledger's messages.
const maxAuditRecord = 32 << 10

// encodeAuditRecord shortens the longest values until the record fits. If that is not enough, it omits the last changes.
func encodeAuditRecord(r *api.Audited) []byte {
	const shortest = 64
	for limit := maxAuditRecord / 2; ; limit /= 2 {
		record := api.StablePayload(r)
		if len(record) <= maxAuditRecord || len(r.Changes) <= 1 && limit < shortest {
			return record
		}
		if limit < shortest {
			r.Changes = r.Changes[:len(r.Changes)/2]
			r.Changes[len(r.Changes)-1] = api.ValueChange{Field: "…"}
			continue
		}
		for i := range r.Changes {
			c := &r.Changes[i]
			c.Old, c.New = api.Shorten(c.Old, limit), api.Shorten(c.New, limit)
		}
	}
}
