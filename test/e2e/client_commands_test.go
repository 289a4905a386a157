//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

// TestClientCommandsSurviveMishaps is TestCommandsSurviveMishaps for the commands that change queues, topics, subscriptions and jobs.
func TestClientCommandsSurviveMishaps(t *testing.T) {
	forEachMishap(t, func(t *testing.T, m mishap) {
		s := &commandScene{t: t, c: start(t, cluster.Options{}), mishap: m, asClient: true}
		s.run(slices.Concat(s.definitionChanges(), s.messageChanges())...)

		s.fill("slow", 600)
		s.prepare("queue create slow-target")
		s.prepare("queue move-messages slow slow-target --rate 1 --no-wait")
		s.run(change{"job pause slow", s.shows("job list", `"paused"`)})
		s.run(change{"job resume slow", s.omits("job list", `"paused"`)})
		s.run(change{"job cancel slow", s.shows("job list", `"cancelled"`)})
		s.prepare("queue move-messages slow slow-target")
		require.NoError(t, s.hasActive("slow-target", 600)())
	})
}

// hasActive returns a check for change.done: the queue has count receivable messages.
func (s *commandScene) hasActive(queue string, count int) func() error {
	return s.shows("queue show "+queue, fmt.Sprintf(`"active":%d,`, count))
}

// fill creates a queue with exactly count messages: cmq send repeats requests in a session, which stores each message once.
func (s *commandScene) fill(queueAndFlags string, count int) {
	s.prepare("queue create %s", queueAndFlags)
	file := filepath.Join(s.t.TempDir(), "lines")
	require.NoError(s.t, os.WriteFile(file, []byte(strings.Repeat("message\n", count)), 0o600))
	s.prepare("send %s --lines --resume --file %s", strings.Fields(queueAndFlags)[0], file)
}

func (s *commandScene) definitionChanges() []change {
	for _, line := range []string{
		"queue create changed", "queue create gone", "queue create fed", "topic create changed-topic", "topic create gone-topic", "topic create news",
		"subscription create news changed --queue fed", "subscription create news gone --queue changed", "topic create other",
		"subscription create other to-pause --queue fed --tag a", "subscription create other to-resume --queue changed --paused",
	} {
		s.prepare("%s", line)
	}
	definitions := filepath.Join(s.t.TempDir(), "definitions.yaml")
	require.NoError(s.t, os.WriteFile(definitions, []byte("queues:\n  applied-1:\n  applied-2:\n"), 0o600))
	return []change{
		{"queue create new", s.shows("queue list", `"new"`)},
		{"queue set changed --max-in-flight 77", s.shows("queue show changed", `"max-in-flight":77`)},
		{"queue delete gone --yes", s.omits("queue list", `"gone"`)},
		{"topic create new-topic", s.shows("topic list", `"new-topic"`)},
		{"topic set changed-topic --max-size 2K", s.shows("topic show changed-topic", `"maxSize":2048`)},
		{"topic delete gone-topic --yes", s.omits("topic list", `"gone-topic"`)},
		{"subscription create changed-topic new --queue fed", s.shows("subscription list changed-topic", `"new"`)},
		{"subscription set news changed --tag red", s.shows("subscription show news changed", `"tags":["red"]`)},
		{"subscription delete news gone --yes", s.omits("subscription list news", `"gone"`)},
		{"subscription pause other to-pause", s.shows("subscription show other to-pause", `"paused":true`)},
		{"subscription clear-tags other to-pause", s.shows("subscription show other to-pause", `"tags":[]`)},
		{"subscription resume other to-resume", s.shows("subscription show other to-resume", `"paused":false`)},
		{"apply -f " + definitions, func() error {
			return errors.Join(s.shows("queue list", "applied-1")(), s.shows("queue list", "applied-2")())
		}},
	}
}

func (s *commandScene) messageChanges() []change {
	ctx, sdk := s.t.Context(), s.c.SDKFrom("tcp", 0, longTimeout)
	s.fill("cleared", 5)
	s.fill("weeded", 5)
	s.fill("source", 5)
	s.prepare("queue create target")
	s.prepare("queue create dead")

	// These two are repeated until they have worked, because a receive or a delete can be lost in an election.
	s.fill("failing --dead-letter dead --max-receives 1 --visibility-timeout 1s", 1)
	s.fill("rewound --rewind 1h --visibility-timeout 1s", 1)
	require.NoError(s.t, cluster.Eventually(commandLimit, func() error {
		_, _ = s.try("receive failing") // the lock ends, and the message goes to the dead-letter queue
		_, _ = s.try("receive rewound --delete")
		return errors.Join(s.hasActive("dead", 1)(), s.shows("queue show rewound", `"rewindable":1,`)())
	}))

	s.prepare("queue create bank --transactional --first-query 1h")
	prepared, err := cluster.RetryValue(func() (string, error) { return sdk.Queue("bank").SendPrepared(ctx, "payment", time.Hour) })
	require.NoError(s.t, err)
	return []change{
		{"queue clear cleared --yes", s.hasActive("cleared", 0)},
		{"queue delete-messages weeded --search message --yes", s.hasActive("weeded", 0)},
		{"queue move-messages source target", s.hasActive("target", 5)},
		{"queue redrive dead", s.hasActive("failing", 1)},
		{"queue rewind rewound --to 50m", s.hasActive("rewound", 1)},
		{"queue decide bank commit " + prepared, s.hasActive("bank", 1)},
	}
}
