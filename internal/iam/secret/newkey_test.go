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

func TestOtherLinesAreReadButAreNoNewKeys(t *testing.T) {
	key := New()
	for _, line := range []string{
		`{"data":{"keys":"` + key + `"}}`, `"` + key + `"`, "KEY=" + key, key + ",", key + "a", "vault:v1:" + key,
		"arn:aws:kms:eu-west-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab",
		"projects/pay-4711/locations/global/keyRings/cmq/cryptoKeys/disk",
		"alias/payments/production/cmq/disk/eu/west/1",
		"PUT_YOUR_OWN_32_BYTE_KEY_HERE_BEFORE_GOING_LIVE",
		"PleaseInsertTheRealValueHereBeforeProduction",
		"ChangeMeToA32ByteKeyInHexOrBase64BeforeUse12",
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQR",
		strings.Repeat("deadbeef01234567", 4),
		base64.StdEncoding.EncodeToString([]byte("this is not a real key, so get a better one")),
		New() + New() + New() + New() + New(),
	} {
		require.NoError(t, check(line), line)
		require.Error(t, checkForm(line), line)
	}
}

func TestKeysFromJoinedWindowsFiles(t *testing.T) {
	a, b := New(), New()
	lines, err := parse("\ufeff" + a + " \r\n\ufeff" + b + "\r\n")
	require.NoError(t, err)
	require.Equal(t, []string{a, b}, lines)
}
