package httpapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/cmq"
)

// cloudQueue is a queue in answers of API 3.0.
type cloudQueue struct {
	QueueID             string `json:"QueueId"`
	QueueName           string
	MaxMsgHeapNum       int64
	PollingWaitSeconds  int64
	MsgRetentionSeconds int64
	VisibilityTimeout   int64
	MaxMsgSize          int
	RewindSeconds       int64
	CreateTime          int64
	LastModifyTime      int64
	ActiveMsgNum        int64
	InactiveMsgNum      int64
	DelayMsgNum         int64
	RewindMsgNum        int64
	MinMsgTime          int64
	MaxDelaySeconds     int64
	Qps, Bps            int64
	Transaction         bool
	Trace               bool
	CreateUin           int64
	DeadLetterSource    []namedQueue
	DeadLetterPolicy    *cloudPolicy
	TransactionPolicy   *struct{ FirstQueryInterval, MaxQueryCount int64 }
	Tags                []struct{}
	Status              int `json:",omitempty"` // 1: it works
	siteWords
}

type cloudPolicy struct {
	DeadLetterQueueName string
	DeadLetterQueue     string
	Policy              int
	MaxTimeToLive       int64
	MaxReceiveCount     int64
}

type namedQueue struct {
	QueueID   string `json:"QueueId"`
	QueueName string
}

// cloudTopic is a topic in answers of API 3.0.
type cloudTopic struct {
	TopicID             string `json:"TopicId"`
	TopicName           string
	MsgRetentionSeconds int64
	MaxMsgSize          int
	Qps                 int64
	FilterType          int
	CreateTime          int64
	LastModifyTime      int64
	MsgCount            int64
	CreateUin           int64
	Tags                []struct{}
	Trace               bool
	Status              int `json:",omitempty"`
	siteWords
}

// cloudSubscription is a subscription in answers of API 3.0.
type cloudSubscription struct {
	SubscriptionName    string
	SubscriptionID      string `json:"SubscriptionId"`
	TopicOwner          int64
	MsgCount            int64
	CreateTime          int64
	LastModifyTime      int64
	BindingKey          []string
	Endpoint            string
	FilterTags          []string
	Protocol            string
	NotifyStrategy      string
	NotifyContentFormat string
}

// cloudPage reads which part of a list is wanted, and a filter of that name.
func (c *call) cloudPage(given cloudParams, filter string) (offset, limit int, search string, err error) {
	number := func(name string, missing int64, in cmq.Range) int {
		text, is := given.take(name)
		if !is || err != nil {
			return int(missing)
		}
		n, wrong := strconv.ParseInt(text, 10, 32)
		if wrong != nil || !in.Holds(n) {
			err = cmq.ErrParameterRange(name)
		}
		return int(n)
	}
	offset = number("Offset", 0, cmq.Range{Min: 0, Max: 1 << 30})
	limit = number("Limit", c.door.config.Limits.DefaultListLimit, c.door.config.Limits.ListLimit)
	if name, is := given.take("Filters.0.Name"); is {
		if name != filter {
			return 0, 0, "", &cloudError{"InvalidParameterValue", "the only filter is " + filter}
		}
		search, _ = given.take("Filters.0.Values.0")
	}
	return offset, limit, search, err
}

// when gives a time in seconds for CMQ, and in milliseconds for TDMQ.
func (c *call) when(t time.Time) int64 {
	if c.cloud.version == "2019-03-04" {
		return max(0, t.Unix())
	}
	return max(0, t.UnixMilli())
}

// status is a field that only TDMQ has.
func (c *call) status() int {
	if c.cloud.version == "2019-03-04" {
		return 0
	}
	return 1
}

func number(owner string) int64 {
	n, _ := strconv.ParseInt(owner, 10, 64) // others have none
	return n
}

