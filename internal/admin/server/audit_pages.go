package server

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	defaultAuditPageSize = 100
	maxAuditPageSize     = 1000

	// Limits on the work for one page. The client continues with the cursor.
	maxAuditPeeks    = 128
	maxAuditFetched  = 2048   // records that this node decodes
	maxAuditSearched = 50_000 // records that the ledger's leader has examined
)

// auditCursor is the place from which a page continues toward older records.
type auditCursor struct {
	before   uint64 // only records with a lower number
	position uint64 // in the ledger; the record there is the first to be examined
}

// auditQuery collects one page of audit records.
type auditQuery struct {
	scope scope
	table *meta.Table

	from                         time.Time
	account, only, queue, search string
	word                         string // replaces the result of words, if no client sees the cursor
	limit                        int
	at                           auditCursor

	page adminapi.AuditPage
}

func parseAuditQuery(s scope, table *meta.Table, query url.Values) (q *auditQuery, err error) {
	q = &auditQuery{
		scope: s, table: table, from: time.Unix(0, 0), limit: defaultAuditPageSize, at: auditCursor{math.MaxUint64, math.MaxUint64},
		only: query.Get("only"), queue: query.Get("queue"), search: query.Get("search"),
		page: adminapi.AuditPage{Records: []adminapi.AuditRecord{}},
	}
	q.account, err = s.reportAccount(table, query.Get("account"))
	if err := cmp.Or(err, readCount(query, "limit", &q.limit), readFrom(query, &q.from)); err != nil {
		return nil, err
	}
	if cursor := query.Get("cursor"); cursor != "" {
		if _, err := fmt.Sscanf(cursor, "%x-%x", &q.at.before, &q.at.position); err != nil {
			return nil, badRequest(fmt.Errorf("%.64q is not a cursor; give the value next of the previous page", cursor))
		}
	}
	switch {
	case q.limit < 1 || q.limit > maxAuditPageSize:
		return nil, badRequest(fmt.Errorf("limit must be from 1 to %d, not %d", maxAuditPageSize, q.limit))
	case q.only != "" && !slices.Contains(api.AuditCategories, q.only):
		return nil, badRequest(fmt.Errorf("%.64q is not a category of audit records; use %s", q.only, strings.Join(api.AuditCategories, ", ")))
	case q.queue != "" && q.account == "":
		return nil, badRequest(fmt.Errorf("give the account of queue %.80q", q.queue))
	}
	return q, nil
}

// listAuditRecords reads backward from the cursor: first the records in the outbox of set 0, then the older ones in the ledger. As in
// auditLines, the number of a record decides whether it has been listed, so a transfer between two pages neither repeats nor skips one.
func (h *ledgerHandlers) listAuditRecords(ctx context.Context, query url.Values) (none adminapi.AuditPage, _ error) {
	ctx, cancel := withTimeout(ctx, ledgerReadTimeout)
	defer cancel()
	q, err := parseAuditQuery(scopeOf(ctx), h.Meta.Table(), query)
	if err != nil {
		return none, err
	}
	if err := h.fillAuditPage(ctx, q); err != nil {
		return none, err
	}
	return q.page, nil
}

func (h *ledgerHandlers) fillAuditPage(ctx context.Context, q *auditQuery) error {
	pending, err := h.pendingAuditRecords(ctx)
	if err != nil {
		return err
	}
	for _, msg := range slices.Backward(pending.Messages) {
		if !q.add(msg.Body) {
			return nil
		}
	}
	return h.readAuditBackward(ctx, q)
}

// auditScan goes backward through the ledger's records that contain a word.
type auditScan struct {
	word   string
	bodies [][]byte // fetched, and not examined yet
	// positions has the position of each body, and then the one at which the next peek begins, unless the ledger has ended.
	positions []uint64
}

