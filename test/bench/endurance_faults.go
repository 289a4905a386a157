package main

import (
	"fmt"
	"os"
	"sync"
	"time"
)

// diskLosses are the tenths after which the next fault is the loss of a disk.
var diskLosses = []float64{3, 6}

// faultLimit is the time after which a node that is stopping or recovering counts as hung.
const faultLimit = 10 * time.Minute

// nodeFaults is the state of the faults of the subject "endurance".
type nodeFaults struct {
	restartTimes durations // from the start of a process with its data until it is ready

	mu       sync.Mutex    // guards the processes of the nodes, and the following fields
	active   bool          // a node is down, or its replicas are not complete yet
	endedCPU time.Duration // the processor time of the processes that have ended

	kills, restarts int
	repairs         []time.Duration // from the start with an empty disk until all replicas are complete
}

func (f *nodeFaults) String() string {
	return fmt.Sprintf("%d kills, %d restarts, and %d lost disks, which were refilled in %v",
		f.kills, f.restarts, len(f.repairs), f.repairs)
}

// failNodes lets one node fail in each period. It spares node 1, in which a leak can therefore grow for the whole run.
func (r *longRun) failNodes() error {
	victims := r.c.nodes[1:]
	due := r.began
	for turn := 0; ; turn++ {
		due = due.Add(r.period)
		for time.Now().Before(due) && r.running() {
			pause(r.ctx, 50*time.Millisecond)
		}
		if !r.running() {
			return nil
		}
		node := victims[turn%len(victims)]
		if err := r.failNode(node, turn%2 == 0); err != nil {
			return fmt.Errorf("fault %d, of node %d: %w", turn+1, node.id, err)
		}
	}
}

// failNode kills or stops a node, starts it again after a while, and waits until all replicas are complete.
func (r *longRun) failNode(node *process, kill bool) error {
	f := &r.faults
	lostDisks := len(f.repairs)
	loseDisk := lostDisks < len(diskLosses) && r.position() >= diskLosses[lostDisks]
	if err := node.ready(maxStall); err != nil { // a kill would hide that the node has crashed
		return err
	}
	watchdog := time.AfterFunc(faultLimit, func() {
		r.giveUp(fmt.Errorf("node %d has not recovered from its fault after %v", node.id, faultLimit))
	})
	defer watchdog.Stop()
	err := f.locked(func() error {
		f.active = true
		f.endedCPU += node.cpu()
		switch {
		case loseDisk:
			node.kill()
			return os.RemoveAll(node.dir())
		case kill:
			f.kills++
			node.kill()
			return nil
		}
		f.restarts++
		return node.stop()
	})
	if err != nil {
		return err
	}
	pause(r.ctx, r.period/30)
	begin := time.Now()
	if err := f.locked(node.start); err != nil {
		return err
	}
	if !loseDisk {
		if err := node.ready(maxStall); err != nil {
			return err
		}
		f.restartTimes.add(time.Since(begin))
	}
	if err := node.awaitReplicas(); err != nil {
		return err
	}
	took := time.Since(begin).Round(100 * time.Millisecond)
	fmt.Printf("%.2f tenths: node %d has complete replicas %v after its start\n", r.position(), node.id, took)
	return f.locked(func() error {
		f.active = false
		if loseDisk {
			f.repairs = append(f.repairs, took)
		}
		return nil
	})
}

func (f *nodeFaults) locked(change func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return change()
}

// cpu returns the processor time of all processes that the nodes have had.
func (r *longRun) cpu() time.Duration {
	r.faults.mu.Lock()
	defer r.faults.mu.Unlock()
	sum := r.faults.endedCPU
	for _, node := range r.c.nodes {
		if node.cmd != nil {
			sum += node.cpu()
		}
	}
	return sum
}
