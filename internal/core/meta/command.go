package meta

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Command is one change of the metadata. Every type of command has a row in commandTable.
type Command interface {
	// fields encodes or decodes the command.
	fields(f *form)
	// execute validates the command and changes the state. State.execute calls it after checking the feature level.
	execute(s *State) Result
}

// Bootstrap creates the cluster. Only the first Bootstrap has an effect, so it is safe to repeat.
type Bootstrap struct {
	Cluster    uint64 // id of the cluster, not 0
	MaxQueues  int    // maximum queues per owner; 0 selects the published limit
	MaxSources int    // maximum queues that share one dead-letter queue; 0 selects the published limit
	Nodes      []api.Node
	Sets       []api.Set // set 0 and the data sets
	Key        api.AccessKey

	MaxTopics        int // maximum topics per owner; 0 selects the published limit
	MaxSubscriptions int // maximum subscriptions per topic; 0 selects the published limit
}

// PutNode adds a node or changes its addresses.
type PutNode struct{ Node api.Node }

// CreateQueue creates a queue. Attributes that Settings omits get the published defaults.
type CreateQueue struct {
	Owner    string
	Name     string
	Settings api.QueueSettings
	Shards   int // 1..api.MaxShards
}

// SetQueue changes the attributes that are present in Settings.
type SetQueue struct {
	Owner    string
	Name     string
	Settings api.QueueSettings
}

// DeleteQueue deletes a queue and creates a task to drop each of its shards.
type DeleteQueue struct {
	Owner, Name string
	// Force deletes the queue even if it is the dead-letter queue of other queues or of subscriptions, and removes their dead-letter
	// policies. It requires featureSQS.
	Force bool
}

// UnbindDeadLetter removes the queue's dead-letter policy.
type UnbindDeadLetter struct{ Owner, Name string }

// CreateTopic creates a topic. Attributes that Settings omits get the published defaults.
type CreateTopic struct {
	Owner    string
	Name     string
	Settings api.TopicSettings
}

// SetTopic changes the attributes that are present in Settings.
type SetTopic struct {
	Owner    string
	Name     string
	Settings api.TopicSettings
}

// DeleteTopic deletes a topic that has no subscriptions. A topic has no shard, so the command creates a task only if the topic's set
// holds state for it: that is, if the topic was relocated, is mirrored or is FIFO.
type DeleteTopic struct {
	Owner, Name string
	// Force also deletes the topic's subscriptions, as Unsubscribe does. It requires featureSNS.
	Force bool
}

// Subscribe creates a subscription. Settings must contain a protocol and an endpoint.
type Subscribe struct {
	Owner    string
	Topic    string
	Name     string
	Settings api.SubscriptionSettings
}

// SetSubscription changes the attributes that are present in Settings.
type SetSubscription struct {
	Owner    string
	Topic    string
	Name     string
	Settings api.SubscriptionSettings
}

// Unsubscribe deletes a subscription and creates a task to drop its shard.
type Unsubscribe struct {
	Owner, Topic, Name string
	// IfExpired refuses the command with api.ErrTopicChanged unless the subscription has been unconfirmed for api.ConfirmationTimeout.
	// It requires featureSNS.
	IfExpired bool
	// If refuses the command unless the condition holds. It requires featureSNS, and cannot be combined with IfExpired.
	If *api.SubscriptionCondition
}

// CompleteTask reports that the shard's set has executed the shard's task up to Version.
type CompleteTask struct {
	Shard   api.ShardID
	Version uint64
}

// RaiseLevel activates a feature level in set 0 for all later commands. It has no effect if that level or a higher one is already active.
// The reconciler in package controller then raises the level of the data sets.
type RaiseLevel struct{ Level api.ClusterLevel }

// commandVersion is the version of the command encoding. A replica that reads a newer version must stop.
const commandVersion = 4

// MaxCommand is the maximum size of an encoded command in bytes. It is large enough for a subscription with the largest filter policy.
const MaxCommand = 1 << 20

// Encode returns the encoding of a command.
//
//	+-------------+----------+----------------------------------+
//	| version (1) | tag (1)  | fields in the order of the type  |
//	+-------------+----------+----------------------------------+
//
// A command has no checksum, because the Batch or peer frame that contains it has one.
func Encode(c Command) []byte {
	f := newWriteForm([]byte{commandVersion, typeOf(c).tag})
	c.fields(f)
	return f.Out
}

// Decode reads what Encode wrote. Errors wrap ErrFormat.
func Decode(data []byte) (Command, error) {
	if len(data) > MaxCommand {
		return nil, fmt.Errorf("%w: a metadata command has %d bytes, but the maximum is %d", ErrFormat, len(data), MaxCommand)
	}
	f := newReadForm(data)
	if err := f.version("command", commandVersion); err != nil {
		return nil, err
	}
	var c Command
	tag := f.Byte()
	if t := typeWithTag(tag); t != nil {
		c = t.create()
		c.fields(f)
	} else {
		f.fail(fmt.Sprintf("unknown command %d", tag))
	}
	if err := f.end(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Bootstrap) fields(f *form) {
	unsigned(f, &c.Cluster)
	intField(f, &c.MaxQueues)
	intField(f, &c.MaxSources)
	for i := range codec.List(&f.Form, &c.Nodes, 5) {
		node(f, &c.Nodes[i])
	}
	for i := range codec.List(&f.Form, &c.Sets, 2) {
		set(f, &c.Sets[i])
	}
	accessKey(f, &c.Key)
	intField(f, &c.MaxTopics)
	intField(f, &c.MaxSubscriptions)
}

func (c *PutNode) fields(f *form) { node(f, &c.Node) }

func (c *CreateQueue) fields(f *form) {
	names(f, &c.Owner, &c.Name)
	queueSettings(f, &c.Settings)
	intField(f, &c.Shards)
}

func (c *SetQueue) fields(f *form) {
	names(f, &c.Owner, &c.Name)
	queueSettings(f, &c.Settings)
}

func (c *DeleteQueue) fields(f *form)      { names(f, &c.Owner, &c.Name) }
func (c *UnbindDeadLetter) fields(f *form) { names(f, &c.Owner, &c.Name) }

func (c *CompleteTask) fields(f *form) {
	unsigned(f, &c.Shard)
	unsigned(f, &c.Version)
}

func (c *PutKey) fields(f *form)    { accessKey(f, &c.Key) }
func (c *DeleteKey) fields(f *form) { text(f, &c.ID) }

func (c *CreateTopic) fields(f *form) {
	names(f, &c.Owner, &c.Name)
	topicSettings(f, &c.Settings)
}

func (c *SetTopic) fields(f *form)    { (*CreateTopic)(c).fields(f) }
func (c *DeleteTopic) fields(f *form) { names(f, &c.Owner, &c.Name) }

func (c *Subscribe) fields(f *form) {
	names(f, &c.Owner, &c.Topic, &c.Name)
	subscriptionSettings(f, &c.Settings)
}

func (c *SetSubscription) fields(f *form) { (*Subscribe)(c).fields(f) }

func (c *Unsubscribe) fields(f *form) {
	names(f, &c.Owner, &c.Topic, &c.Name)
	if c.If == nil { // the tag says whether there is a condition
		return
	}
	if !f.Writes {
		c.If = new(api.SubscriptionCondition) // all commands that are being decoded share the initial value of their row
	}
	subscriptionCondition(f, c.If)
}

func (c *RaiseLevel) fields(f *form) { level(f, &c.Level) }

func names(f *form, list ...*string) {
	for _, name := range list {
		text(f, name)
	}
}