// readAuditBackward merges the scans of the query's words. A record that several find is listed once, because of its number.
func (h *ledgerHandlers) readAuditBackward(ctx context.Context, q *auditQuery) error {
	ledger := q.table.QueueByID(api.AuditLedger)
	if ledger == nil {
		return nil
	}
	var scans []*auditScan
	for _, word := range q.words() {
		scans = append(scans, &auditScan{word: word, positions: []uint64{q.at.position}})
	}
	var peeks, fetched, searched int
	for len(scans) > 0 {
		s := slices.MaxFunc(scans, func(a, b *auditScan) int { return cmp.Compare(a.positions[0], b.positions[0]) })
		q.at.position = s.positions[0]
		switch {
		case len(s.bodies) > 0:
			if !q.add(s.bodies[0]) {
				return nil
			}
			s.bodies, s.positions = s.bodies[1:], s.positions[1:]
		case peeks >= maxAuditPeeks || fetched >= maxAuditFetched || searched >= len(scans)*maxAuditSearched:
			q.setCursor()
			return nil
		default:
			n, err := h.continueScan(ctx, ledger, q, s)
			if err != nil {
				return err
			}
			peeks++
			fetched += len(s.bodies)
			searched += n
		}
		scans = slices.DeleteFunc(scans, func(s *auditScan) bool { return len(s.positions) == 0 })
	}
	return nil
}

// continueScan fetches more records, and returns how many the ledger's leader has examined.
func (h *ledgerHandlers) continueScan(ctx context.Context, ledger *api.Queue, q *auditQuery, s *auditScan) (int, error) {
	from := &api.Position{Seq: s.positions[0]}
	ask := api.Peek{Max: q.limit + 1, Back: true, From: from, Since: q.from.UnixMilli(), Word: []byte(s.word)}
	messages, result, err := h.peekLedger(ctx, ledger, ask)
	if err != nil {
		return 0, err
	}
	s.positions = nil
	for i := range messages {
		s.bodies, s.positions = append(s.bodies, messages[i].Body), append(s.positions, result.Messages[i].At.Seq)
	}
	if result.Next != nil {
		s.positions = append(s.positions, result.Next.Seq)
	}
	return result.Searched, nil
}

// words returns texts of which every wanted record contains one, so that the ledger's leader can skip the other records. An
// account's search text is not used: the cursor would reveal whether the records of other accounts contain it.
func (q *auditQuery) words() []string {
	switch {
	case q.word != "":
		return []string{q.word}
	case q.account != "":
		return []string{`"` + q.account + `"`}
	case q.search == "" || strings.ContainsAny(q.search, "/ "): // it may match only Target, which is not stored
		return []string{""}
	}
	return []string{strings.ToLower(q.search), `"key":"asia`} // a temporary key may have its subject only encoded or hashed
}

func (q *auditQuery) setCursor() { q.page.Next = fmt.Sprintf("%x-%x", q.at.before, q.at.position) }

// add adds a record to the page if it is wanted. It returns false if the page is complete.
func (q *auditQuery) add(line []byte) bool {
	stored, err := api.ReadPayload[api.Audited](line)
	if err != nil || stored.Number >= q.at.before {
		return true
	}
	if r := q.view(stored); q.wants(&r) {
		if len(q.page.Records) == q.limit {
			q.setCursor()
			return false
		}
		q.page.Records = append(q.page.Records, r)
	}
	q.at.before = stored.Number
	return true
}

func (q *auditQuery) wants(r *adminapi.AuditRecord) bool {
	return r.Time >= auditTime(q.from) && (q.account == "" || r.Account == q.account || r.Owner == q.account || isSharedWith(r, q.account)) &&
		(q.only == "" || r.Category() == q.only) && (q.queue == "" || q.isAboutQueue(r)) &&
		(q.search == "" || mentions(r, q.search))
}

// mentions reports whether a record contains the text, in any case, or has a temporary key of that subject.
func mentions(r *adminapi.AuditRecord, text string) bool {
	if id, ok := api.ParseTemporaryID(r.Key); ok && id.BelongsTo(text) {
		return true
	}
	if strings.Contains(strings.ToLower(r.CallerName()), strings.ToLower(text)) {
		return true
	}
	record, quoted := bytes.ToLower(api.Payload(r)), bytes.ToLower(api.Payload(text))
	return bytes.Contains(record, quoted[1:len(quoted)-1]) || bytes.Contains(record, bytes.ToLower([]byte(text)))
}

