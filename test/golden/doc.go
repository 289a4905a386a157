// Package golden keeps the stored and transmitted formats of all releases readable. It has three parts:
//
//   - testdata/RELEASE has data directories that the program of that release wrote.
//   - testdata/old-levels has directories of clusters that were in the middle of an upgrade, below level 9.
//   - bytes.txt has an example of each format in each version. The packages that write the formats compare with it,
//     through Bytes and JSON.
//
// Each directory is an archive with a JSON record beside it, which has the state that clients had seen when the nodes
// stopped. TestStoredDataOpens first replays the logs, without nodes. It then starts nodes in its own process, with a
// clock that is set to the time of the record, reads everything back and compares it with the record. The nodes raise
// data below api.FloorLevel to that level before they serve it.
//
// Most records from 0.3.0 on also have uses: requests that change the data, such as a receive or a repeated send. The
// release answered them after it had opened the same directory, and the present program must give the same answers.
//
// Archives and records never change and are never removed, because users may upgrade from any release. The keys and
// secrets in the archives were generated for them and protect nothing.
//
// # The directories of a release
//
// Each exists from the release in the second column on.
//
//	dev-stopped        0.1.0  cmq dev, stopped with Ctrl-C: messages in every state, topics, transactions, sessions
//	server-killed      0.1.0  the same on one server, killed while it changes queues and moves dead letters
//	cluster-killed     0.1.0  the same on three nodes that never had a secret, of which one was killed earlier
//	features-killed    0.2.0  three nodes with accounts, encrypted secrets, headers, jobs, relocated queues, traces,
//	                          history, alarms, usage, audit and a backup
//	sites-killed       0.2.0  two linked sites and their witness, after switchovers and a forced failover; it gains
//	                          the features of each level, see maker.sites
//	level3-killed      0.3.0  SQS queues, SNS topics, groups, priorities, account administrators and three generations
//	                          of a backup
//	level4-killed      0.4.0  trust rules, pauses, changed messages, delays in groups, sequence numbers, shared
//	                          envelopes and topics, and discards
//	encrypted-killed   0.4.0  the same with an encrypted directory and backup, whose keys were replaced
//	level5-killed      0.5.0  failed messages, waiting dead letters, handlers' locks, blocks, shares with two presets
//	                          and a backup's age
//	replicas-killed    0.5.0  five nodes that went from three replicas to five; from 0.6.0 on, retired shards' discards
//	lost-set-killed    0.5.0  five nodes with a lost set and spare shards; in 0.5.0 also a pending deferred purge
//	level6-killed      0.6.0  kept dead letters, filtered counts, queue delays, the SCF format, rewinds, escaped
//	                          handles and blocked subs
//	low-memory-killed  0.6.0  a server that has combined groups, delivered returned messages first and refused sends
//	full-disk-killed   0.6.0  five nodes whose metadata lists nearly full sets
//	level7-killed      0.7.0  a server that was restored from a copy, with senders, a new URL, push headers, Standard
//	                          Webhooks, a pace and a deleted backlog
//	level8-killed      0.8.0  fixed pacing, a slowdown, a webhook salt, replays, a handler's error, indexed publishes
//	                          and shared copies
//	level9-killed      0.9.0  SQS extensions, and replays that wait for earlier messages
//	full-site-killed   0.9.0  two sites after a forced failover to a full one, which has released fork messages
//	defaults-killed    only 0.9.0: paused backlogs, failed messages, subscriptions with settings that have no effect,
//	                          and objects that depend on that release's defaults
//	level10-killed     0.10.0 recorded pauses and failures, retries that fair share ignores, skipped groups, resends,
//	                          timed sessions, deduplication ids of topics and remembered decisions
//
// Before a release, each gate of its level that changes stored data needs a scene. Then make freeze runs this command,
// which builds the release from its commit with the Go version of its go.mod, writes testdata/RELEASE, and opens all
// directories:
//
//	go test -tags integration ./test/golden -run TestStoredDataOpens -count 1 -release 0.9.0 -commit cdcb21c7
//
// With -binary FILE the command uses a cmq that is already built from that commit.
// With -run TestStoredDataOpens/make/NAME it writes only one directory.
//
// # The directories in old-levels
//
// A command that is refused for its level can be in the log. If a later program accepted it in a replay, all later
// queues would get other ids, and lose their messages. The directories of the releases have no such entries, because
// their clusters are at their newest level. In old-levels, real programs have tried the features that their level
// lacks. The records have the ids that the clients saw. For each replica, they also have the refused entries and
// digests of the states after the entries, as the code of release 0.9.0 computed them.
//
//	unfinalized-N    three nodes of 0.9.0 at level N, for each N from 1 to 8
//	raised-N-to-9    three nodes whose logs cross the raise from level N; one node stopped just before it
//	sites-A-B        two linked sites, at the levels A and B
//	alone-A-B        a site at level A after a forced failover, whose other site at level B never returns
//	stand-in-backup  a backup of 0.9.0 by the command of 0.4.0, which has a stand-in snapshot beside the real one
//
// Only releases up to 0.9.0 can write such data. This command builds them, and writes the directories that are missing:
//
//	go test -tags integration ./test/golden -run TestStoredDataOpens/make -count 1 -old-levels
//
// With -programs DIR it uses DIR/cmq-0.9.0 and so on. The digests of a new record come from the code that runs this
// command, so run it before a change of the state machines, not after.
package golden

// OldSecretKey is the secret of the first access key in the archives up to release 0.9.0. A new cluster refuses it.
const OldSecretKey = "e2eSecret"
