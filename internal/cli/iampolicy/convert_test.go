package iampolicy

import (
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/iam/policy"
)

// test/scenarios/access compares the decisions of converted policies with IAM's.

func TestEveryFormOfAFileGivesTheSamePolicy(t *testing.T) {
	const plain = `{"Version": "2012-10-17", "Id": "a\/b",
	"Statement": {"Effect": "Allow", "Action": ["sqs:PurgeQueue", "s3:Get*"], "Resource": "arn:aws:sqs:*:*:q"}}`
	for name, text := range map[string]string{
		"plain":              plain,
		"tabs and CRLF":      "\t" + strings.ReplaceAll(plain, "\n", "\r\n"),
		"get-policy-version": `{"PolicyVersion": {"Document": ` + plain + `, "VersionId": "v3"}}`,
		"get-role-policy":    `{"RoleName": "r", "PolicyDocument": ` + plain + `}`,
		"URL-encoded":        `{"Document": "` + url.PathEscape(plain) + `"}`,
		"quoted":             strconv.Quote(plain),
		"YAML": "Version: 2012-10-17\nStatement:\n- Effect: Allow\n  Action:\n  - sqs:PurgeQueue\n  - s3:Get*\n" +
			"  Resource: arn:aws:sqs:*:*:q\n",
	} {
		require.True(t, policy.LooksLikeAWS(text), name)
		document, notes, err := Convert(text, Options{})
		require.NoError(t, err, name)
		assert.JSONEq(t, `{"version": "2.0", "statement": [
			{"effect": "allow", "action": ["cmqqueue:ClearQueue"], "resource": ["qcs::tdmq:::queue/q"]}]}`, document, name)
		assert.Contains(t, notes, "statement 1: skipped actions of other services: s3:Get*", name)
	}
}

func TestDenialThatCannotBeExpressedRefusesThePolicy(t *testing.T) {
	const when = `"Resource": "*", "Condition": `
	for _, row := range [][2]string{
		{`"Resource": "arn:aws:sqs:*:*:q?"`, "wildcard ?"},
		{`"Resource": "arn:aws:sqs:*:q"`, "REGION:ACCOUNT:NAME"},
		{`"Resource": "arn:aws:sqs:*:*orders*"`, "REGION:ACCOUNT:NAME"},
		{`"Resource": "arn:aws:sqs:::q"`, "REGION:ACCOUNT:NAME"},
		{`"Resource": "arn:aws:SQS:*:*:q"`, "REGION:ACCOUNT:NAME"},
		{`"Resource": "arn:aws:*orders*"`, "REGION:ACCOUNT:NAME"},
		{`"Resource": "arn:${AWS::Partition}:sqs:*:*:q"`, "variable"},
		{`"Resource": "arn:aws:sns:*:*:t:*"`, "part after the name"},
		{`"Resource": ["arn:aws:sqs:*:*:q", "arn:aws:sqs:*:*:Q"]`, "differ only in case"},
		{`"Resource": ["arn:aws:sqs:*:*:a", "arn:aws-cn:sqs:*:*:b"]`, "partitions"},
		{`"Resource": {"Ref": "Queue"}`, "template"},
		{`"Resource": !Ref Queue`, "template"},
		{`"Resource": []`, "empty list"},
		{`"NotResource": "arn:aws:sqs:*:*:q"`, "no NotResource"},
		{`"Resource": "*", "NotResource": "*"`, "exactly one"},
		{`"Resource": "*", "Effect": "Allow"`, "second time"},
		{`"Resource": "*", "Conditions": {}`, `no field "Conditions"`},
		{when + `{"IpAddress": {"aws:SourceIp": "office"}}`, "not an IP address"},
		{when + `{"StringLike": {"aws:ResourceTag/a": "b*"}}`, "use one of"},
		{when + `{"StringEquals": {"aws:ResourceTag/a": "${aws:username}"}}`, "variable"},
		{when + `{"StringEquals": {"aws:ResourceTag/a": "1", "aws:ResourceTag/b": "1", "aws:ResourceTag/c": "1"}}`, "at most 2"},
	} {
		_, _, err := Convert(`{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"},
			{"Effect": "Deny", "Action": "*", `+row[0]+`}]}`, Options{})
		assert.ErrorContains(t, err, row[1], row[0])
	}
}

func TestDenyingEverythingAlsoForbidsAssumingRoles(t *testing.T) {
	text, _, err := Convert(`{"Statement": {"Effect": "Deny", "Action": "*", "Resource": "*"}}`, Options{})
	require.NoError(t, err)
	document, err := policy.Parse(text, policy.Options{})
	require.NoError(t, err)
	require.True(t, policy.For("2", []policy.Policy{{Document: document}}).DeniesAll(&policy.RequestContext{}))
}

func TestDenialOfAssumeRoleIsKept(t *testing.T) {
	for statement, denied := range map[string]bool{
		`"Action": "sts:AssumeRole", "Resource": "*"`:                       true,
		`"Action": "sts:*", "Resource": "arn:aws:iam::111122223333:role/a"`: true,
		`"NotAction": "sqs:*", "Resource": "*"`:                             true,
		`"Action": "*", "NotResource": "arn:aws:sqs:*:*:*"`:                 true,
		`"NotAction": ["sqs:*", "sts:*"], "Resource": "*"`:                  false,
		`"Action": "*", "Resource": "arn:aws:sqs:*:*:other"`:                false,
	} {
		text, _, err := Convert(`{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"},
			{"Effect": "Deny", `+statement+`}]}`, Options{})
		require.NoError(t, err, statement)
		document, err := policy.Parse(text, policy.Options{})
		require.NoError(t, err)
		has, queue := policy.For("2", []policy.Policy{{Document: document}}), policy.Resource{Kind: policy.Queue, Name: "q"}
		assert.Equal(t, denied, has.DeniesAll(&policy.RequestContext{AWSService: "sts", AWSAction: "AssumeRole"}), statement)
		assert.True(t, has.Allows(policy.ActionNamed("SendMessage"), queue, &policy.RequestContext{}), statement)
	}
}
