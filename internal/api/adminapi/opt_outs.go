package adminapi

// OptOuts lists the queues or subscriptions that lack a safe default. Release 0.9.0 did not have these defaults.
type OptOuts struct {
	Count int      `json:"count"`
	First []OptOut `json:"first"` // at most 100
}

// OptOut is an entry of OptOuts.
type OptOut struct {
	Account      string `json:"account"`
	Queue        string `json:"queue"`
	Topic        string `json:"topic,omitempty"`
	Subscription string `json:"subscription,omitempty"` // of Topic, to Queue
	Shards       int    `json:"shards,omitempty"`       // of Queue, in an entry without Subscription
}

// maxOptOuts limits the size of a node's state.
const maxOptOuts = 100

// Add counts an entry, and lists it if there is room.
func (l *OptOuts) Add(entry OptOut) {
	l.Count++
	if len(l.First) < maxOptOuts {
		l.First = append(l.First, entry)
	}
}
