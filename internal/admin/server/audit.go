package server

import (
	"bytes"
	"context"
	"net/url"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func (h *ledgerHandlers) getAuditLog(ctx context.Context, query url.Values) (log []byte, err error) {
	ctx, cancel := withTimeout(ctx, ledgerReadTimeout)
	defer cancel()
	from := time.Unix(0, 0)
	if err := readFrom(query, &from); err != nil {
		return nil, err
	}
	lines, err := h.auditLines(ctx, from)
	if err != nil || len(lines) == 0 {
		return nil, err
	}
	return bytes.Join(append(lines, nil), []byte{'\n'}), nil // every line ends with a newline
}

// auditLines returns the audit records since from. New records wait in the outbox of set 0 until they are transferred to the audit
// ledger. The outbox is read first, and its reply gives the number of its first record. Only older records are then taken from the
// ledger, so no record is missed or listed twice.
func (h *ledgerHandlers) auditLines(ctx context.Context, from time.Time) (lines [][]byte, err error) {
	pending, err := h.pendingAuditRecords(ctx)
	if err != nil {
		return nil, err
	}
	add := func(body []byte) {
		if record, err := api.ReadPayload[api.Audited](body); err == nil && record.Time >= auditTime(from) {
			lines = append(lines, body)
		}
	}
	err = h.readLedger(ctx, api.AuditLedger, from, func(_ api.SetID, msg *api.Message) {
		if record, err := api.ReadPayload[api.Audited](msg.Body); err == nil && record.Number < pending.FirstTransfer {
			add(msg.Body)
		}
	})
	for i := range pending.Messages {
		add(pending.Messages[i].Body)
	}
	return lines, err
}

// pendingAuditRecords returns the records in the outbox of set 0. Reply.FirstTransfer is the number of the first.
func (h *ledgerHandlers) pendingAuditRecords(ctx context.Context) (*api.Reply, error) {
	return h.Do(ctx, api.ControllerSet, api.Request{Shard: api.AuditLedger.Outbox(api.ControllerSet), Call: &api.TransferList{Max: 1 << 30}})
}

// auditTime formats a time like api.Audited.Time, so that the texts can be compared.
func auditTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// readFrom parses the parameter "from" into to. A missing parameter leaves to unchanged.
func readFrom(query url.Values, to *time.Time) (err error) {
	if text := query.Get("from"); text != "" {
		*to, err = time.Parse(time.RFC3339, text)
		if err != nil {
			return adminapi.Errorf(adminapi.CodeInvalidRequest, "the parameter \"from\" must be a time in RFC 3339 format, "+
				"such as 2026-01-31T18:00:00Z, not %q", text)
		}
	}
	return nil
}
