package cmqhttp

import "github.com/opencmq/cmq/internal/api"

// groupSettings reads the switches for groups and deduplication.
func (c *call) groupSettings() (s api.GroupSettings, err error) {
	s.FIFO, err = c.boolean("fifo")
	if err != nil {
		return s, err
	}
	s.DedupByContent, err = c.boolean("dedupByContent")
	if err != nil {
		return s, err
	}
	s.DedupPerGroup, err = c.boolean("dedupPerGroup")
	return s, err
}

// shards reads the number of shards of a new queue with these attributes. Only a queue that keeps this number may choose it.
func (c *call) shards(a *api.QueueAttributes) (int, error) {
	n, err := c.integerOr("shards", api.Range{Min: 1, Max: api.MaxActiveShards}, 1)
	if err == nil && n > 1 && !a.Keyed() {
		err = api.ErrUnsupported("only a queue that is FIFO, deduplicates or has maxInFlightPerGroup can be created with several shards; " +
			"other queues are split when their load requires it")
	}
	return int(n), err
}

// groupPolicy writes the switches for groups and deduplication that are on, and the number of shards if the queue keeps that number.
func (c *call) groupPolicy(queue *api.Queue) {
	a := &queue.Attributes
	c.flagIfSet("fifo", a.Groups.FIFO)
	c.flagIfSet("dedupByContent", a.Dedup.ByContent)
	c.flagIfSet("dedupPerGroup", a.Dedup.PerGroup)
	if a.Keyed() {
		c.number("shards", int64(len(queue.ActiveShards())))
	}
}
