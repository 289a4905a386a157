package vault

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/encrypt"
)

func TestSigningKeyIsLostOnlyAfterAllOtherSecretsAreReplaced(t *testing.T) {
	key, state := bytes.Repeat([]byte{1}, 32), meta.New()
	lostAfter := func(commands ...meta.Command) bool {
		for _, c := range commands {
			require.Nil(t, state.Apply(c, 1).Err, "%T", c)
		}
		return signingKeyIsLost(state.Table())
	}
	report := func(fingerprint string) meta.Command {
		return &meta.SetEncryptionKeys{Node: 1, Fingerprints: []string{fingerprint}}
	}
	require.False(t, lostAfter(
		&meta.Bootstrap{Cluster: 1, Nodes: []api.Node{{ID: 1}}}, &meta.RaiseLevel{Level: api.FloorLevel}, report(encrypt.Fingerprint(key)),
		&meta.CreateSigningKey{Key: api.SigningKey{PrivateKey: encrypt.Encrypt(key, "private", OwnerOfSigningKey()...), Certificate: "c"}},
	))
	accessKey := api.AccessKey{ID: "k", Owner: "1", Secret: encrypt.Encrypt(key, "secret")}
	require.False(t, lostAfter(&meta.PutKey{Key: accessKey}, report("other")), "the operator may still put the line back")
	accessKey.Secret = "replaced"
	require.True(t, lostAfter(&meta.DeleteKey{ID: "k"}, &meta.PutKey{Key: accessKey}))
}
