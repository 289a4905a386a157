package meta

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// ErrFormat is wrapped by every error about malformed data.
var ErrFormat = errors.New("malformed metadata")

const (
	// maxString is the maximum length in bytes of a string in a command or snapshot, such as a name, address or key.
	maxString = 1 << 12
	// maxCertificates is the maximum size in bytes of one subscription's certificates. It allows a chain of several large
	// certificates.
	maxCertificates = 64 << 10
)

// form is a codec.Form that also remembers the reason for the first decoding error. A form either writes or reads, so each function
// that takes a form serves as both encoder and decoder of its value.
type form struct {
	codec.Form
	reason string
	level  api.ClusterLevel // of the snapshot that is being written; 0 for data that an older node or the other site may read
}

func newReadForm(data []byte) *form { return &form{Form: codec.FormOf(data)} }

func newWriteForm(b []byte) *form { return &form{Form: codec.Writer(b)} }

func (f *form) fail(why string) {
	if !f.Bad() {
		f.reason = why + ", "
	}
	f.Fail()
}

// end returns the first decoding error, or an error if unread bytes remain.
func (f *form) end() error {
	if err := f.End(); err != nil {
		return fmt.Errorf("%w: %s%w", ErrFormat, f.reason, err)
	}
	return nil
}

// version reads the version byte at the start of a message between nodes, and fails unless it equals known.
func (f *form) version(what string, known byte) error {
	if v := f.Byte(); v != known && !f.Bad() {
		return fmt.Errorf("%w: %s has format version %d, but this program supports only version %d", ErrFormat, what, v, known)
	}
	return nil
}

func unsigned[T ~uint8 | ~uint16 | ~uint32 | ~uint64](f *form, v *T) { codec.Uint(&f.Form, v) }

func signed[T ~int64](f *form, v *T) { codec.Varint(&f.Form, v) }

// intField encodes or decodes an int. Decoding rejects values beyond 32 bits, because int has that size on some machines.
func intField[T ~int](f *form, v *T) {
	n := int64(*v)
	signed(f, &n)
	if f.Writes {
		return
	}
	if n > math.MaxInt32 || n < math.MinInt32 {
		f.fail("number out of range")
		n = 0
	}
	*v = T(n)
}

func boolean(f *form, v *bool) { f.Bool(v) }

func text[T ~string](f *form, v *T) { longText(f, v, maxString) }

func longText[T ~string](f *form, v *T, limit int) {
	s := string(*v)
	f.Text(&s)
	if f.Writes {
		return
	}
	if len(s) > limit {
		f.fail("length of a text")
		s = ""
	}
	*v = T(s)
}

func texts(f *form, list *[]string) {
	for i := range codec.List(&f.Form, list, 1) {
		text(f, &(*list)[i])
	}
	if !f.Writes && len(*list) == 0 {
		*list = nil
	}
}

// timestamp encodes or decodes a time as Unix milliseconds.
func timestamp(f *form, t *time.Time) {
	ms := t.UnixMilli()
	signed(f, &ms)
	if !f.Writes {
		*t = time.UnixMilli(ms).UTC()
	}
}

// optionalTimestamp is like timestamp, but encodes the zero time as 0.
func optionalTimestamp(f *form, t *time.Time) {
	ms := int64(0)
	if !t.IsZero() {
		ms = t.UnixMilli()
	}
	signed(f, &ms)
	if !f.Writes && ms != 0 {
		*t = time.UnixMilli(ms).UTC()
	}
}

func setID(f *form, v *api.SetID) {
	unsigned(f, v)
	if *v > api.MaxSetID {
		f.Fail()
	}
}

// level encodes or decodes a feature level. Decoding rejects a level that this program does not know.
func level(f *form, v *api.ClusterLevel) {
	unsigned(f, v)
	if !f.Writes && (*v < api.FirstLevel || *v > api.NewestLevel) {
		f.fail(fmt.Sprintf("the cluster is at feature level %d, and this program supports levels up to %d: install a newer version of cmq", *v, api.NewestLevel))
		*v = api.FirstLevel
	}
}

// options encodes or decodes a list of optional settings. The list starts with a little-endian bitmap that says which settings are
// present.
type options struct {
	*form
	at    int
	given uint64
	next  int
}

func (f *form) options(size int) options {
	o := options{form: f, at: len(f.Out)}
	for i := range size {
		if f.Writes {
			f.Out = append(f.Out, 0)
		} else {
			o.given |= uint64(f.Byte()) << (8 * i)
		}
	}
	return o
}

