package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIAMPolicyIsReferredToTheImport(t *testing.T) {
	for _, text := range []string{
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`,
		`{"PolicyVersion":{"Document":{"Statement":[]}}}`,
		`{"version":"2.0","statement":{"effect":"allow","action":"sqs:SendMessage","resource":"*"}}`,
		`{"version":"2.0","statement":{"effect":"allow","action":"*","resource":"arn:aws:sqs:*:*:q"}}`,
	} {
		_, err := Parse(text, Options{})
		require.ErrorContains(t, err, "cmq policy import")
		require.NotContains(t, err.Error(), "did you mean")
	}
	_, err := Parse(`{"version":"2.0","Statement":[]}`, Options{})
	require.ErrorContains(t, err, `did you mean "statement"`)
}

func TestAWSActionKeyIsAConditionKey(t *testing.T) {
	mustParse(t, `{"version":"2.0","statement":{"effect":"allow","action":"*","resource":"*",
		"condition":{"string_equal":{"cmq:aws_action":"sqs:TagQueue"}}}}`, Options{})
}