func (c *call) cloudQueue(ctx context.Context, name string) (*cloudQueue, error) {
	queue, err := c.on(name, "")
	if err != nil {
		return nil, err
	}
	q, s, err := c.backend().QueueAttributes(ctx, queue)
	if err != nil {
		return nil, err
	}
	_, sources, err := c.backend().DeadLetterSources(ctx, queue, "", 0, int(c.door.config.Limits.ListLimit.Max))
	if err != nil {
		return nil, err
	}
	a := &q.Attributes
	out := &cloudQueue{
		QueueID: q.ID.String(), QueueName: q.Name, MaxMsgHeapNum: a.MaxMsgHeapNum, PollingWaitSeconds: whole(a.PollingWait), MsgRetentionSeconds: whole(a.MsgRetention),
		VisibilityTimeout: whole(a.VisibilityTimeout), MaxMsgSize: a.MaxMsgSize, RewindSeconds: whole(a.Rewind), CreateTime: c.when(q.Created), LastModifyTime: c.when(q.Modified),
		ActiveMsgNum: s.Active, InactiveMsgNum: s.Inactive, DelayMsgNum: s.Delayed, RewindMsgNum: s.Rewindable, MinMsgTime: max(0, s.MinMsgTime.Unix()),
		MaxDelaySeconds: c.door.config.Limits.DelaySeconds.Max, Transaction: a.Transaction.On, Trace: a.Trace, CreateUin: number(cmp.Or(q.Creator, q.Owner)), DeadLetterSource: named(sources), Tags: []struct{}{}, Status: c.status(),
		siteWords: siteWordsOf(a.Site),
	}
	if d := &a.DeadLetter; d.Queue != 0 {
		out.DeadLetterPolicy = &cloudPolicy{q.DeadLetterName, q.DeadLetterName, d.Policy, whole(d.MaxTimeToLive), int64(d.MaxReceiveCount)}
	}
	if t := &a.Transaction; t.On {
		out.TransactionPolicy = &struct{ FirstQueryInterval, MaxQueryCount int64 }{whole(t.FirstQueryInterval), int64(t.MaxQueryCount)}
	}
	return out, nil
}

func whole(d time.Duration) int64 { return int64(d / time.Second) }

func named(queues []*cmq.Queue) []namedQueue {
	list := []namedQueue{}
	for _, q := range queues {
		list = append(list, namedQueue{q.ID.String(), q.Name})
	}
	return list
}

// cloudQueues gives a part of the list of queues, or those with exactly these names.
func (c *call) cloudQueues(ctx context.Context, search string, exact []string, offset, limit int) (total int, list []*cloudQueue, err error) {
	total, list = len(exact), []*cloudQueue{}
	if exact == nil {
		all, err := c.all()
		if err != nil {
			return 0, nil, err
		}
		var queues []*cmq.Queue
		if total, queues, err = c.backend().ListQueues(ctx, all, search, offset, limit); err != nil {
			return 0, nil, err
		}
		for _, q := range queues {
			exact = append(exact, q.Name)
		}
	}
	for _, name := range exact {
		switch q, err := c.cloudQueue(ctx, name); {
		case errors.Is(err, cmq.ErrQueueNotExist):
			total--
		case err != nil:
			return 0, nil, err
		default:
			list = append(list, q)
		}
	}
	return total, list, nil
}

func (c *call) describeQueueDetail(ctx context.Context, given cloudParams) (any, error) {
	offset, limit, search, err := c.cloudPage(given, "QueueName")
	if err != nil {
		return nil, err
	}
	var exact []string
	if name, _ := given.take("QueueName"); name != "" {
		exact = []string{name}
	}
	total, list, err := c.cloudQueues(ctx, search, exact, offset, limit)
	return struct {
		TotalCount int
		QueueSet   []*cloudQueue
	}{total, list}, err
}

func (c *call) describeCmqQueues(ctx context.Context, given cloudParams) (any, error) {
	offset, limit, search, err := c.cloudPage(given, "QueueName")
	if err != nil {
		return nil, err
	}
	if name, _ := given.take("QueueName"); name != "" {
		search = name
	}
	total, list, err := c.cloudQueues(ctx, search, given.all("QueueNameList"), offset, limit)
	return struct {
		TotalCount int
		QueueList  []*cloudQueue
	}{total, list}, err
}

func (c *call) describeCmqQueue(ctx context.Context, given cloudParams) (any, error) {
	name, is := given.take("QueueName")
	if !is {
		return nil, cmq.ErrParameterMissing("QueueName")
	}
	q, err := c.cloudQueue(ctx, name)
	return struct{ QueueDescribe *cloudQueue }{q}, err
}

func (c *call) describeSources(ctx context.Context, given cloudParams) (any, error) {
	name, is := given.take("DeadLetterQueueName")
	if !is {
		return nil, cmq.ErrParameterMissing("DeadLetterQueueName")
	}
	offset, limit, search, err := c.cloudPage(given, "SourceQueueName")
	if err != nil {
		return nil, err
	}
	if source, _ := given.take("SourceQueueName"); source != "" {
		search = source
	}
	queue, err := c.on(name, "")
	if err != nil {
		return nil, err
	}
	total, queues, err := c.backend().DeadLetterSources(ctx, queue, search, offset, limit)
	return struct {
		TotalCount int
		QueueSet   []namedQueue
	}{total, named(queues)}, err
}

