package random

import (
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// setReplicas is "cmq cluster replicas", interrupted as soon as the change has begun.
func (r *run) setReplicas(a arguments) error {
	return within(2*time.Second, func() error {
		_, err := adminapi.SetReplicas.Call(r.context(), r.admin(r.site(a[0])), &adminapi.ReplicasChange{Replicas: a.number(1)})
		return err
	})
}

// changeReplicas changes the number of replicas under load, often with a fault in the middle.
func (g *generator) changeReplicas(number int) {
	g.add("replicas a", number)
	g.add("wait", g.pick("1ms 300ms 700ms 2s"))
	g.traffic()
	if g.chance(50) {
		g.fault("a")
		g.traffic()
		g.add("wait", g.pick("100ms 2s"))
		g.add("heal")
	}
	g.add("await-copies a")
}

// twoFailuresOfFive goes to five replicas, and lets a leader and another node fail together.
func (g *generator) twoFailuresOfFive() {
	g.changeReplicas(5)
	g.add("focus", g.oneOf([]string{"metadata", g.unit(), g.unit()}))
	g.traffic()
	for _, victim := range []string{fmt.Sprint("a", 2+g.IntN(4)), "a1"} {
		g.add(g.pick("crash silence silence hang-disk replace-disk replace-disk"), victim)
	}
	g.traffic()
	g.add("check-available", g.oneOf(g.queues))
	g.add("heal")
	if g.chance(50) {
		g.changeReplicas(3)
	}
}
