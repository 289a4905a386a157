package kube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
)

const pollInterval = 2 * time.Second

// minFaultTolerant is the smallest cluster that serves while one node restarts.
const minFaultTolerant = 3

// Rollout replaces the pods of a StatefulSet that have an old revision, one at a time. It returns when all pods are up to date and ready,
// and writes its progress to log.
//
// The StatefulSet controller cannot do this safely. A cluster needs the pod management policy Parallel, because no pod is ready before a
// majority runs, and with that policy the controller stops the last pod even while another pod is down.
//
// Rollout keeps no state, so it can be interrupted and repeated. Two concurrent runs choose the same pod, and the disruption budget keeps
// them, or a concurrent drain of a machine, from evicting two.
func (c *Client) Rollout(ctx context.Context, name string, log io.Writer) error {
	for previous := ""; ; {
		progress, done, err := c.rolloutStep(ctx, name)
		belowFloor := errors.As(err, new(floorError))
		if belowFloor || hasStatus(err, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound) {
			return err
		}
		if err != nil {
			progress = "retrying: " + err.Error()
		}
		if progress != previous {
			fmt.Fprintln(log, progress)
			previous = progress
		}
		if done {
			return nil
		}
		if err := clock.Sleep(ctx, clock.Real(), pollInterval); err != nil {
			return err
		}
	}
}

// rolloutStep stops at most one pod, and describes what it did or what it waits for.
func (c *Client) rolloutStep(ctx context.Context, name string) (progress string, done bool, err error) {
	set, err := c.statefulSet(ctx, name)
	if err != nil {
		return "", false, err
	}
	if set.Status.ObservedGeneration < set.Metadata.Generation {
		return "waiting for the StatefulSet controller", false, nil
	}
	pods, err := c.pods(ctx, set)
	if err != nil {
		return "", false, err
	}
	next, down := nextToRestart(set, pods)
	switch {
	case next == nil && len(down) == 0:
		return "all pods are up to date and ready", true, nil
	case next == nil:
		return "waiting for pods that are not ready: " + strings.Join(down, ", "), false, nil
	}
	if next.ready() { // a pod that is down may be the one that the nodes have refused, and need a rollback
		if err := c.checkLevel(ctx, set, pods); err != nil {
			return "", false, err
		}
	}
	err = c.restart(ctx, set, pods, next)
	if hasStatus(err, http.StatusUnauthorized, http.StatusForbidden) {
		return "", false, err
	}
	if err != nil {
		return fmt.Sprintf("waiting to restart %s: %v", next.Metadata.Name, err), false, nil
	}
	return "restarting " + next.Metadata.Name, false, nil
}

// nextToRestart returns the outdated pod to restart now, if there is one, and the names of the pods that are not ready.
// It chooses a pod whose process runs only if all other pods are ready.
func nextToRestart(set *statefulSet, pods map[string]*pod) (next *pod, down []string) {
	var outdated []*pod
	for number := set.Spec.Replicas; number >= 1; number-- {
		p := pods[set.podName(number)]
		if p == nil || !p.ready() {
			down = append(down, set.podName(number))
		}
		if p != nil && !p.terminating() && p.Metadata.Labels["controller-revision-hash"] != set.Status.UpdateRevision {
			outdated = append(outdated, p)
		}
	}
	for _, p := range outdated {
		// A pod that is down goes first: it may need the new revision to recover.
		if len(down) == 0 || !p.ready() && (len(down) == 1 || !p.running()) {
			return p, down
		}
	}
	return nil, down
}

// restart deletes a pod if that is safe. The StatefulSet controller then creates it with the new revision.
func (c *Client) restart(ctx context.Context, set *statefulSet, pods map[string]*pod, p *pod) error {
	if p.ready() || p.running() {
		if err := c.canStop(ctx, set, pods, p); err != nil {
			return err
		}
	}
	if !p.ready() { // the disruption budget already counts this pod as down
		return c.delete(ctx, p)
	}
	return c.evict(ctx, p)
}

// canStop asks the cluster whether the node of a pod can be stopped safely. It is called while all other pods are ready. Readiness
// in Kubernetes is not enough: it lags by seconds and ignores full disks, and a node that is not ready may still vote.
func (c *Client) canStop(ctx context.Context, set *statefulSet, pods map[string]*pod, p *pod) error {
	if set.Spec.Replicas < minFaultTolerant {
		return nil
	}
	state, err := adminapi.GetState.Call(ctx, c.admin(p), nil)
	if err != nil && !p.ready() { // the node hangs, or its machine is lost
		return nil
	}
	if err != nil {
		return err
	}
	other := pods[set.podName(set.Spec.Replicas)] // the first pod to run a new release
	if other == p {
		other = pods[set.podName(1)]
	}
	query := url.Values{"node": {fmt.Sprint(state.Node)}}
	if replacesFiles(&p.Spec, &set.Spec.Template.Spec, &state) {
		query.Set(adminapi.IgnoreFiles, "")
	}
	_, err = adminapi.CanStop.Call(ctx, c.admin(other), query)
	if adminapi.CodeOf(err) == adminapi.CodeNotFound { // not a member of the cluster
		return nil
	}
	return err
}
