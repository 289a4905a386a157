package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachQueueReadsOnlyItsOwnSubstitution(t *testing.T) {
	for _, attributes := range []PackedAttributes{
		{}, packHeaders(map[string]string{"k": "v"}), (&MessageAttributes{Sequence: 1, Copy: SharedCopy, GroupID: "g"}).Pack(),
	} {
		stored := Message{Body: []byte("(..)"), Attributes: attributes.WithSubstitutions(1, []Substitution{{7, "ab"}, {8, "cd"}})}
		require.Equal(t, attributes.Hashes(), stored.Attributes.Hashes())
		require.Positive(t, stored.Attributes.SubstitutionBytes())
		for queue, want := range map[QueueID]string{7: "(ab)", 8: "(cd)", 9: "(..)"} {
			m := stored
			m.Substitute(queue)
			require.Equal(t, want, string(m.Body))
			require.Equal(t, string(attributes.Bytes()), string(m.Attributes.Bytes()))
		}
		require.Equal(t, "(..)", string(stored.Body))
	}
}

func TestSubstitutionOutsideTheBodyIsIgnored(t *testing.T) {
	m := Message{Body: []byte("b"), Attributes: PackedAttributes{}.WithSubstitutions(2, []Substitution{{7, "ab"}})}
	m.Substitute(7)
	require.Equal(t, "b", string(m.Body))
}
