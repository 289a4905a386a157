package random

import (
	"slices"
	"time"
)

// addJitter gives healthy links and disks their latencies. Without it, a request takes no virtual time, and a fault
// finds none in progress.
func (r *run) addJitter(a arguments) error {
	r.packetJitter += a.duration(0)
	r.syncJitter += a.duration(1)
	for _, m := range r.nodes() {
		m.AddJitter(a.duration(0), a.duration(1))
	}
	return nil
}

// busy runs two producers and a consumer without pauses, at the first nodes of a site. It does not wait for their last
// requests, so the next step interrupts them.
func (r *run) busy(a arguments) error {
	const maxRequests = 12 // of each client; it also ends the step in a script without jitter
	res, machines, end := r.resource(a[0]), r.machines(a[1]), time.Now().Add(a.duration(3))
	consume := func(c caller) error { return c.consume(arguments{c.protocol, "delete"}) }
	for i, request := range []func(caller) error{caller.produce, caller.produce, consume} {
		c := caller{r, res, machines[i%len(machines)], a[2]}
		r.background.Go(func() {
			var err error // the history has the outcomes
			for n := 0; n < maxRequests && err == nil && time.Now().Before(end); n++ {
				err = request(c)
			}
		})
	}
	<-time.After(time.Until(end))
	return nil
}

func (c caller) produce() error {
	if c.res.isTopic() {
		return c.publish(c.res.newLabel(50), "red")
	}
	return c.send(c.res.newLabel(50))
}

// interrupting lists the steps that should meet requests in progress.
var interrupting = []string{
	"crash", "silence", "hang-disk", "cut", "cut-one-way", "reject", "stall", "suspend", "fill-disk", "shift-clock",
	"restart", "relocate", "switch", "finalize", "backup",
}

// strikeDuringTraffic rewrites a script, so that most faults interrupt requests for the resource that is in focus.
func (g *generator) strikeDuringTraffic() {
	steps, subject, previous := g.steps, "", ""
	g.steps = nil
	g.add("jitter", g.pick("500us 1ms 3ms"), g.pick("3ms 5ms 8ms"))
	for _, s := range steps {
		if s.verb == "focus" || s.verb == "relocate" {
			subject = s.args[0]
		}
		simultaneous := previous == "wake" || slices.Contains(interrupting, previous)
		if slices.Contains(interrupting, s.verb) && !simultaneous {
			target := subject
			if !resourceName.MatchString(target) {
				target = g.oneOf(g.queues)
			}
			g.maybe(85, "busy", target, g.site(), g.protocol(), g.pick("10ms 20ms 30ms"))
		}
		g.steps, previous = append(g.steps, s), s.verb
	}
}