// isSharedWith reports whether a record is about a share or an offer that the account receives.
func isSharedWith(r *adminapi.AuditRecord, account string) bool {
	return slices.ContainsFunc(r.Changes, func(c api.ValueChange) bool { return c.Field == "with" && cmp.Or(c.New, c.Old) == account })
}

func (q *auditQuery) isAboutQueue(r *adminapi.AuditRecord) bool {
	rest, isQueue := strings.CutPrefix(r.On, "queue ")
	name, _, _ := strings.Cut(rest, " ")
	if !strings.Contains(name, "/") { // a refusal has the name that the caller has used in its own account
		name = r.Account + "/" + name
	}
	return isQueue && strings.EqualFold(name, q.account+"/"+q.queue)
}

// view returns a record as the caller may see it. An account sees that an operator or another account has acted on its resources, but
// gets only the number of that account: no name, user, key or address.
func (q *auditQuery) view(stored api.Audited) adminapi.AuditRecord {
	r := adminapi.AuditRecord{Audited: stored}
	r.AccountName, r.UserName = cmp.Or(r.AccountName, q.table.AccountName(r.Account)), cmp.Or(r.UserName, q.table.UserName(r.User))
	if !q.scope.isOperator() {
		r.Previous = "" // the hash of a record that may belong to another account
	}
	if !q.scope.includes(r.Account) {
		r.AccountName, r.UserName = "", ""
		if r.Account != "" { // a wrong signature and an SNS link have no account
			r.Actor = api.Actor{Account: r.Account}
		}
	}
	if !q.scope.includes(r.Owner) {
		r.OwnerName = ""
	}
	r.Subject = r.DeriveSubject() // older records lack it, and it is hidden with the key
	r.Target, r.Destination = q.target(&r.Audited), q.destination(&r.Audited)
	return r
}

// destination returns the destination of the SNS subscription that a record is about. The name of such a subscription is derived from its
// destination, so the current subscription of that name has the same one. The records of its creation and deletion have it as a change.
func (q *auditQuery) destination(r *api.Audited) string {
	path, isSubscription := strings.CutPrefix(r.On, "subscription ")
	names := strings.Split(path, "/")
	if !isSubscription || len(names) != 3 || !q.scope.includes(names[0]) {
		return ""
	}
	if topic := q.table.Topic(names[0], names[1]); topic != nil {
		if s := q.table.Subscription(topic.ID, names[2]); s != nil {
			return s.Destination()
		}
	}
	values := make(map[string]string)
	for _, c := range r.Changes {
		values[c.Field] = cmp.Or(c.New, c.Old)
	}
	if values["confirmation"] == "" { // only SNS subscriptions have it
		return ""
	}
	if values["protocol"] == string(api.ProtocolQueue) {
		return "queue " + values["endpoint"]
	}
	return values["endpoint"]
}

// target replaces the numbers of accounts and users in a record's resource by their names.
func (q *auditQuery) target(r *api.Audited) string {
	words := strings.Split(r.On, " ")
	for i := 1; i < len(words); i++ {
		end := strings.IndexAny(words[i]+",", "/,")
		number, rest := words[i][:end], words[i][end:]
		switch kind := words[i-1]; {
		case kind == "user" && (r.TargetUser != "" || q.scope.isOperator()):
			words[i] = cmp.Or(r.TargetUser, q.table.UserName(number), number) + rest
		case (kind == "account" || kind == "of" || kind == "with" || strings.HasPrefix(rest, "/")) && q.scope.includes(number):
			words[i] = cmp.Or(q.table.AccountName(number), number) + rest
		}
	}
	if len(words) == 2 && words[0] == "key" && r.TargetUser != "" {
		words = append(words, "of user", r.TargetUser)
	}
	return strings.Join(words, " ")
}
