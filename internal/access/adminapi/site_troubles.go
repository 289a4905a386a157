package adminapi

import (
	"fmt"

	"github.com/opencmq/cmq/internal/cmq"
)

// SiteTrouble is something about two sites that an operator should know.
type SiteTrouble struct {
	Kind   string `json:"kind"`
	Site   string `json:"site,omitempty"` // that says so
	Severe bool   `json:"severe"`         // requests are refused
	What   string `json:"what"`
	Means  string `json:"means"`
	Do     string `json:"do"`
}

// farBehind is the lag, in milliseconds, that is worth a word.
const farBehind = 10_000

// Troubles lists what is wrong, causes before their effects.
func (h *SiteHealth) Troubles() (list []SiteTrouble) {
	add := func(is bool, kind string, severe bool, what, means, do string) {
		if is {
			list = append(list, SiteTrouble{Kind: kind, Severe: severe, What: what, Means: means, Do: do})
		}
	}
	const which = "cmq site status --queues names them."
	l, lag := &h.Link, h.Behind()
	add(!l.Up, "link-down", false, "the link to "+l.To+" is down",
		"Queues that are active there cannot be used from here, and it gets no copies.",
		"Check that it runs, and that its site.addr can be reached. If it is lost: cmq site switch --force.")
	add(l.Paused, "paused", false, "the link is paused", "No messages are copied.", "cmq site resume")
	add(l.Fenced != "", "fenced", true, "it is fenced: "+l.Fenced, "It does not answer for queues that the other site may have taken.",
		"Restore the link or the witness. If the other site is gone: cmq site go-on.")
	add(l.WitnessDown != "", "witness", false, "the witness at "+l.Witness+" gives no lease: "+l.WitnessDown,
		"If the link fails too, this site stops.", "Start cmq witness there, or name another one with cmq site witness.")
	add(h.Stalled > 0, "stalled", true, some(h.Stalled)+" waiting for "+l.To, "Their sends and receives are refused.",
		which+" Restore or resume the link. If the other site is gone: cmq site go-on.")
	add(h.Alone > 0, "alone", false, some(h.Alone)+" confirming alone, although synchronous", "What is sent now is lost if this site is.",
		"It ends when the other site has caught up. "+which)
	add(lag.Millis > farBehind, "behind", false, fmt.Sprintf("%s lacks %d messages, and is %s behind", l.To, lag.Messages, cmq.UnitSeconds.Format(float64(lag.Millis)/1000)),
		"A forced switch would lose them.", "Check the link's capacity, site.rate, and the disks of the other site.")
	add(h.Seeding > 0, "seeding", false, some(h.Seeding)+" being copied to "+l.To, "Until that ends it has an older state of them, or none.", "Wait. "+which)
	add(h.Switching > 0, "switching", true, some(h.Switching)+" being handed over to "+l.To, "Nobody serves them until it has taken over.",
		"That takes a moment while the link is up. If the other site is lost: cmq site switch --force.")
	add(h.Ceded > 0, "ceded", false, some(h.Ceded)+" taken over by force, and not compared yet", "They are not copied back until then.",
		"That is done by itself while the link is up; see cmq site reconcile --summary.")
	add(h.Uncertain > 0, "uncertain", false, fmt.Sprintf("%d messages are uncertain after a forced switch", h.Uncertain),
		"They may be missing or done twice.", "Settle them with cmq site reconcile.")
	return list
}

func some(queues int) string {
	if queues == 1 {
		return "1 queue or topic is"
	}
	return fmt.Sprintf("%d queues and topics are", queues)
}
