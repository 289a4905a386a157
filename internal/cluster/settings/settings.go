// Package settings compares a node's configuration with the settings that apply to the whole cluster: its access keys, and the limits
// on queues, topics and subscriptions. A node's configuration is only an input to them. A Checker registers the configured limits
// with the controller, and reports each configured value that is not in effect. It also collects the settings that must agree from
// all nodes, which package drift compares. Package node runs one Checker.
package settings

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Config is what a Checker needs.
type Config struct {
	Self   api.NodeID
	Join   bool        // the node has joined an existing cluster, and uses that cluster's limits
	Quotas meta.Quotas // the cluster-wide limits in this node's configuration
	Key    api.AccessKey
	// Replicas is the setting cluster.replicas.
	Replicas int
	// KeyIDAt and KeySecretAt name the sources of Key's ID and secret, for messages. Empty means "the configuration".
	KeyIDAt, KeySecretAt string
	// DecryptKey returns a stored key with its secret in plaintext, or false if this node cannot decrypt it.
	DecryptKey func(*api.AccessKey) (*api.AccessKey, bool)
	Storage    func() api.NodeStorage                    // describes the encryption of this node's files
	OtherSite  func(context.Context) (drift.Site, error) // collects the settings of the other site, if there is one
	Leads      func() bool                               // reports whether this node leads set 0
	// Shared describes this node's settings that must agree.
	Shared   func() []drift.Setting
	SiteName string
	Network  Network
	Meta     *controller.Meta
	Clock    clock.Clock
	Logger   *slog.Logger
}

// Checker applies and checks the cluster-wide settings of one node. It is safe for concurrent use.
type Checker struct {
	cfg       Config
	done      chan struct{}
	closeDone func() // may be called repeatedly

	differences atomic.Int64 // see Differences
}

// New returns a Checker.
func New(cfg Config) *Checker {
	done := make(chan struct{})
	return &Checker{cfg: cfg, done: done, closeDone: sync.OnceFunc(func() { close(done) })}
}

// Done returns a channel that is closed once Run has applied the settings, or has reported them as not in effect.
func (c *Checker) Done() <-chan struct{} { return c.done }

// Checked reports whether Run has processed the cluster-wide settings of this node's configuration.
func (c *Checker) Checked() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// Run registers the limits of this node's configuration with the controller, and logs the settings that are not in effect.
func (c *Checker) Run(ctx context.Context) {
	var logged []adminapi.UnappliedSetting
	for wait := controller.MinBackoff; ctx.Err() == nil; wait = backoff.Next(wait, controller.MinBackoff, controller.MaxBackoff) {
		changed := c.cfg.Meta.Changed()
		table := c.cfg.Meta.Table()
		if table.Version() == 0 {
			clock.Wait(ctx, c.cfg.Clock, wait, changed)
			continue
		}
		if err := c.setQuotas(ctx, table); err != nil {
			c.cfg.Logger.Debug("this node's configured limits could not be stored in the cluster's metadata yet; retrying", "err", err)
			clock.Wait(ctx, c.cfg.Clock, wait, changed)
			continue
		}
		list := c.Unapplied(c.cfg.Meta.Table())
		for _, u := range list {
			if !slices.Contains(logged, u) {
				c.cfg.Logger.Warn("a setting has no effect: "+u.What, "setting", u.Setting, "do", u.Do)
			}
		}
		logged, wait = list, controller.MinBackoff
		c.closeDone()
		clock.Wait(ctx, c.cfg.Clock, time.Hour, changed)
	}
}

// setQuotas registers this node's configured limits with the controller. A node with Config.Join uses the cluster's limits instead.
func (c *Checker) setQuotas(ctx context.Context, table *meta.Table) error {
	if c.cfg.Join || table.QuotasOf(c.cfg.Self) == c.cfg.Quotas {
		return nil
	}
	return c.cfg.Meta.TryChange(ctx, &meta.SetQuotas{Node: c.cfg.Self, Quotas: c.cfg.Quotas})
}