// present encodes or decodes the next bit of the bitmap, and returns it. given is ignored when decoding.
func (o *options) present(given bool) bool {
	i := o.next
	o.next++
	if !o.Writes {
		return o.given&(1<<i) != 0
	}
	if given {
		o.Out[o.at+i/8] |= 1 << (i % 8)
	}
	return given
}

// flag encodes or decodes a boolean as the next bit of the bitmap.
func (o *options) flag(v *bool) {
	on := o.present(*v)
	if !o.Writes {
		*v = on
	}
}

// failIfUnknown ends a list. Decoding fails if the bitmap has a bit beyond those that this program knows.
func (o *options) failIfUnknown(what string) {
	if !o.Writes && o.given>>o.next != 0 {
		o.fail("unknown " + what)
	}
}

// failIfEmptyOrUnknown ends a list that is written only if it has a setting. Decoding fails if the bitmap is empty, or has a bit beyond
// the settings that this program knows.
func (o *options) failIfEmptyOrUnknown(what string) {
	if !o.Writes && (o.given == 0 || o.given>>o.next != 0) {
		o.fail("unknown " + what)
	}
}

// option encodes or decodes the next optional setting. A nil pointer means that the setting is absent.
func option[T any](o *options, v **T, valueFields func(*form, *T)) {
	if !o.present(*v != nil) {
		return
	}
	if !o.Writes {
		*v = new(T)
	}
	valueFields(o.form, *v)
}

func node(f *form, n *api.Node) {
	unsigned(f, &n.ID)
	for _, address := range []*string{&n.HTTP, &n.TCP, &n.Peer, &n.Admin} {
		text(f, address)
	}
}

func set(f *form, s *api.Set) {
	setID(f, &s.ID)
	codec.Uints(&f.Form, &s.Replicas)
}

func accessKey(f *form, k *api.AccessKey) {
	text(f, &k.ID)
	text(f, &k.Secret)
	text(f, &k.Owner)
	f.Bool(&k.Enabled)
}

func attributes(f *form, a *api.QueueAttributes) {
	signed(f, &a.MaxMsgHeapNum)
	signed(f, &a.PollingWait)
	signed(f, &a.VisibilityTimeout)
	intField(f, &a.MaxMsgSize)
	signed(f, &a.MsgRetention)
	signed(f, &a.Rewind)
	unsigned(f, &a.DeadLetter.Queue)
	intField(f, &a.DeadLetter.Policy)
	intField(f, &a.DeadLetter.MaxReceiveCount)
	signed(f, &a.DeadLetter.MaxTimeToLive)
	optionalAttributes(f, a)
	signed(f, &a.Transaction.FirstQueryInterval)
	intField(f, &a.Transaction.MaxQueryCount)
	addedAttributes(f, &a.Trace, func() api.SettingTable {
		if f.Writes && a.Delay == 0 && a.Groups == (api.GroupPolicy{}) && a.Dedup == (api.DedupPolicy{}) && a.Backoff == (api.Backoff{}) {
			return nil // these are all attributes of addedAtLevel3
		}
		return addedAtLevel3(a)
	})
	intField(f, &a.MaxInFlight)
}

func queue(f *form, q *api.Queue) {
	unsigned(f, &q.ID)
	text(f, &q.Name)
	text(f, &q.Owner)
	attributes(f, &q.Attributes)
	unsigned(f, &q.Version)
	timestamp(f, &q.Created)
	timestamp(f, &q.Modified)
	for i := range codec.List(&f.Form, &q.Shards, 1) {
		unsigned(f, &q.Shards[i].ID)
		setID(f, &q.Shards[i].Set)
		unsigned(f, &q.Shards[i].Epoch)
	}
}

// queueVersion is the version of a queue's encoding outside of snapshots.
const queueVersion = 3

// EncodeQueue encodes a queue for replies to other nodes: a version (1 byte), then the fields.
func EncodeQueue(q *api.Queue) []byte {
	f := newWriteForm([]byte{queueVersion})
	queue(f, q)
	if q.Placement != (api.Placement{}) || q.Attributes.Site != (api.SitePolicy{}) { // release 0.1.0 cannot read these fields, so they are omitted when zero
		layout(f, q)
		sitePolicy(f, &q.Attributes.Site)
	}
	return f.Out
}

// DecodeQueue reads what EncodeQueue wrote. Errors wrap ErrFormat.
func DecodeQueue(data []byte) (*api.Queue, error) {
	f, q := newReadForm(data), new(api.Queue)
	if err := f.version("queue", queueVersion); err != nil {
		return nil, err
	}
	queue(f, q)
	if f.Len() > 0 {
		layout(f, q)
		sitePolicy(f, &q.Attributes.Site)
	}
	return q, f.end()
}
