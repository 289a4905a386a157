package servercmd

import (
	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/credentials"
)

// Cert builds cmq cert.
func Cert(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "cert", Short: "create TLS certificates for clients and nodes",
		Long: "Creates TLS certificates: for connections from clients, and for nodes to authenticate each other. Node certificates are not needed\n" +
			"if all nodes have the cluster secret (see cmq cluster secret), which does not expire.",
	}
	cmd.AddCommand(certAuthority(a), certServer(a), certClient(a), certNode(a))
	return cmdline.Group(cmd)
}

func certFlags(cmd *cobra.Command, c *credentials.Generator, days int) {
	f := cmd.Flags()
	f.StringVar(&c.Dir, "dir", ".", "directory for the certificates and keys")
	f.IntVar(&c.Days, "days", days, "number of days for which the certificate is valid")
}

func certAuthority(a *app.App) *cobra.Command {
	c := &credentials.Generator{Out: a.Stdout}
	cmd := &cobra.Command{
		Use: "ca", Short: "create a certificate authority (CA), which signs the other certificates", Args: cmdline.ExactArgs(),
		Long: "Creates ca.pem and ca-key.pem. Give ca.pem to clients as --server-ca, and to nodes as peer.ca_file. Neither clients nor nodes need\n" +
			"ca-key.pem: keep it only on the machine where you create certificates.",
		RunE: func(*cobra.Command, []string) error { return c.Authority() },
	}
	certFlags(cmd, c, 3650)
	return cmd
}

func certServer(a *app.App) *cobra.Command {
	c := &credentials.Generator{Out: a.Stdout}
	request := credentials.ServerRequest{Notes: a.Stderr}
	cmd := &cobra.Command{
		Use: "server [HOST...]", Short: "create or renew the server certificate that nodes present to clients",
		Args: cobra.ArbitraryArgs,
		Long: "Creates server.pem and server-key.pem, for tls.cert_file and tls.key_file. The CA in the same\n" +
			"directory signs the certificate. List all host names and addresses at which clients reach the nodes;\n" +
			"all nodes can share one certificate. It lasts as long as the CA, unless --days asks for less. Safari\n" +
			"and other programs that use Apple's TLS accept at most --days 825.\n\n" +
			"Existing files are replaced. The new certificate keeps the names of the old one. A running node\n" +
			"loads the new files within a minute, or on SIGHUP.",
		RunE: func(cmd *cobra.Command, hosts []string) error {
			request.Names = hosts
			if !cmd.Flags().Changed("days") {
				c.Days = credentials.MaxDays
			}
			return c.Server(request)
		},
	}
	certFlags(cmd, c, 0)
	cmd.Flags().Lookup("days").Usage += "; default: as long as the CA"
	cmd.Flags().BoolVar(&request.Only, "only", false, "drop the names of the old certificate that are not listed")
	return cmd
}

func certClient(a *app.App) *cobra.Command {
	c := &credentials.Generator{Out: a.Stdout}
	cmd := &cobra.Command{
		Use: "client NAME", Short: "create a client certificate", Args: cmdline.ExactArgs("NAME"),
		Long: "Creates client-NAME.pem and client-NAME-key.pem, for --client-cert and --client-key. The CA in the same directory signs the\n" +
			"certificate. If the nodes have that CA as tls.client_ca_file, clients need a certificate in addition to their access key. NAME is\n" +
			"only a label, and grants no permissions.",
		RunE: func(_ *cobra.Command, args []string) error { return c.Client(args[0]) },
	}
	certFlags(cmd, c, 365)
	return cmd
}

func certNode(a *app.App) *cobra.Command {
	c := &credentials.Generator{Out: a.Stdout}
	cmd := &cobra.Command{
		Use: "node ID", Short: "create the certificate with which a node authenticates to other nodes", Args: cmdline.ExactArgs("ID"),
		Long: "Creates node-ID.pem and node-ID-key.pem, for peer.cert_file and peer.key_file of that node. The CA in the same directory signs the\n" +
			"certificate. Existing files are replaced. A running node loads the new files within a minute, or on SIGHUP.",
		RunE: func(_ *cobra.Command, args []string) error { return c.Node(args[0]) },
	}
	certFlags(cmd, c, 365)
	cmd.Flags().StringVar(&c.Cluster, "cluster", "cmq", "name of the cluster (cluster.name)")
	return cmd
}