// Unapplied lists the settings of this node's configuration that are not in effect.
func (c *Checker) Unapplied(table *meta.Table) []adminapi.UnappliedSetting {
	if table.Version() == 0 {
		return nil
	}
	list := c.unappliedQuotas(table)
	if c.cfg.Replicas > table.ReplicationFactor() && !table.ReplicationFactorChosen() {
		list = append(list, adminapi.UnappliedSetting{Setting: "cluster.replicas",
			What: "cluster.replicas is 5 in this node's configuration, but the cluster was created with 3",
			Do:   "The setting applies only to a new cluster. To change this cluster, run: cmq cluster replicas 5."})
	}
	if setting, what := c.KeyProblem(table); what != "" {
		list = append(list, adminapi.UnappliedSetting{Setting: setting, What: what,
			Do: "Put one of the cluster's access keys into the configuration, and into the clients that use the configured key: cmq key list shows the keys, and cmq key create creates one."})
	}
	return list
}

func (c *Checker) unappliedQuotas(table *meta.Table) (list []adminapi.UnappliedSetting) {
	configured, effective := c.cfg.Quotas, table.Quotas()
	// a joining node has no say, or the limits are still being registered
	if c.cfg.Join || table.QuotasOf(c.cfg.Self) != configured {
		return nil
	}
	for _, l := range []struct {
		setting               string
		configured, effective int
		of                    func(meta.Quotas) int
	}{
		{"limits.queues_per_owner", configured.Queues, effective.Queues, func(q meta.Quotas) int { return q.Queues }},
		{"limits.topics_per_owner", configured.Topics, effective.Topics, func(q meta.Quotas) int { return q.Topics }},
		{"limits.subscriptions_per_topic", configured.Subscriptions, effective.Subscriptions, func(q meta.Quotas) int { return q.Subscriptions }},
	} {
		if l.configured == l.effective {
			continue
		}
		u := adminapi.UnappliedSetting{Setting: l.setting,
			What: fmt.Sprintf("%s is %d in this node's configuration, but the cluster uses %d", l.setting, l.configured, l.effective)}
		var nodes []string
		for _, o := range table.Nodes() {
			if l.of(table.QuotasOf(o.ID)) == l.effective {
				nodes = append(nodes, fmt.Sprint(o.ID))
			}
		}
		u.Do = fmt.Sprintf("The cluster uses the largest value of any node, which is that of node %s. "+
			"Set the same value on all nodes.", strings.Join(nodes, ", "))
		list = append(list, u)
	}
	return list
}

// KeyProblem returns the reason why the configured access key is not in effect, and the setting responsible. Both are empty if the
// key works or none is configured.
func (c *Checker) KeyProblem(table *meta.Table) (setting, what string) {
	id := c.cfg.Key.ID
	if id == "" {
		return "", ""
	}
	const first = "; the configured key is used only when a new cluster is bootstrapped"
	idAt, secretAt := cmp.Or(c.cfg.KeyIDAt, "the configuration"), cmp.Or(c.cfg.KeySecretAt, "the configuration")
	key := table.Key(id)
	if key != nil {
		key, _ = c.cfg.DecryptKey(key)
		if key == nil {
			return "", "" // vault.Vault.MissingSecret reports that the key cannot be decrypted
		}
	}
	switch {
	case key == nil:
		return "auth.secret_id", fmt.Sprintf("the cluster has no access key %s, which is in %s%s", id, idAt, first)
	case key.Secret != c.cfg.Key.Secret:
		return "auth.secret_key", fmt.Sprintf("access key %s has a different secret in the cluster than in %s%s", id, secretAt, first)
	case !key.Enabled:
		return "auth.secret_id", fmt.Sprintf("access key %s, which is in %s, is disabled in the cluster", id, idAt)
	}
	return "", ""
}
