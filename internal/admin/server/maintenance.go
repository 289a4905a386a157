package server

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// maintenanceTimeout limits how long one request works on an upgrade or on re-encryption. The client repeats the request until all is done.
const maintenanceTimeout = 8 * time.Second

// Maintenance has the operations for upgrades, the encryption of secrets, and backups.
type Maintenance struct {
	// Levels returns the feature levels of the cluster, its nodes and its sets.
	Levels func(context.Context) adminapi.Levels
	// Finalize raises the cluster to the newest level that every node supports. ok is false if Levels.Waits prevents that.
	Finalize func(context.Context) (levels adminapi.Levels, ok bool, err error)

	EncryptionStatus func(*meta.Table) adminapi.EncryptionStatus
	// Reencrypt encrypts secrets with the newest key until all are done or the context ends.
	Reencrypt func(context.Context) error
	// AbandonKey gives up the secrets that are encrypted with a lost key, until all are done or the context ends.
	AbandonKey func(ctx context.Context, fingerprint string) (adminapi.AbandonedKey, error)

	// Identity returns the identity in the node's data directory.
	Identity func() *datadir.Identity
	// Protections returns the value of BackupInfo.Protections.
	Protections func() []string
}

type maintenanceHandlers struct {
	*Node
	Maintenance
	backups backupAudit

	collectSettings func(context.Context) drift.Site
	encrypted       atomic.Pointer[bool] // the latest result of anyNodeEncrypts; nil before the first call

	mu         sync.Mutex
	encrypting []api.NodeID // the nodes that encrypted their files when they last answered; guarded by mu
}

// requireMetadata returns an error until the node has joined its cluster and loaded the metadata.
func (h *maintenanceHandlers) requireMetadata() error {
	err := h.requireCluster()
	if err == nil && h.Meta.Table().Version() == 0 {
		return adminapi.Errorf(adminapi.CodeUnavailable, "this node has not loaded the cluster's metadata yet; try again in a moment")
	}
	return err
}

func (h *maintenanceHandlers) getLevels(ctx context.Context, _ url.Values) (adminapi.Levels, error) {
	ctx, cancel := withTimeout(ctx, maintenanceTimeout)
	defer cancel()
	if err := h.requireMetadata(); err != nil {
		return adminapi.Levels{}, err
	}
	return h.Levels(ctx), nil
}

func (h *maintenanceHandlers) finalizeUpgrade(ctx context.Context, _ *adminapi.None) (adminapi.Levels, error) {
	ctx, cancel := withTimeout(ctx, maintenanceTimeout)
	defer cancel()
	if err := h.requireMetadata(); err != nil {
		return adminapi.Levels{}, err
	}
	levels, ok, err := h.Finalize(ctx)
	switch {
	case err != nil: // never status 409, for which clients expect the levels in the body
		return levels, adminapi.Wrap(adminapi.CodeUnavailable, err)
	case !ok:
		return levels, adminapi.Errorf(adminapi.CodeUpgradeBlocked, "%s", strings.Join(levels.Waits, "; "))
	}
	return levels, nil
}

func (h *maintenanceHandlers) getEncryption(ctx context.Context, _ url.Values) (adminapi.EncryptionStatus, error) {
	ctx, cancel := withTimeout(ctx, maintenanceTimeout)
	defer cancel()
	if err := h.Meta.Sync(ctx); err != nil {
		return adminapi.EncryptionStatus{}, err
	}
	return h.EncryptionStatus(h.Meta.Table()), nil
}

func (h *maintenanceHandlers) reencrypt(ctx context.Context, _ *adminapi.None) (adminapi.EncryptionStatus, error) {
	ctx, cancel := withTimeout(ctx, maintenanceTimeout)
	defer cancel()
	if err := h.Meta.Sync(ctx); err != nil {
		return adminapi.EncryptionStatus{}, err
	}
	if err := h.Reencrypt(ctx); err != nil {
		return adminapi.EncryptionStatus{}, err
	}
	return h.EncryptionStatus(h.Meta.Table()), nil
}

func (h *maintenanceHandlers) abandonKey(ctx context.Context, lost *adminapi.LostKey) (adminapi.AbandonedKey, error) {
	ctx, cancel := withTimeout(ctx, maintenanceTimeout)
	defer cancel()
	if err := h.Meta.Sync(ctx); err != nil {
		return adminapi.AbandonedKey{}, err
	}
	return h.AbandonKey(ctx, lost.Key)
}

