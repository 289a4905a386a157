package sim

import (
	"testing"

	"github.com/opencmq/cmq/test/tier"
)

// regressions lists seeds that once violated an invariant, with the bug that each found. What a seed does changes with the code, so
// a row reproduces its bug only for a while. The lasting regression tests are named tests in the affected packages.
var regressions = []struct {
	wrong string
	Config
}{
	{"an empty entry read back from the log was taken for a damaged batch", Config{Seed: 2, Faults: []string{}}},
	{"a second rewind did not bring back what was deleted since the first", Config{Seed: 88}},
	{"a second rewind did not bring back what was deleted since the first", Config{Seed: 115}},
	{"a second rewind did not bring back what was deleted since the first", Config{Seed: 139}},
	{"a replica that was started again while it fetched a snapshot was left alone for 15 seconds", Config{Seed: 359, Mode: Liveness}},
	{"a dead letter that an old poll got, and that was cleared then, was taken for lost in its first queue", Config{Seed: 0xa2000eb6, Mode: Safety, Nodes: 5, Steps: 15000}},
	{"messages whose outbox was dropped after it had given them to a queue were copied there as well", Config{Seed: 0xb3000000, Mode: Safety, Steps: 15000, Nodes: 3}},
	{"the time without a leader before the cluster was off was counted for the retention, by the checker alone", Config{Seed: 0xb3000f6e, Mode: Safety, Steps: 15000, Nodes: 3}},
	{"a former leader crashed when it completed an empty receive", Config{Seed: 8, Mode: Safety, Steps: 15000, Nodes: 3, Erase: true}},
	{"a send that was in a snapshot was called dropped, and sent again", Config{Seed: 0x243}},
	{"a follower got the entries of one leader and led by the time of the leader before", Config{Seed: 0x15d}},
	{"two deletes at a time with one handle were taken for a refused delete", Config{Seed: 23}},
	{"a single node that was late made up for it in a restart, and locks seemed to end early", Config{Seed: 10, Nodes: 1}},
	{"the time of a leader that committed nothing was taken for cluster time", Config{Seed: 40}},
	{"a leader with a slow disk served too slowly for clients with short timeouts", Config{Seed: 165, Mode: Liveness}},
	{"a replica got the entries of a leader from one that did not know the time, and led by its own", Config{Seed: 0xc0000150, Mode: Safety, Steps: 15000, Nodes: 3}},
	{"a leader went on from what it had taken for the time when it led before", Config{Seed: 0x5d, Mode: Liveness}},
	{"a leader whose disk was full asked only once for another to lead", Config{Seed: 0x1a9, Mode: Liveness}},
	{"a snapshot was installed over acknowledged entries after its index", Config{Seed: 0x261, Mode: Liveness}},
	{"a snapshot was installed over acknowledged entries after its index", Config{Seed: 0x2ee}},
	{"what was left of a log was long enough, and of another branch", Config{Seed: 0x601, Mode: Liveness}},
	{"a side file on a bad sector kept a node without its last segment from starting", Config{Seed: 0xb2c}},
	{"a damaged segment stayed in the log that was kept for another", Config{Seed: 0xcde}},
	{"an answer to an earlier process was taken for one to this", Config{Seed: 0x12a9, Mode: Liveness}},
	{"messages committed one by one were sent at the same time on some replicas", Config{Seed: 0x17a4}},
	{"a file that could not be opened was taken for a broken promise", Config{Seed: 0x1a6e}},
	{"messages of a replaced log were counted on and then dropped with it", Config{Seed: 0xe24}},
	{"a sum that a replica had told before it was healed and started again was believed", Config{Seed: 0x8df, Mode: Liveness}},
	{"a replica that never had an entry did not vote while another was away, so nobody led", Config{Seed: 0x7b001afb, Mode: Liveness}},
	{"a replica that never had an entry did not vote while another was to be filled, so nobody led", Config{Seed: 0x7b00073e}},
	{"a wrong state was to be found before the third replica had the room to say which one it was", Config{Seed: 0x7b0025fe}},
	{"a replica whose log was as long as the others' did not hear that they were members, and elected itself", Config{Seed: 0xd0000a01, Mode: Liveness, Steps: 15000, Nodes: 3}},
	{"a replica whose log was as long as the others' did not hear that they were members, and elected itself", Config{Seed: 0xd0001053, Mode: Liveness, Steps: 15000, Nodes: 3}},
	{"dead letters that had expired when cluster time jumped ahead were called lost", Config{Seed: 0x4c5748}},
	{"an old disk that came back while the next was away was taken for the newest", Config{Seed: 0x7b000dce}},
	{"an old disk that came back while the next was away was taken for the newest", Config{Seed: 0x7b00250f, Mode: Liveness}},
	{"a replica that had parts of a snapshot from one node asked another for the same part for ever", Config{Seed: 0x7600200e, Steps: 15000, Nodes: 3}},
	{"the list of a node's files was recreated, and a restart did not check for missing files", Config{Seed: 0xda, Steps: 15000, Nodes: 3}},
	{"a replica waited for 15 seconds for the rest of a snapshot from a node that had gone", Config{Seed: 0x76000a5b, Mode: Liveness, Steps: 15000, Nodes: 3}},
	{"an older copy of a segment brought back entries that the set had replaced", Config{Seed: 0xb80016f5, Mode: Liveness, Steps: 15000, Nodes: 3}},
	{"a segment that began with a replacement could not be read after it was rewritten", Config{Seed: 0xb8000c94, Mode: Safety, Steps: 15000, Nodes: 3}},
	{"a cluster that was off for days lost everything at its start", Config{Seed: 0xaae87, Steps: 6000, Faults: []string{"off", "clock", "crash"}}},
	{"a relocated topic without subscriptions could have no mirror, so a forced failover was never acknowledged", Config{Seed: 29, Sites: true, Nodes: 1}},
	{"a forced failover never ended at a site that had dropped a queue whose deletion was undone", Config{Seed: 50366, Sites: true, Nodes: 1}},
	{"after both sites had forced a failover, a queue was deleted before the other site had reported its messages", Config{Seed: 20711, Sites: true, Nodes: 1}},
	{"the checker required all messages of a copy that a replica with a full disk was still seeding", Config{Seed: 0x19da334, Mode: Safety, Steps: 15000, Nodes: 3}},
	{"the sampler missed a failing subscription after the level was raised", Config{Seed: 0x75b00262, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true, Encrypt: true}},
	{"a simulated node ran on after a power cut in a conversion", Config{Seed: 0x75b00a7b, Mode: Liveness, Steps: 15000, Nodes: 3, Encrypt: true}},
	{"a simulated node answered from an old table after it had detected a restore", Config{Seed: 0x19f26d2, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a simulated node never stored the failover of a site that was lost", Config{Seed: 0x19f16d2, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"the checker missed a message that a consumer had dead-lettered before that queue was cleared", Config{Seed: 0x1a096c8, Mode: Safety, Steps: 15000, Nodes: 3}},
	{"a router repeated a send after its deduplication window, and the checker expected one message", Config{Seed: 0x5300041, Mode: Safety, Steps: 15000, Nodes: 3}},
	{"a slow removal of the witness made the site standalone after it had been linked with another site", Config{Seed: 0x1a22b92, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"the checker missed a message that was restored without a reply and then expired", Config{Seed: 0x1a22d12, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a poll waited beside a message that a cancelled receive had reserved", Config{Seed: 0x1a3b5f4, Mode: Safety, Steps: 15000, Nodes: 3}},
	{"the checker took a deletion by a demoted site for one that ignored the failover", Config{Seed: 0x1a3ad4c, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a poll waited beside a message that a fenced receive had reserved", Config{Seed: 0x1a3b13d, Mode: Liveness, Steps: 15000, Nodes: 3, Sites: true}},
	{"an unlink was interrupted after the link was removed, and a demoted queue was never served again", Config{Seed: 0x1a54892, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a backup left out a message that was damaged on the leader and deleted during the backup", Config{Seed: 0x1a6d220, Mode: Safety, Steps: 15000, Nodes: 3}},
	{"the checker missed messages that expired before their queue was mirrored", Config{Seed: 0x1a831f2, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"the simulated operator repeated an unlink for ever at a restored site", Config{Seed: 0x81721, Mode: Safety, Steps: 8000, Nodes: 1, Sites: true}},
	{"after a forced failover, a dead-letter queue discarded dead letters whose numbers the old site had skipped", Config{Seed: 0x81696, Mode: Safety, Steps: 8000, Nodes: 1, Sites: true}},
	{"the checker expected renumbered dead letters to arrive once", Config{Seed: 0x1acc5b2, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a report waited for ever for a deleted message, because one replica was unreachable", Config{Seed: 0x741003dd, Mode: Liveness, Steps: 15000, Nodes: 3, Sites: true}},
	{"a simulated site never reported a demoted topic, so a subscription was never dropped", Config{Seed: 0x70a000a8, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a site kept the shard of a deleted subscription that its metadata had never had", Config{Seed: 0x70a000b2, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a tombstone blocked a subscription whose deletion was lost in a forced failover", Config{Seed: 0x70d00522, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"the checker kept deletes by id and a pause that a forced failover had undone", Config{Seed: 0x70a0018c, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"the check of the report missed deletes by id at the old site", Config{Seed: 0x70a001d2, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a site kept the shard of a deleted subscription whose id a forced failover had skipped", Config{Seed: 0x70d003a2, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a simulated site adopted a pause and its end together from a lost site, and the shard stayed paused", Config{Seed: 0x81674, Mode: Safety, Steps: 8000, Nodes: 1, Sites: true}},
	{"the checker panicked at a subscription of the shared topic that a forced failover had lost", Config{Seed: 0x75a00162, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true}},
	{"a pause was acknowledged without the new shards of a split in progress", Config{Seed: 0x75b00306, Mode: Safety, Steps: 15000, Nodes: 5, Encrypt: true}},
	{"the checker drained a restored queue that was paused at the backup", Config{Seed: 0x75b00398, Mode: Safety, Steps: 15000, Nodes: 3, Encrypt: true}},
	{"a stored publish was reported as refused, because its retry met a full disk", Config{Seed: 0x76b008d2, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true, Encrypt: true}},
	{"a tombstone blocked a subscription whose deletion was undone before its topic returned", Config{Seed: 0x77b000ec, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true, Encrypt: true}},
	{"the simulated operator did not fail over again for the shared topic, which was active at a lost site", Config{Seed: 0x78c00742, Mode: Safety, Steps: 15000, Nodes: 3, Sites: true, Encrypt: true}},
}

func TestRegressions(t *testing.T) {
	for _, r := range regressions[len(regressions)-tier.Size(3, len(regressions)):] { // the short form runs only the newest rows
		t.Run(r.wrong, func(t *testing.T) { simulate(t, r.Config) })
	}
}
