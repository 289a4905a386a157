package sitecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/output"
)

func TestIDFileFormats(t *testing.T) {
	const a, b = "4503599627378688", "4611686018427392001"
	for text, want := range map[string]string{
		a + "\r\n\r\n" + b:                   a + " " + b,
		"\xef\xbb\xbf\"" + a + "\"\n'" + b:   a + " " + b,
		"Orders of May\n\nNo;Msg ID\n1;" + a: a,
		"note,msgId\n\"two\nlines, \"\"quoted\"\"\",=\"" + a + "\"\n5\" disk," + b: a + " " + b,
		" no | message_id\n----+-----\n  1 | " + a + "\n(1 row)\n":                 a,
		"msg_id\n" + a + "\n4.61169E+18":                                           "line 3: 4.61169E+18 is an id that was rounded to a floating-point number",
		"4611686018427390000\n4611686018427400000":                                 "only zeros after their 15th digit",
		"no,msg_id\n1,\n":   "line 2: the row has no message id",
		"msg_id\n17\n":      `line 2: "17" is not a message id`,
		"order,ref\n1," + a: "--id-column NAME",
		"PK\x03\x04\x00":    "save a workbook as CSV",
		"":                  "the file has no message ids",
	} {
		rows, err := readIDs(strings.NewReader(text), "")
		if err != nil {
			require.Contains(t, err.Error(), want, text)
		} else {
			require.Equal(t, want, strings.Join(output.Map(rows, func(m matchRow) string { return fmt.Sprint(m.ID) }), " "), text)
		}
	}
}
