package lambda

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFailedItems(t *testing.T) {
	for _, row := range []struct{ response, failed, malformed string }{
		{``, "", ""},
		{`null`, "", ""},
		{`{}`, "", ""},
		{`"done"`, "", ""},
		{`done`, "", ""},
		{`processed a, b and c`, "", ""},
		{`{"batchItemCount":1,"batchItemFailureCount":0,"batchItems":["a"]}`, "", ""},
		{`1e999`, "", ""},
		{`[{"itemIdentifier":"an article"}]`, "", ""},
		{`{"statusCode":500}`, "", ""},
		{`{"batchItemFailures":null}`, "", ""},
		{`{"batchItemFailures":[]}`, "", ""},
		{`{"BatchItemFailures":[]}`, "", ""},
		{`"{\"batchItemFailures\":[]}"`, "", ""},
		{`{"batchItemFailures":[{"itemIdentifier":"b"},{"itemIdentifier":"a"},{"itemIdentifier":"b"}]}`, "a b", ""},

		{`{'batchItemFailures': [{'itemIdentifier': 'c'}]}`, "", "not JSON"},
		{`{"batchItemsFailed":[{"itemIdentifier":"a"}]}`, "", "must be spelled batchItemFailures"},
		{`{"batchItemFailures":[`, "", "not JSON"},
		{`{} {"batchItemFailures":[]}`, "", "not JSON"},
		{`{"batchItemFailures":"a"}`, "", "not a list"},
		{`{"batchItemFailures":{"itemIdentifier":"a"}}`, "", "not a list"},
		{`{"batchItemFailures":["a"]}`, "", "item 1 of batchItemFailures has no itemIdentifier"},
		{`{"batchItemFailures":[{"itemIdentifier":"a"},null]}`, "", "item 2 "},
		{`{"batchItemFailures":[{"itemIdentifier":""}]}`, "", "no itemIdentifier"},
		{`{"batchItemFailures":[{"itemIdentifier":null}]}`, "", "no itemIdentifier"},
		{`{"batchItemFailures":[{"itemIdentifier":1}]}`, "", "no itemIdentifier"},
		{`{"batchItemFailures":[{"ItemIdentifier":"a"}]}`, "", "no itemIdentifier"},
		{`{"batchItemFailures":[{"itemIdentifier":"a"},{"itemIdentifier":"z"}]}`, "", `"z" is not the messageId`},
		{`{"batch_item_failures":[{"itemIdentifier":"a"}]}`, "", "must be spelled batchItemFailures"},
		{`{"batchItemFailure":[{"itemIdentifier":"a"}]}`, "", "must be spelled batchItemFailures"},
		{`"{\"batchItemFailures\":[{\"itemIdentifier\":\"a\"}]}"`, "", "it is a string"},
		{`[{"itemIdentifier":"a"}]`, "", "it is a list"},
	} {
		failed, err := FailedItems([]byte(row.response), []string{"a", "b", "c"})
		if row.malformed != "" {
			require.ErrorContains(t, err, row.malformed, row.response)
			continue
		}
		require.NoError(t, err, row.response)
		require.Equal(t, row.failed, strings.Join(slices.Sorted(maps.Keys(failed)), " "), row.response)
	}
}
