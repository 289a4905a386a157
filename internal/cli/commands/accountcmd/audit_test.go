package accountcmd

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// TestAuditVerifyNamesTheBrokenLine covers missing, swapped and changed records.
func TestAuditVerifyNamesTheBrokenLine(t *testing.T) {
	var lines []string
	last := "of a record before"
	for i := range uint64(6) {
		line := string(api.Payload(&api.Audited{Number: 40 + i, Previous: last, Action: "CreateQueue", On: "queue 1/a"}))
		sum := sha256.Sum256([]byte(line))
		lines, last = append(lines, line), hex.EncodeToString(sum[:])
	}
	verify := func(lines ...string) (v auditVerification, problem string) {
		if err := v.read(strings.NewReader(strings.Join(lines, "\n"))); err != nil {
			problem = err.Error()
		}
		return v, problem
	}
	v, problem := verify(lines...)
	require.Empty(t, problem)
	require.Equal(t, auditVerification{6, 40, 45, last}, v)

	recovered := string(api.Payload(&api.Audited{Number: 46 + api.NewNumberGap(1, 0).Counters(), Previous: last}))
	_, problem = verify(lines[5], recovered)
	require.Empty(t, problem)
	_, problem = verify(lines[4], recovered)
	require.Contains(t, problem, "line 2: the hash chain breaks after record 44")

	for want, bad := range map[string][]string{
		"line 3: records 42 to 43 are missing":                    slices.Concat(lines[:2], lines[4:]),
		"line 3: record 42 is missing":                            {lines[0], lines[1], lines[3], lines[2]},
		"line 3: record 41 is out of order: it follows record 41": {lines[0], lines[1], lines[1]},
		"line 2: record 41 was changed, or record 42 was: the hash stored in the later record does not match the earlier record": {lines[0], strings.Replace(lines[1], "1/a", "1/b", 1), lines[2]},
		"line 2 is not an audit record: invalid character 'x' looking for beginning of value":                                    {lines[0], "x"},
		"the file has no audit records": nil,
	} {
		_, problem := verify(bad...)
		require.Equal(t, want, problem)
	}
}

func TestAuditCaller(t *testing.T) {
	for want, r := range map[string]api.Audited{
		"1/7": {Actor: api.Actor{Account: "1", User: "7"}}, "operators": {Actor: api.Actor{Account: api.Operators}}, "the cluster": {},
		"shop/anna": {Actor: api.Actor{Account: "2", User: "7"}, AccountName: "shop", UserName: "anna"},
		"SNS link":  {Actor: api.Actor{Address: "192.0.2.1:4000"}}, "unknown": {Actor: api.Actor{Address: "192.0.2.1"}, Times: 1},
	} {
		require.Equal(t, want, auditCaller(&adminapi.AuditRecord{Audited: r}))
	}
}
