// Package random tests whole nodes with random faults, clients and an operator, on the harness of package nodetest.
//
// A seed generates a script. A run executes it, heals all faults, and checks the rules below. A script that fails is
// shrunk and printed. Save it in testdata to make it a regression test. The seed does not decide the order of
// goroutines or the latencies, so a script may need several runs to fail again.
//
//	CMQ_RANDOM_RUNS=100 go test -v -run TestSeeds ./test/scenarios/random     # new seeds, or from CMQ_RANDOM_SEED
//	CMQ_RANDOM_SITES=1 CMQ_RANDOM_RUNS=100 go test -v -run TestSeeds ./test/scenarios/random    # only two sites
//	CMQ_RANDOM_LOG=steps go test -v -run TestScripts/late ./test/scenarios/random    # "nodes" adds the nodes' logs
//
// # Scripts
//
//	cluster 3        # or "sites 3", or "sites-with-witness 3": the number of nodes at each site
//	jitter 1ms 5ms   # each packet and each sync of a log takes a random time up to these limits
//	focus q0         # from here on, a1 is the node that now leads q0, and a2 and a3 are its followers
//	busy q0 a tcp 20ms    # the next step meets requests in progress
//	cut a1 a2
//	purge q0 a2 aws
//	send q0 a2 tcp 5 100
//
// The machines are a1, a2 and so on at the first site, b1 and so on at the second, and the witness w. The names a and b
// stand for all machines of a site. The queues, topics and keys that a script names exist from its start, and their
// first letter gives their kind (resources.go). verbs.go lists the steps.
//
// Client steps on one resource run in order, and different resources run concurrently. Any other step first waits for
// the earlier client steps that do not end with "&". A step that the cluster refuses is not a failure, so a script stays
// valid when steps are removed. A step that ends with "!" must succeed, so that a regression script fails when it no
// longer reaches its situation.
//
// # Rules
//
//   - History: the requests and responses pass internal/sim/check. After a forced failover, reconciliation restores
//     every acknowledged message.
//   - Convergence: after healing, every queue and subscription behaves as its listed settings say, and the files of
//     every counted replica have every message. Topics and dead letters drain first, without a further request.
//   - Applications: the step "use" starts a program with queues and topics of its own (apps.go). Its messages must
//     reach their waiting consumers and subscribers within deliveryLimit, without further requests. After a fault,
//     they have convergenceLimit from the healing.
//   - Ages: a pause excuses no expiry, and a failed message can be redriven for a whole retention (app_ages.go).
//   - Availability: a queue whose majority is connected serves within availabilityLimit.
//   - Revocation: no node accepts a deleted key, or the temporary key of a blocked subject or a narrowed rule.
//   - Fencing: the old site of a forced failover accepts no message when it starts without the link.
//   - Metadata: the version that a process has never decreases, except in a recovery or a restore.
//
// # Exemptions
//
// A trouble lasts from a fault or an operator's step until the step "settle", or the end of the run, finds the cluster
// healthy. Outside troubles, a message reaches its queue and all copies within transitTime. So an unsubscribe, a forced
// failover or a recovery excuses only the messages that may have been on their way (history.go).
//
// TestSeeds prints how often each exemption has applied. A batch of minBatch runs or more fails if over a tenth of its
// acknowledged messages, including those of applications, were exempt from the rule against loss, even if they arrived.
// Exception: if a delete has an unknown outcome, its message counts as exempt only if it is missing.
//
// # Real processes
//
// With the build tag soak, RunWithProcesses runs the same scripts, clients and rules on processes of two releases. It
// adds a steady load, and with two sites a final switchover. process_verbs.go lists the steps that it replaces or skips.
//
//	CMQ_MIXED_SEEDS=1 CMQ_RANDOM_SEED=5 go test -v -tags soak -run TestRandomScripts ./test/upgrade
//
// The machine may be busy, so the time limits are longer (processLimits). Applications always behave as after a fault:
// they wait longer, and accept unknown outcomes and expired locks. The rule about the metadata's version is not checked,
// and a failed script is not shrunk. If a failed seed passes with CMQ_MIXED_OLD=present, the bug is probably in the old
// release, or in the mix.
package random
