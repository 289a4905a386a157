package secret

import (
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRandomKeysMayBeNewKeys(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for i := range 1000 {
		p := make([]byte, []int{32, 48, 64}[i%3])
		_, _ = random.Read(p)
		inHex := hex.EncodeToString(p)
		for _, line := range []string{
			inHex, strings.ToUpper(inHex), base64.StdEncoding.EncodeToString(p), base64.RawURLEncoding.EncodeToString(p),
			base64.StdEncoding.EncodeToString([]byte(inHex)), base32.StdEncoding.EncodeToString(p[:32]),
		} {
			require.NoError(t, checkForm(line), line)
		}
	}
}

func TestPassphrasesMayBeNewKeys(t *testing.T) {
	lines := []string{
		"correct-horse-battery-staple-exchange-messages", "Our$ecret-storage-password,for'backups'(2026)!",
		"Tr0ub4dor&3-horse!Tr0ub4dor&3-horse!Tr0ub4dor&3", "KEY=" + New(), New() + New() + New() + New() + New(),
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		line := make([]byte, minBase64Length)
		for i := range line {
			line[i] = byte('!' + random.IntN('~'-'!'+1))
		}
		lines = append(lines, string(line))
	}
	for _, line := range lines {
		require.NoError(t, check(line), line)
		require.NoError(t, checkForm(line), line)
	}
}

func TestOtherLinesAreReadButAreNoNewKeys(t *testing.T) {
	key := New()
	for _, line := range []string{
		`{"data":{"keys":"` + key + `"}}`, `"` + key + `"`, `["` + key + `"]`,
		"https://payments.vault.example/keys/cmq/" + key,
		"arn:aws:kms:eu-west-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab",
		"projects/pay-4711/locations/global/keyRings/cmq/cryptoKeys/disk",
		"alias/payments/production/cmq/disk/eu/west/1",
		"PUT_YOUR_OWN_32_BYTE_KEY_HERE_BEFORE_GOING_LIVE",
		"PleaseInsertTheRealValueHereBeforeProduction",
		"ChangeMeToA32ByteKeyInHexOrBase64BeforeUse12",
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQR",
		strings.Repeat("deadbeef01234567", 4),
		"${CMQ_PAYMENTS_PRODUCTION_STORAGE_ENCRYPTION_KEY}", "{{.Values.payments.production.storage.encryptionKey}}",
		"<the-output-of-cmq-cluster-secret-on-the-first-node>", "REPLACE_WITH_THE_OUTPUT_OF_CMQ_CLUSTER_SECRET!",
	} {
		require.NoError(t, check(line), line)
		require.Error(t, checkForm(line), line)
	}
}

func TestKeysFromJoinedWindowsFiles(t *testing.T) {
	a, b := New(), New()
	lines, _, err := parse("\ufeff" + a + " \r\n\ufeff" + b + "\r\n")
	require.NoError(t, err)
	require.Equal(t, []string{a, b}, lines)
}
