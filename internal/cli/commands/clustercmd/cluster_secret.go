package clustercmd

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/credentials"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// replaceSecretHelp is part of the help of cmq cluster secret and cmq cluster reseal.
const replaceSecretHelp = "To replace the cluster secret while the cluster serves, finish each step on all nodes before the next:\n\n" +
	"  1. Print a new line with cmq cluster secret. Add it at the end of the file, and send the node a SIGHUP.\n" +
	"  2. Move the new line to the top of the file, and send a SIGHUP.\n" +
	"  3. Run cmq cluster reseal once. It encrypts the stored access keys and other secrets with the new line.\n" +
	"     Give Prometheus the new token (cmq cluster secret --metrics-token FILE).\n" +
	"  4. Remove the old line, and send a SIGHUP. Keep a copy of it as long as you keep backups from before step 3.\n\n" +
	"A node refuses a SIGHUP that removes a line which is still needed, and logs the missing step. A node that is restarted without\n" +
	"such a line serves no clients until the line is back."

func clusterSecretCommand(a *app.App) *cobra.Command {
	var token bool
	cmd := &cobra.Command{
		Use: "secret [FILE]", Short: "create a cluster secret, a storage key or a backup key", Args: cmdline.MaxArgs("FILE"),
		Long: "Creates FILE with a new secret, readable only by its owner. It never overwrites a file. Use a separate file for each purpose:\n" +
			"cluster.secret_file, with which the nodes authenticate each other, auth.secret_key_file,\n" +
			"storage.key_file, and --key-file of cmq backup.\n" +
			"Without FILE, the command prints a new secret, as a line for such a file.\n\n" +
			"With --metrics-token, it reads the cluster secret in FILE, and prints the bearer token with which\n" +
			"Prometheus reads the metrics. It needs no running node. The token opens nothing else.\n\n" +
			replaceSecretHelp,
		RunE: func(_ *cobra.Command, args []string) error {
			if token {
				return printMetricsToken(a, args)
			}
			if len(args) == 0 {
				_, err := fmt.Fprintln(a.Stdout, secret.New())
				return err
			}
			if err := credentials.MakeSecret(args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Stdout, "Created %s. %s", args[0], secretAdvice(args[0]))
			return err
		},
	}
	cmd.Flags().BoolVar(&token, "metrics-token", false, "print the token for Prometheus, from the secret in FILE")
	return cmd
}

func printMetricsToken(a *app.App, args []string) error {
	if len(args) == 0 {
		return exit.Usagef("--metrics-token needs FILE: the file in the nodes' setting cluster.secret_file")
	}
	ring, err := secret.Read(args[0])
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(a.Stdout, adminapi.MetricsToken(ring.Key(adminapi.MetricsTokenUse)))
	return err
}

// secretAdvice says what to do with a new file. Only the file's name shows its purpose.
func secretAdvice(path string) string {
	const keepCopy = "Keep a copy in a safe place: without it, the data that it encrypts is lost.\n"
	switch name := strings.ToLower(filepath.Base(path)); {
	case strings.Contains(name, "backup"):
		return keepCopy + "Store it apart from the backups, make the user that runs them its owner (chown),\n" +
			"and give it to every cmq backup command:\n\n  --key-file " + path + "\n"
	case strings.Contains(name, "storage"):
		return keepCopy + "Store it on another disk than the data, make the user that runs cmq its owner (chown),\n" +
			"and add it to the node's configuration:\n\n  storage:\n    key_file: " + path + "\n"
	case strings.Contains(name, "access"):
		return "Copy it to every node of a new cluster, make the user that runs cmq its owner (chown),\n" +
			"and add it to each node's configuration:\n\n  auth:\n    secret_key_file: " + path + "\n"
	case strings.Contains(name, "secret"), strings.Contains(name, "cluster"):
		return "Copy it to every node of the cluster, make the user that runs cmq its owner (chown),\n" +
			"and add it to each node's configuration:\n\n  cluster:\n    secret_file: " + path + "\n"
	}
	return keepCopy + "Make the user that runs cmq its owner (chown), and use it for one of these:\n\n" +
		"  cluster.secret_file      authenticates the nodes; copy it to every node\n" +
		"  storage.key_file         encrypts a node's files; store it on another disk\n" +
		"  cmq backup --key-file    encrypts backups\n"
}
