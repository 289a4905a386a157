package kube

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// EnsureSecret creates the Secret of a new cluster, with its first access key and its cluster secret. It never changes the
// data of an existing Secret. labels select the cluster's pods, and become the labels of a new Secret.
func (c *Client) EnsureSecret(ctx context.Context, name string, labels map[string]string) error {
	path := "/api/v1/namespaces/" + c.namespace + "/secrets"
	// Charts before 0.6.0 rendered the Secret, so these tools would prune it now that it is missing from the manifests.
	annotations := object{
		"argocd.argoproj.io/sync-options":    "Prune=false,Delete=false",
		"argocd.argoproj.io/compare-options": "IgnoreExtraneous",
		"kustomize.toolkit.fluxcd.io/prune":  "disabled",
	}
	const lastApplied = "kubectl.kubernetes.io/last-applied-configuration" // kubectl prunes only objects that have it
	changes := object{lastApplied: nil}
	maps.Copy(changes, annotations)
	err := c.api(ctx, http.MethodPatch, path+"/"+name, object{"metadata": object{"annotations": changes}}, nil)
	if !hasStatus(err, http.StatusNotFound) {
		return err
	}
	set := &statefulSet{Metadata: metadata{Name: name}}
	set.Spec.Selector.MatchLabels = labels
	running, err := c.anyNodeRuns(ctx, set)
	if err != nil {
		return err
	}
	if running {
		return fmt.Errorf("the secret %s does not exist, but nodes are running, and would reject a new one; "+
			"set existingSecret to the secret that they use, or recreate it from your copy", name)
	}
	return c.api(ctx, http.MethodPost, path, object{
		"apiVersion": "v1", "kind": "Secret",
		"metadata": object{"name": name, "labels": labels, "annotations": annotations},
		"stringData": object{
			"secret-id":      "AKID" + rand.Text()[:16],
			"secret-key":     secret.New()[:32],
			"cluster-secret": secret.New(),
		},
	}, nil)
}

// StoreMetricsToken writes the token of the cluster secret into the key "token" of an existing Secret.
func (c *Client) StoreMetricsToken(ctx context.Context, name string) error {
	if c.secret == nil {
		return fmt.Errorf("%s is not set; set it to the file with the cluster secret", secretVariable)
	}
	token := adminapi.MetricsToken(c.secret.Key(adminapi.MetricsTokenUse))
	path := "/api/v1/namespaces/" + c.namespace + "/secrets/" + name
	return c.api(ctx, http.MethodPatch, path, object{"stringData": object{"token": token}}, nil)
}

func (c *Client) anyNodeRuns(ctx context.Context, set *statefulSet) (bool, error) {
	pods, err := c.pods(ctx, set)
	for _, p := range pods {
		if p.running() {
			return true, nil
		}
	}
	return false, err
}
