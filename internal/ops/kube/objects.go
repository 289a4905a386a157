package kube

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// The types below have the fields of Kubernetes objects that this package reads.

type metadata struct {
	Name, UID         string
	ResourceVersion   string
	Generation        int64
	DeletionTimestamp string
	Labels            map[string]string
	Annotations       map[string]string
}

type statefulSet struct {
	Metadata metadata
	Spec     struct {
		Replicas int
		Selector struct{ MatchLabels map[string]string }
		Template struct{ Spec podSpec }
	}
	Status struct {
		ObservedGeneration int64
		UpdateRevision     string
	}
}

type pod struct {
	Metadata metadata
	Spec     podSpec
	Status   struct {
		PodIP             string
		Conditions        []condition
		ContainerStatuses []containerStatus
	}
}

type podSpec struct {
	Containers []container
	Volumes    []volume
}

// nodeContainer is the name of the container that runs the node.
const nodeContainer = "cmq"

type container struct {
	Name         string
	Ports        []port
	Env          []struct{ Name, Value string }
	VolumeMounts []struct{ Name, MountPath, SubPath string }
}

type volume struct {
	Name                   string
	Secret, ConfigMap, CSI object
	Projected              struct{ Sources []struct{ Secret object } }
}

type port struct {
	Name          string
	ContainerPort int
}

type condition struct{ Type, Status string }

type containerStatus struct {
	Name  string
	State struct{ Running *struct{} }
}

func (p *pod) terminating() bool { return p.Metadata.DeletionTimestamp != "" }

func (p *pod) ready() bool {
	return !p.terminating() && slices.Contains(p.Status.Conditions, condition{"Ready", "True"})
}

// running reports whether the node's process runs. A node that runs may vote although it is not ready.
func (p *pod) running() bool {
	return slices.ContainsFunc(p.Status.ContainerStatuses, func(s containerStatus) bool { return s.Name == nodeContainer && s.State.Running != nil })
}

func (p *pod) adminAddress() string {
	number := 0
	for _, c := range p.Spec.Containers {
		for _, port := range c.Ports {
			if port.Name == "admin" && number == 0 {
				number = port.ContainerPort
			}
		}
	}
	return net.JoinHostPort(p.Status.PodIP, strconv.Itoa(number))
}

// podName returns the name of a pod. The chart numbers its pods from 1.
func (s *statefulSet) podName(number int) string {
	return fmt.Sprintf("%s-%d", s.Metadata.Name, number)
}

func (c *Client) statefulSetPath(name string) string {
	return "/apis/apps/v1/namespaces/" + c.namespace + "/statefulsets/" + name
}

func (c *Client) statefulSet(ctx context.Context, name string) (*statefulSet, error) {
	s := new(statefulSet)
	if err := c.api(ctx, http.MethodGet, c.statefulSetPath(name), nil, s); err != nil {
		return nil, fmt.Errorf("reading StatefulSet %s: %w", name, err)
	}
	return s, nil
}

func (c *Client) podsPath() string { return "/api/v1/namespaces/" + c.namespace + "/pods" }

// pods returns the existing pods of a StatefulSet by name.
func (c *Client) pods(ctx context.Context, s *statefulSet) (map[string]*pod, error) {
	var labels []string
	for name, value := range s.Spec.Selector.MatchLabels {
		labels = append(labels, name+"="+value)
	}
	var list struct{ Items []*pod }
	if err := c.api(ctx, http.MethodGet, c.podsPath()+"?labelSelector="+url.QueryEscape(strings.Join(labels, ",")), nil, &list); err != nil {
		return nil, fmt.Errorf("listing the pods of %s: %w", s.Metadata.Name, err)
	}
	pods := map[string]*pod{}
	for _, p := range list.Items {
		pods[p.Metadata.Name] = p
	}
	return pods, nil
}

type object = map[string]any

// ifUnchanged returns delete options that fail if the pod has changed since it was read, or was replaced by a pod of the same name.
func ifUnchanged(p *pod) object {
	return object{"preconditions": object{"uid": p.Metadata.UID, "resourceVersion": p.Metadata.ResourceVersion}}
}

// evict deletes a pod if its disruption budget allows that. The API server checks and uses the budget atomically.
func (c *Client) evict(ctx context.Context, p *pod) error {
	eviction := object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": p.Metadata.Name}, "deleteOptions": ifUnchanged(p)}
	return c.api(ctx, http.MethodPost, c.podsPath()+"/"+p.Metadata.Name+"/eviction", eviction, nil)
}

// delete deletes a pod regardless of its disruption budget.
func (c *Client) delete(ctx context.Context, p *pod) error {
	return c.api(ctx, http.MethodDelete, c.podsPath()+"/"+p.Metadata.Name, ifUnchanged(p), nil)
}
