package recoverycmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// backupSource implements backup.Source for a running cluster. Any node forwards a backup's requests to the leaders, and keeps no
// state for the backup. So when the node in use fails, the backup continues through the admin address of another node, unless
// that would give up TLS.
type backupSource struct {
	clusterID datadir.Number
	notify    func(text string)

	recipient   adminapi.Recipient // nodes encrypt their responses for it
	storageKeys []string           // see backup.Cluster

	mu      sync.Mutex
	nodes   []*adminNode // the first is the node that --admin names
	current int          // index of the node in use
}

// adminNode is the admin address of one node.
type adminNode struct {
	*app.Operator
	// verified is set if the address has responded with the cluster's id since its last failure. Another cluster may listen there,
	// for example when --admin is the end of a tunnel. Guarded by backupSource.mu.
	verified bool
	failure  error // the error of the last failed request; guarded by backupSource.mu
}

// openBackupSource asks the node of --admin, which must answer, for the cluster's id and the admin addresses of the other nodes.
func openBackupSource(ctx context.Context, o *app.Operator, say func(string)) (*backupSource, error) {
	cluster, err := describeCluster(ctx, o)
	if err != nil {
		return nil, err
	}
	s := &backupSource{clusterID: cluster.ID, notify: withoutRepeats(say)}
	s.nodes = []*adminNode{{Operator: o, verified: true}}
	s.recipient, err = adminapi.NewRecipient()
	if err != nil {
		return nil, err
	}
	for _, addr := range otherAdmins(ctx, o) {
		s.nodes = append(s.nodes, &adminNode{Operator: o.At(addr)})
	}
	if cluster.Encrypted {
		s.storageKeys = s.collectStorageKeys(ctx)
	}
	return s, nil
}

// withoutRepeats passes each text on once. The requests for a lost set fail at every node in turn, for a minute.
func withoutRepeats(say func(string)) func(string) {
	var said sync.Map
	return func(text string) {
		_, repeated := said.LoadOrStore(text, true)
		if !repeated {
			say(text)
		}
	}
}

// probeTimeout limits the wait for nodes that the backup may never need.
const probeTimeout = 3 * time.Second

// collectStorageKeys returns the fingerprints of the storage keys of the nodes that answer.
func (s *backupSource) collectStorageKeys(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	byNode := make([][]string, len(s.nodes))
	var wg sync.WaitGroup
	for i, node := range s.nodes {
		wg.Go(func() {
			state, err := app.Get(ctx, node.Operator, adminapi.GetState, nil)
			if err == nil && state.StorageEncryption != nil {
				byNode[i] = state.StorageEncryption.Needed
			}
		})
	}
	wg.Wait()
	keys := slices.Concat(byNode...)
	slices.Sort(keys)
	return slices.Compact(keys)
}

// warnAboutSilentNodes names the nodes that could not say whether they encrypt their files. A refusal would leave every
// unencrypted cluster without backups while a node is down.
func (s *backupSource) warnAboutSilentNodes(ctx context.Context) {
	node, _ := s.inUse()
	state, err := app.Get(ctx, node.Operator, adminapi.GetState, nil)
	if err != nil {
		return
	}
	for _, n := range state.Nodes {
		if n.ID != state.Node && (n.Quiet == nil || liveness.Reported(n.Quiet).Down()) {
			s.notify(fmt.Sprintf("node %d does not answer, so it is unknown whether it encrypts its files; "+
				"this backup is not encrypted", n.ID))
		}
	}
}

// describeCluster decodes the response itself, because backup.Cluster has the types of the data directory in place of their texts.
func describeCluster(ctx context.Context, o *app.Operator) (*backup.Cluster, error) {
	var response bytes.Buffer
	err := o.Call(func(c *adminapi.Client) error { return adminapi.GetBackupInfo.Stream(ctx, c, nil, &response) })
	if err != nil {
		return nil, err
	}
	cluster := new(backup.Cluster)
	if err := json.Unmarshal(response.Bytes(), cluster); err != nil || len(cluster.Sets) == 0 {
		return nil, o.NotAdminError()
	}
	return cluster, nil
}

