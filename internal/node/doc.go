// Package node assembles and runs one cmq server node. The CLI and tests call Start with Options, and get a Node.
//
// The package only connects components, starts them and stops them. Code that has its own state or logic belongs in the package of its
// subject, and gets what it needs through a Config. A test in the repository's root limits the number of methods of Node.
//
// # The path of a request
//
//	    clients                operators                   other nodes
//	       │                       │                            │
//	    sqs.Server                 │                            │
//	cmqhttp.Server                 │                      peers.Network
//	 cmqtcp.Server           server.Server              (transport.Transport)
//	       │                       │                       │         │
//	       └────► route.Router ◄───┴──────── calls ────────┘         │ Raft messages
//	                   │                                             │
//	              Node.Start ──► hosting.Registry ◄──────────────────┘
//	                                    │ one hosting.Replica for each set
//	                     ┌──────────────┴──────────────┐
//	          set 0: controller.Machine     data sets: engine.Service
//	                     └─────────► set.Host ◄────────┘
//	                                    │
//	                               store.Store
//
// A replica set, or "set", is one Raft group. Set 0 is the controller, which replicates the metadata. Components read the node's copy of
// the metadata (meta.Table) from the controller.MetadataCache, and change it through controller.Meta. A replica's "loop" is the
// goroutine of its set.Host.
//
// # The other components
//
//	cluster   membership.Member      bootstraps, joins or rejoins the cluster; registers the node's addresses
//	          hosting.Manager        opens and removes replicas; changes the members of the sets that this node leads
//	          contact.Watcher        notices silent peers; polls for metadata; makes an isolated node reject clients
//	          clockcheck.Checker     makes a node with a wrong clock unready
//	          placement.Usage        exchanges the nodes' reports of disk space and load
//	          placement.Placer       moves replicas and queues, on the leader of set 0
//	          controller.Reconciler  makes the data sets agree with the metadata, on the leader of set 0
//	          relocate.Runner        executes the relocations of queues that leave the sets that this node leads
//	          upgrade.Manager        raises and enforces the feature level
//	          settings.Checker       applies the cluster-wide settings of the configuration
//	site      site.Service           replication to a second site, and failover
//	delivery  dispatch.Mover, Jobs   transfer messages between queues
//	          service.Service        pushes published messages to endpoints
//	iam       vault.Vault            encrypts the secrets in the metadata
//	          keystore.Store         access keys and permissions, for the front ends
//	          oidc.Issuers           the issuers' signing keys, and checks that they can be loaded
//	          quota.Exchange         shares the accounts' quotas among the nodes
//	          certs.Set              TLS certificates
//	observe   health.State           the conditions behind /livez and /readyz
//	          diskspace.Watcher      the free space of the data directory
//	          metrics.Exporter       Prometheus metrics
//	          monitor.Service        history and alarms, from the reports of a metrics.Sampler
//	          audit.Reporter         submits the audit notes of the front ends
//
// # Start order
//
//  1. Node.build claims the data directory, loads the certificates and creates the components.
//  2. A node that is already a member opens its replicas.
//  3. The transport accepts other nodes. A new node that is configured alone bootstraps its cluster now.
//  4. The background loops start that need no front end. One of them, Node.runAsMember, joins or bootstraps the cluster if that is still
//     necessary, connects to the peers, and starts the loops of a member. Start does not wait for it.
//  5. The front ends accept clients, and the admin server accepts operators.
//  6. The loops start that use or measure the front ends: contact, access keys, quotas and monitoring; then the reload of certificates.
//  7. The site service accepts the other site.
//
// # Stop order
//
//  1. /readyz fails. The front ends stop accepting, end their long polls and finish their requests.
//  2. Alarm notifications in progress finish.
//  3. The site service drains its link.
//  4. The replicas transfer their leaderships, and go on as followers. The new leaders take over the pushes.
//  5. Push deliveries in progress finish, and record their outcomes at the new leaders.
//  6. The node's context ends, and Stop waits for all background loops. Then jobs and transfers stop.
//  7. The replicas answer the requests that they have proposed, and stop.
//  8. The link closes. The transport waits until its peers have all their answers, and closes.
//  9. The stores close, and the data directory is released.
//
// # Files
//
// node.go has the start and stop order. components.go, site.go, admin.go, console.go and listeners.go create the components. requests.go
// and peers.go dispatch the requests and calls that arrive. health.go and state.go combine what the components report.
package node