func (c *call) cloudTopic(ctx context.Context, name string) (*cloudTopic, error) {
	topic, err := c.on(name, "")
	if err != nil {
		return nil, err
	}
	t, messages, err := c.backend().TopicAttributes(ctx, topic)
	if err != nil {
		return nil, err
	}
	return &cloudTopic{
		TopicID: t.ID.String(), TopicName: t.Name, MsgRetentionSeconds: whole(t.MsgRetention), MaxMsgSize: t.MaxMsgSize, FilterType: int(t.Filter), CreateTime: c.when(t.Created),
		LastModifyTime: c.when(t.Modified), MsgCount: messages, CreateUin: number(cmp.Or(t.Creator, t.Owner)), Tags: []struct{}{}, Trace: t.Trace, Status: c.status(),
		siteWords: siteWordsOf(t.Site),
	}, nil
}

// cloudTopics is cloudQueues for topics.
func (c *call) cloudTopics(ctx context.Context, search string, exact []string, offset, limit int) (total int, list []*cloudTopic, err error) {
	total, list = len(exact), []*cloudTopic{}
	if exact == nil {
		all, err := c.all()
		if err != nil {
			return 0, nil, err
		}
		var topics []*cmq.Topic
		if total, topics, err = c.backend().ListTopics(ctx, all, search, offset, limit); err != nil {
			return 0, nil, err
		}
		for _, t := range topics {
			exact = append(exact, t.Name)
		}
	}
	for _, name := range exact {
		switch t, err := c.cloudTopic(ctx, name); {
		case errors.Is(err, cmq.ErrTopicNotExist):
			total--
		case err != nil:
			return 0, nil, err
		default:
			list = append(list, t)
		}
	}
	return total, list, nil
}

func (c *call) describeTopicDetail(ctx context.Context, given cloudParams) (any, error) {
	offset, limit, search, err := c.cloudPage(given, "TopicName")
	if err != nil {
		return nil, err
	}
	var exact []string
	if name, _ := given.take("TopicName"); name != "" {
		exact = []string{name}
	}
	total, list, err := c.cloudTopics(ctx, search, exact, offset, limit)
	return struct {
		TotalCount int
		TopicSet   []*cloudTopic
	}{total, list}, err
}

func (c *call) describeCmqTopics(ctx context.Context, given cloudParams) (any, error) {
	offset, limit, search, err := c.cloudPage(given, "TopicName")
	if err != nil {
		return nil, err
	}
	if name, _ := given.take("TopicName"); name != "" {
		search = name
	}
	total, list, err := c.cloudTopics(ctx, search, given.all("TopicNameList"), offset, limit)
	return struct {
		TotalCount int
		TopicList  []*cloudTopic
	}{total, list}, err
}

func (c *call) describeCmqTopic(ctx context.Context, given cloudParams) (any, error) {
	name, is := given.take("TopicName")
	if !is {
		return nil, cmq.ErrParameterMissing("TopicName")
	}
	t, err := c.cloudTopic(ctx, name)
	return struct{ TopicDescribe *cloudTopic }{t}, err
}

// describeSubscriptions puts the subscription with exactly the given name first: programs take the first.
func (c *call) describeSubscriptions(ctx context.Context, given cloudParams) (any, error) {
	topic, is := given.take("TopicName")
	if !is {
		return nil, cmq.ErrParameterMissing("TopicName")
	}
	offset, limit, search, err := c.cloudPage(given, "SubscriptionName")
	if err != nil {
		return nil, err
	}
	if name, _ := given.take("SubscriptionName"); name != "" {
		search = name
	}
	all, err := c.on(topic, "")
	if err != nil {
		return nil, err
	}
	total, subscriptions, err := c.backend().ListSubscriptions(ctx, all, search, offset, limit)
	if err != nil {
		return nil, err
	}
	list := []*cloudSubscription{}
	for _, s := range subscriptions {
		one, err := c.on(topic, s.Name)
		if err != nil {
			return nil, err
		}
		s, messages, err := c.backend().SubscriptionAttributes(ctx, one)
		if errors.Is(err, cmq.ErrSubscriptionNotExist) {
			total--
			continue
		}
		if err != nil {
			return nil, err
		}
		shown := &cloudSubscription{
			SubscriptionName: s.Name, SubscriptionID: s.ID.String(), TopicOwner: number(s.Owner), MsgCount: messages, CreateTime: c.when(s.Created), LastModifyTime: c.when(s.Modified),
			BindingKey: append([]string{}, s.Keys...), Endpoint: s.Endpoint, FilterTags: append([]string{}, s.Tags...), Protocol: string(s.Protocol),
			NotifyStrategy: string(s.Strategy), NotifyContentFormat: string(s.Format),
		}
		if cmq.FoldName(s.Name) == cmq.FoldName(search) {
			list = slices.Insert(list, 0, shown)
		} else {
			list = append(list, shown)
		}
	}
	return struct {
		TotalCount      int
		SubscriptionSet []*cloudSubscription
	}{total, list}, nil
}
