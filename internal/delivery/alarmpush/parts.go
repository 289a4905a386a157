package alarmpush

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

// maxAlerts keeps a webhook's body below the 100 KB that web frameworks commonly allow.
const maxAlerts = 50

// part is one webhook request. A webhook receives every alarm, so a large notification is split into parts, each with its own id.
type part struct {
	id     string
	events []*api.AlarmEvent
	lost   int
}

func partsOf(n *notify.Notification) []part {
	all := []part{{n.ID, n.Events[:min(maxAlerts, len(n.Events))], n.Lost}}
	for i := maxAlerts; i < len(n.Events); i += maxAlerts {
		all = append(all, part{fmt.Sprintf("%s.%d", n.ID, len(all)+1), n.Events[i:min(i+maxAlerts, len(n.Events))], 0})
	}
	return all
}

func (p part) halves() []part {
	half := len(p.events) / 2
	return []part{{p.id + ".a", p.events[:half], p.lost}, {p.id + ".b", p.events[half:], 0}}
}

// reported returns the number of events that the part reports, including the lost ones.
func (p part) reported() int { return len(p.events) + p.lost }