func (h *maintenanceHandlers) getBackupInfo(ctx context.Context, _ url.Values) (adminapi.BackupInfo, error) {
	ctx, cancel := withTimeout(ctx, callTimeout)
	defer cancel()
	if err := h.Meta.Sync(ctx); err != nil {
		return adminapi.BackupInfo{}, err
	}
	id, table := h.Identity(), h.Meta.Table()
	if table.Level() < api.FloorLevel { // the manifest must not have a lower level than the data that follows
		return adminapi.BackupInfo{}, adminapi.Errorf(adminapi.CodeUnavailable, "this node is starting")
	}
	info := adminapi.BackupInfo{
		Name: h.Cluster, ID: id.ID.String(), Stamp: id.Stamp.String(), Level: table.Level(), FirstBlock: id.FirstBlock, Protections: h.Protections(),
		IndexOffset: id.IndexOffset,
		Encrypted:   h.anyNodeEncrypts(ctx), EncryptsResponses: true,
	}
	for _, s := range table.Sets() {
		info.Sets = append(info.Sets, s.ID)
	}
	return info, nil
}

// anyNodeEncrypts reports whether a node encrypts its files. For a silent node, its record in the metadata counts,
// and its last answer, because a node that has just begun to encrypt may not have a record yet.
func (h *maintenanceHandlers) anyNodeEncrypts(ctx context.Context) bool {
	site := h.collectSettings(ctx)
	unencrypted := site.Unencrypted()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.encrypting = slices.DeleteFunc(h.encrypting, func(id api.NodeID) bool { return !slices.Contains(site.Unchecked, id) })
	for _, n := range site.Nodes {
		if !slices.Contains(unencrypted, n.ID) {
			h.encrypting = append(h.encrypting, n.ID)
		}
	}
	encrypted := len(h.encrypting) > 0 || site.Encrypts()
	h.encrypted.Store(&encrypted)
	return encrypted
}

var errPlaintextBackup = adminapi.Errorf(adminapi.CodeInvalidRequest,
	"the cluster encrypts its files, so it sends no backup data as plaintext: give the parameter %q",
	adminapi.RecipientParam)

// checkRecipient refuses a malformed public key, and a plaintext response of an encrypted cluster. Every backup begins with getBackupInfo,
// so the other nodes are not asked again for each request.
func (h *maintenanceHandlers) checkRecipient(ctx context.Context, recipient string) error {
	if recipient != "" {
		if _, err := adminapi.EncryptFor(recipient, nil); err != nil {
			return adminapi.Errorf(adminapi.CodeInvalidRequest, "the parameter %q must be an X25519 public key, as 64 hexadecimal digits", adminapi.RecipientParam)
		}
		return nil
	}
	known := h.encrypted.Load()
	if h.Meta.Table().EncryptsFiles() || (known != nil && *known) || (known == nil && h.anyNodeEncrypts(ctx)) {
		return errPlaintextBackup
	}
	return nil
}

// readReplica passes one request of a backup to the leader of a set. The node keeps no state for the backup, so the backup can continue
// through any other node.
func (h *maintenanceHandlers) readReplica(ctx context.Context, query url.Values, message *[]byte) ([]byte, error) {
	id, err := strconv.ParseUint(query.Get("set"), 10, 16)
	backupID, backupIDErr := strconv.ParseUint(query.Get("who"), 10, 64)
	hold, holdErr := time.ParseDuration(cmp.Or(query.Get("apart"), "0"))
	if err != nil || id > uint64(api.MaxSetID) || backupIDErr != nil || holdErr != nil || hold > engine.MaxTransferHold {
		return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, "the parameters \"set\" (a replica set) and \"who\" (a backup id) must be numbers, "+
			"as in %s?set=1&who=18446744073709551615", adminapi.ReadReplica.Path)
	}
	ctx, cancel := withTimeout(ctx, callTimeout)
	defer cancel()
	recipient := query.Get(adminapi.RecipientParam)
	if err := h.checkRecipient(ctx, recipient); err != nil {
		return nil, err
	}
	if err := h.backups.record(ctx, h.Node, backupID); err != nil {
		return nil, err
	}
	reply, err := h.Do(ctx, api.SetID(id), api.Request{Call: &api.AskReplica{RequesterID: backupID, Message: *message, HoldTransfers: hold}})
	switch {
	case err != nil:
		return nil, fmt.Errorf("set %d: %w", id, err)
	case reply.Err != nil:
		return nil, fmt.Errorf("set %d: %w", id, reply.Err)
	case len(reply.Payload) == 0:
		return nil, adminapi.Errorf(adminapi.CodeDataGone, "set %d: %v", id, set.ErrNotPinned)
	case recipient != "":
		return adminapi.EncryptFor(recipient, reply.Payload)
	}
	return reply.Payload, nil
}
