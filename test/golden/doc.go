// Package golden keeps the stored and transmitted formats of all releases readable. It has two parts:
//
//   - testdata/RELEASE has data directories that the program of that release wrote. TestStoredDataOpens opens each with the present
//     program.
//   - bytes.txt has an example of each format in each version. The packages that write the formats compare with it, through Bytes
//     and JSON.
//
// Each directory is an archive with a JSON record beside it, which has the state that clients had seen when the nodes stopped. The
// test starts nodes in its own process, with a clock that is set to the time of the record, reads everything back and compares it
// with the record.
//
//	dev-stopped      cmq dev, stopped with Ctrl-C: messages in every state, topics, transactions and producer sessions
//	server-killed    the same on one server, killed while it creates, changes and deletes queues and moves dead letters
//	cluster-killed   the same on three nodes, of which one was killed earlier
//	features-killed  three nodes with accounts, encrypted secrets, headers, jobs, relocated queues, traces, history, alarms, usage, audit and a backup
//	sites-killed     two linked sites and their witness, after switchovers and a forced failover
//	level3-killed    one server with SQS queues, SNS topics, groups, priorities, account administrators and three generations of a backup
//	level4-killed    one server with trust rules, pauses, changed messages, delays in groups, sequence numbers, shared envelopes and topics, and discards
//	encrypted-killed the same with an encrypted directory and an encrypted backup, whose keys were replaced
//	level5-killed    one server with failed messages, waiting dead letters, handlers' locks, blocks, shares with two presets and a backup's age
//	replicas-killed  five nodes that went from three replicas to five; from 0.6.0 on also the discards of retired shards
//	lost-set-killed  five nodes with a lost set and spare shards; in 0.5.0 also a pending deferred purge, and later messages on that set
//	level6-killed    one server with kept dead letters, filtered counts, queue delays, the SCF format, rewinds, escaped handles and blocked subs
//	low-memory-killed one server that has combined groups, delivered returned messages first and refused sends
//	full-disk-killed five nodes whose metadata lists nearly full sets
//	level7-killed    one server, restored from a copy, with senders, a new URL, push headers, Standard Webhooks, a pace and a deleted backlog
//	level8-killed    one server with fixed pacing, a slowdown, a webhook salt, replays, a handler's error, indexed publishes and shared copies
//	level9-killed    one server with SQS extensions, and replays that wait for earlier messages
//	full-site-killed two linked sites after a forced failover to a full one, which has released the messages of two fork points
//
// features-killed and sites-killed exist from release 0.2.0 on, level3-killed from 0.3.0 on, the next two from 0.4.0 on,
// the next three from 0.5.0 on, the next three from 0.6.0 on, level7-killed from 0.7.0 on, and level8-killed from 0.8.0 on.
// level9-killed and full-site-killed exist from 0.9.0 on.
// From 0.6.0 on, sites-killed has linked queues with several shards.
// From 0.7.0 on, low-memory-killed also has an alarm for its memory.
// From 0.8.0 on, sites-killed also has histories and replays.
// From 0.9.0 on, sites-killed also has a topic that was seeded with shared bodies, and replays from before a history.
// It then also has a queue with SQS extensions, and replays that wait for earlier messages.
// From 0.3.0 on, sites-killed and most scenes after it also have uses: requests that change the data, such as a receive or a repeated send.
// The release answered them after it had opened the same directory, and the present program must give the same answers.
//
// The keys and secrets in the archives were generated for them and protect nothing.
//
// Each release gets its directories when it is published. They never change afterwards and are never removed, because users may
// upgrade from any release. Before a release, each gate of its level that changes stored data needs a scene. Then make freeze runs
// this command, which builds the release from its commit, writes testdata/RELEASE, and opens all directories:
//
//	go test -tags integration ./test/golden -run TestStoredDataOpens -count 1 -release 0.6.0 -commit fc95be74
//
// With -binary FILE the command uses a cmq that is already built from that commit.
// With -run TestStoredDataOpens/make/NAME it writes only one directory.
package golden
