package importcmd

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRegionOfTheSource(t *testing.T) {
	for _, row := range []struct{ from, flag, variable, want string }{
		{"https://sqs.eu-west-1.amazonaws.com/", "", "env", "eu-west-1"},
		{"https://sqs.cn-north-1.amazonaws.com.cn", "", "", "cn-north-1"},
		{"https://vpce-1.sqs.us-west-2.vpce.amazonaws.com", "", "", "us-west-2"},
		{"https://sqs.eu-west-1.amazonaws.com", "flag", "env", "flag"},
		{"http://sqs.example.test:9324", "", "env", "env"},
		{"http://127.0.0.1:7670", "", "", "us-east-1"},
	} {
		env := map[string]string{"AWS_ACCESS_KEY_ID": "i", "AWS_SECRET_ACCESS_KEY": "k", "AWS_SESSION_TOKEN": "t", "AWS_DEFAULT_REGION": row.variable}
		c, err := sourceConfig(row.from, row.flag, func(name string) string { return env[name] })
		require.NoError(t, err)
		require.Equal(t, []string{row.want, "i", "k", "t"}, []string{c.Region, c.KeyID, c.Secret, c.SessionToken}, row.from)
	}
}
