package api

// Counts are the traffic and storage of a queue, a topic or a subscription.
type Counts struct {
	Requests    uint64 `json:"requests"` // requests that changed state: sends, non-empty receives, deletes
	In          uint64 `json:"messagesIn"`
	InBytes     uint64 `json:"bytesIn"`
	Out         uint64 `json:"messagesOut"` // deliveries
	OutBytes    uint64 `json:"bytesOut"`
	Deleted     uint64 `json:"messagesDeleted"`
	ByteSeconds uint64 `json:"byteSeconds"` // size of the stored messages × the time for which they were stored
}

// numbers returns the counts in the order in which they are stored and sent. New counts must be added at the end.
func (c *Counts) numbers() [7]*uint64 {
	return [...]*uint64{&c.Requests, &c.In, &c.InBytes, &c.Out, &c.OutBytes, &c.Deleted, &c.ByteSeconds}
}

// Add adds the counts of other.
func (c *Counts) Add(other *Counts) {
	more := other.numbers()
	for i, n := range c.numbers() {
		*n += *more[i]
	}
}

// Metered has the counts of a shard, or of a topic, for one hour. A shard may have several records for the same hour, which must be
// summed.
type Metered struct {
	Shard ShardID
	Hour  int64 // hours since the Unix epoch
	Counts
}

// AppendMetered appends a record to a list of numbers. The list begins with the number of values in each record.
func AppendMetered(list []uint64, m *Metered) []uint64 {
	counts := m.numbers()
	if len(list) == 0 {
		list = append(list, uint64(len(counts)+2))
	}
	list = append(list, uint64(m.Shard), uint64(m.Hour))
	for _, n := range counts {
		list = append(list, *n)
	}
	return list
}

// ReadMetered calls visit for each record in a list. Another release may have written fewer or more values for each record.
func ReadMetered(list []uint64, visit func(*Metered)) {
	if len(list) == 0 || list[0] < 2 || list[0] > uint64(len(list)) {
		return
	}
	for width, rest := int(list[0]), list[1:]; len(rest) >= width; rest = rest[width:] {
		m := Metered{Shard: ShardID(rest[0]), Hour: int64(rest[1])}
		for i, n := range m.numbers() {
			if i+2 < width {
				*n = rest[i+2]
			}
		}
		visit(&m)
	}
}

// ReadMeters asks a set for the counts that it has not yet transferred to UsageLedger (a linearizable read). Request.Shard is not
// used.
//
// Reply: Meters has the counts; see ReadMetered. FirstTransfer is the first record number that Meters covers. A reader must skip the
// set's ledger records from that number on, or it would count them twice.
type ReadMeters struct{}

// Kind implements Call.
func (*ReadMeters) Kind() Kind { return KindReadMeters }