// otherAdmins lists the admin addresses of the other nodes, except those that listen only on the loopback interface of another
// machine. If the node does not report them, the backup runs without failover.
func otherAdmins(ctx context.Context, o *app.Operator) (addrs []string) {
	state, err := app.Get(ctx, o, adminapi.GetState, nil)
	if err != nil {
		return nil
	}
	if o.RequiresTLS() && !state.AdminTLS { // a proxy adds TLS, and may choose another node
		return nil
	}
	for _, n := range state.Nodes {
		if n.Admin != "" && n.ID != state.Node && !(&api.Node{Peer: n.Peer}).IsUnreachableLoopback(n.Admin) {
			addrs = append(addrs, n.Admin)
		}
	}
	return addrs
}

// Cluster implements backup.Source.
func (s *backupSource) Cluster(ctx context.Context) (*backup.Cluster, error) {
	node, _ := s.inUse()
	return s.describe(ctx, node)
}

// describe asks a node to describe its cluster, and verifies that this is the cluster being backed up.
func (s *backupSource) describe(ctx context.Context, node *adminNode) (*backup.Cluster, error) {
	cluster, err := describeCluster(ctx, node.Operator)
	if err == nil && cluster.ID != s.clusterID {
		err = fmt.Errorf("the node belongs to another cluster (id %v, not %v)", cluster.ID, s.clusterID)
	}
	if err != nil {
		return nil, s.failOver(ctx, node, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !node.verified && len(s.nodes) > 1 {
		s.notify("continuing through " + node.Admin)
	}
	node.verified = true
	cluster.StorageKeys = s.storageKeys
	return cluster, nil
}

// Ask implements backup.Source.
func (s *backupSource) Ask(ctx context.Context, id api.SetID, q *api.AskReplica) ([]byte, error) {
	node, verified := s.inUse()
	if !verified {
		if _, err := s.describe(ctx, node); err != nil {
			return nil, err
		}
	}
	query := url.Values{"set": {fmt.Sprintf("%d", id)}, "who": {fmt.Sprintf("%d", q.RequesterID)}, "apart": {q.HoldTransfers.String()}}
	query.Set(adminapi.RecipientParam, s.recipient.PublicKey())
	var answer []byte
	err := node.Call(func(c *adminapi.Client) (err error) {
		answer, err = adminapi.ReadReplica.CallWithQuery(ctx, c.ForTransfer(), query, &q.Message)
		return err
	})
	if err == nil {
		answer, err = s.recipient.Decrypt(answer)
	}
	switch code := adminapi.CodeOf(err); {
	case err == nil:
		return answer, nil
	case code == adminapi.CodeDataGone:
		return nil, fmt.Errorf("set %d: %w (usually the leader has changed, or its disk is nearly full)", id, backup.ErrNotKept)
	}
	return nil, s.failOver(ctx, node, err) // the node may be down, stopping or partitioned from the leader, or a proxy responds in its place
}

func (s *backupSource) inUse() (node *adminNode, verified bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	node = s.nodes[s.current]
	return node, node.verified
}

// failOver selects the next node after a request has failed, unless a concurrent request has done so. It returns an error that makes the backup
// repeat the request, and that says why each node has failed.
func (s *backupSource) failOver(ctx context.Context, failed *adminNode, why error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if failed.verified {
		s.notify(fmt.Sprintf("a request to %s failed, and will be repeated: %s", failed.Admin, strings.SplitN(why.Error(), "\n", 2)[0]))
	}
	failed.verified, failed.failure = false, why
	if s.nodes[s.current] == failed {
		s.current = (s.current + 1) % len(s.nodes)
	}
	reasons := []error{backup.ErrBusy}
	for _, n := range s.nodes {
		if n.failure != nil {
			reasons = append(reasons, fmt.Errorf("%s: %w", n.Admin, n.failure))
		}
	}
	return errors.Join(reasons...)
}
