package cmqhttp

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/auth"
)

func TestPackedParametersAreParsedOrRefused(t *testing.T) {
	params, err := parsePacked(nil, []byte("\x01a\x03&%\x00\x01b\x00"), 2)
	require.NoError(t, err)
	want := []auth.Param{{Name: []byte("a"), Value: []byte("&%\x00")}, {Name: []byte("b"), Value: []byte{}}}
	require.Equal(t, want, params)

	for name, row := range map[string]struct {
		packed string
		want   *api.Error
	}{
		"short name":      {"\x02a", api.ErrUnparsable("body")},
		"no value":        {"\x01a", api.ErrUnparsable("body")},
		"short value":     {"\x01a\x02b", api.ErrUnparsable("body")},
		"largest length":  {"\x01a" + strings.Repeat("\xff", 9) + "\x01", api.ErrUnparsable("body")},
		"length overflow": {strings.Repeat("\xff", 11), api.ErrUnparsable("body")},
		"empty name":      {"\x00\x01b", api.ErrParameterKey("")},
		"too many":        {"\x01a\x00\x01b\x00\x01c\x00", api.ErrParameters},
	} {
		_, err := parsePacked(nil, []byte(row.packed), 2)
		require.ErrorIs(t, err, row.want, name)
	}
}
