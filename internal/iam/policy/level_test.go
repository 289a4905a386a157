package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestActionsOfLevel4AreRefusedAtLevel3(t *testing.T) {
	parse := func(action string, level3 bool) error {
		_, err := Parse(`{"version":"2.0","statement":[{"effect":"allow","action":"cmqqueue:`+action+`","resource":"*"}]}`, Options{Account: "1", Level3: level3})
		return err
	}
	require.NoError(t, parse("SetMessageDelay", false))
	require.NoError(t, parse("Set*", true))
	require.NoError(t, parse("TraceMessage", true))
	require.ErrorContains(t, parse("SetMessage*", true), "needs feature level 4")
}

func TestRewindTopicIsRefusedAtLevel7(t *testing.T) {
	parse := func(action string, level7 bool) error {
		text := `{"version":"2.0","statement":[{"effect":"allow","action":"cmqtopic:` + action + `","resource":"*"}]}`
		_, err := Parse(text, Options{Account: "1", Level7: level7})
		return err
	}
	require.NoError(t, parse("RewindTopic", false))
	require.NoError(t, parse("*Topic", true))
	require.ErrorContains(t, parse("Rewind*", true), "needs feature level 8")
}
