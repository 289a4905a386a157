package servercmd

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/ops/kube"
)

// chartStepOptions holds the flags shared by the commands that the Helm chart runs.
type chartStepOptions struct {
	app         *app.App
	credentials string
	nodeIDs     []string
}

// Kubernetes builds cmq kubernetes.
func Kubernetes(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "kubernetes", Short: "internal commands that the Helm chart runs in its pods",
		Long: "The jobs and the init containers of the Helm chart run these commands. They use the service account of their pod.\n" +
			"They sign their requests to the nodes with the secret in CMQ_CLUSTER_SECRET_FILE.\n" +
			"docs/operate/kubernetes.md describes the chart.",
	}
	cmd.AddCommand(kubernetesRollout(a), kubernetesPrepare(a), kubernetesNodeConfig(a), kubernetesSecret(a), kubernetesAwaitRestore(a))
	cmd.AddCommand(kubernetesMetricsToken(a))
	return cmdline.Group(cmd)
}

func chartStepFlags(a *app.App, cmd *cobra.Command, withNodeIDs bool) *chartStepOptions {
	s := &chartStepOptions{app: a}
	cmd.Flags().StringVar(&s.credentials, "service-account-dir", kube.ServiceAccountDir, "directory of the pod's service account, with the files token, ca.crt and namespace")
	if withNodeIDs {
		cmd.Flags().StringSliceVar(&s.nodeIDs, "node-ids", nil, "node id of each pod, in the order of the pods")
	}
	return s
}

func (s *chartStepOptions) client() (*kube.Client, error) {
	c, err := kube.InCluster(s.app.Env, s.credentials)
	if err != nil {
		return nil, exit.UsageError{Text: err.Error()}
	}
	return c, nil
}

func (s *chartStepOptions) ids() (ids []api.NodeID, err error) {
	if len(s.nodeIDs) == 0 {
		return nil, exit.Usagef("--node-ids is missing; give the node id of each pod, for example 1,2,3")
	}
	for _, text := range s.nodeIDs {
		id, err := flagvalue.ParseNodeID(text)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func kubernetesRollout(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rollout STATEFULSET", Short: "restart outdated pods one at a time, each when it is safe to stop", Args: cmdline.ExactArgs("STATEFULSET"),
		Long: "Evicts a ready pod only while all other pods are ready, cmq node can-stop agrees, and the disruption budget allows it.\n" +
			"If the new pod gets other Secrets or files, the present files of the old pod are not checked.\n" +
			"Ends when all pods have the current revision and are ready.",
	}
	s := chartStepFlags(a, cmd, false)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := s.client()
		if err != nil {
			return err
		}
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		return c.Rollout(ctx, args[0], a.Stderr)
	}
	return cmd
}

func kubernetesPrepare(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "prepare STATEFULSET", Short: "check that the number of pods can be changed safely, before a Helm upgrade", Args: cmdline.ExactArgs("STATEFULSET"),
		Long: "Fails if the new number of pods would stop a node that is not drained, or reuse the id of a removed node.\n" +
			"It also fails if the cluster's feature level is too old for a rolling upgrade to this version.",
	}
	s := chartStepFlags(a, cmd, true)
	replicas := cmd.Flags().Int("replicas", api.DefaultReplicas, "number of replicas on which the disruption budget relies: 3 or 5")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !api.ValidReplicas(*replicas) {
			return exit.Usagef("--replicas is %d; give 3 or 5", *replicas)
		}
		ids, err := s.ids()
		if err != nil {
			return err
		}
		c, err := s.client()
		if err != nil {
			return err
		}
		if err := c.CheckLevel(cmd.Context(), args[0]); err != nil {
			return err
		}
		if err := c.CheckReplicas(cmd.Context(), args[0], *replicas); err != nil {
			return err
		}
		return c.CheckScale(cmd.Context(), args[0], ids)
	}
	return cmd
}

func kubernetesNodeConfig(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "node-config FILE", Short: "write a configuration file with the node id and the zone of a pod", Args: cmdline.ExactArgs("FILE")}
	s := chartStepFlags(a, cmd, true)
	pod := cmd.Flags().Int("pod", 0, "position of this pod in the StatefulSet, counted from 1")
	machine := cmd.Flags().String("machine", "", "Kubernetes node whose zone label becomes node.zone; without it, no zone is written")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ids, err := s.ids()
		if err != nil {
			return err
		}
		if *pod < 1 || *pod > len(ids) {
			return exit.Usagef("--pod is %d, but --node-ids has ids only for pods 1 to %d; change the number of nodes with helm upgrade", *pod, len(ids))
		}
		text := fmt.Sprintf("node:\n  id: %d\n", ids[*pod-1])
		if *machine != "" {
			c, err := s.client()
			if err != nil {
				return err
			}
			zone, err := c.Zone(cmd.Context(), *machine)
			if err != nil {
				return err
			}
			text += fmt.Sprintf("  zone: %q\n", zone)
		}
		return os.WriteFile(args[0], []byte(text), 0o644)
	}
	return cmd
}

func kubernetesSecret(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "secret STATEFULSET", Short: "create the secret of a new cluster, unless it exists", Args: cmdline.ExactArgs("STATEFULSET"),
	}
	s := chartStepFlags(a, cmd, false)
	labels := cmd.Flags().StringToString("labels", nil, "labels of the cluster's pods")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(*labels) == 0 {
			return exit.Usagef("--labels is missing; give the labels of the cluster's pods, for example app=cmq")
		}
		c, err := s.client()
		if err != nil {
			return err
		}
		return c.EnsureSecret(cmd.Context(), args[0], *labels)
	}
	return cmd
}

func kubernetesMetricsToken(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "metrics-token SECRET", Short: "write the token for Prometheus into an existing secret",
		Args: cmdline.ExactArgs("SECRET"),
	}
	s := chartStepFlags(a, cmd, false)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := s.client()
		if err != nil {
			return err
		}
		return c.StoreMetricsToken(cmd.Context(), args[0])
	}
	return cmd
}

func kubernetesAwaitRestore(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "await-restore DIR", Short: "keep a pod waiting, unless a node has run on its volume", Args: cmdline.ExactArgs("DIR"),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		hasRun, err := kube.HasRun(vfs.OS(), args[0])
		if hasRun || err != nil {
			return err
		}
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		fmt.Fprintln(a.Stderr, "no new node starts while restore.from is set; remove that value when the restore has succeeded")
		<-ctx.Done() // the rollout job replaces the pod
		return ctx.Err()
	}
	return cmd
}
