package console

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

func TestControlCharactersAreEscaped(t *testing.T) {
	for text, want := range map[string]string{
		"a\x00b\xff\x1b[2J": `a\u0000b\xff\u001b[2J`, "safe\u202egnp.exe": `safe\u202egnp.exe`, "two\nlines\tof\r": "two\nlines\tof\\u000d", "队列 ✓": "队列 ✓",
	} {
		require.Equal(t, want, escapeControls(text))
	}
	require.Equal(t, "a b c…", oneLine("a\nb  c"+strings.Repeat(" d", 1<<20), 6))
}

func TestNumberFormatting(t *testing.T) {
	require.Equal(t, "-1\u202f234\u202f567", formatNumber(-1234567))
	require.Equal(t, "999", formatNumber(999))
	require.Equal(t, "1.5 KiB", formatBytes(1536))
	require.Equal(t, "0.3", formatRate(0.3))
	require.Equal(t, "1\u202f235", formatRate(1234.6))
	en := languages()[0]
	require.Equal(t, "1 d 2 h", en.formatDuration(26*3600e9))
	require.Equal(t, "15 d", en.formatDuration(15*24*3600e9+3600e9))
	require.Equal(t, "250 ms", en.formatDuration(250e6))
}

func TestCSVCellsAreNotFormulas(t *testing.T) {
	for value, want := range map[any]string{"=1+1": "'=1+1", "\t@x": "'\t@x", "-a": "'-a", "+a": "'+a", "a=b": "a=b", "a;=1": "a;'=1", "": "", -1.5: "-1.5", 1e6: "1000000"} {
		require.Equal(t, want, csvCell(value))
	}
}

func TestChartsShowGapsAndRoundAxes(t *testing.T) {
	require.Equal(t, "M0 100.0h0L200 50.0M600 0.0h0", plot([]float64{0, 1, math.NaN(), 2}, 2))
	for unit, tops := range map[api.Unit]map[float64]float64{
		api.UnitCount: {0: 2, 1: 2, 7: 8, 100: 100, 101: 200}, api.UnitSeconds: {0: 2, 0.003: 0.004, 61: 120, 9000: 4 * 3600}, api.UnitBytes: {3 << 20: 4 << 20},
	} {
		for limit, want := range tops {
			require.InDelta(t, want, axisTop(limit, unit), 1e-9, "%v %s", limit, unit)
		}
	}
}

func TestDeepJSONIsNotIndented(t *testing.T) {
	_, _, text := bodyAs([]byte(`["]\"["]`), "json")
	require.Equal(t, "[\n  \"]\\\"[\"\n]", text)
	_, view, _ := bodyAs([]byte(strings.Repeat("[", 5000)+strings.Repeat("]", 5000)), "json")
	require.Equal(t, "raw", view)
}

func TestJSONIsIndentedByDefault(t *testing.T) {
	const body = `{"z":12345678901234567890123,"a":1.10,"a":1e400}`
	_, view, text := bodyAs([]byte(body), "")
	require.Equal(t, "json", view)
	require.Equal(t, "{\n  \"z\": 12345678901234567890123,\n  \"a\": 1.10,\n  \"a\": 1e400\n}", text)
	_, _, text = bodyAs([]byte(body), "raw")
	require.Equal(t, body, text)
	_, view, _ = bodyAs([]byte(body[1:]), "")
	require.Equal(t, "raw", view)
}

func TestMessageOfAnAWSClientIsShownWithItsUUID(t *testing.T) {
	m := peekedMessage{ID: 17}
	require.Equal(t, "17", m.SenderID())
	m.Attributes = (&api.MessageAttributes{Sender: "1"}).Pack()
	require.Equal(t, m.UUID(0), m.SenderID())
	m.Attributes = (&api.MessageAttributes{Sender: "1", Copy: api.SharedCopy}).Pack().InQueue(3)
	require.Equal(t, m.ID.TopicUUID(0), m.SenderID(), "a copy is shown with the id that its publisher got")
}

func TestTraceWithoutTheOtherSiteClaimsNoCurrentLocation(t *testing.T) {
	page := pageTemplates(clock.OrReal(nil))["en trace"]()
	for missing, heading := range map[bool]string{false: "Current location", true: "Last known location"} {
		v := &pageRequest{Console: new(Console)}
		v.Data = &traceResult{Trace: &api.Trace{Steps: []api.Step{{Kind: api.StepSent}}, OtherSiteMissing: missing}}
		var out strings.Builder
		require.NoError(t, page.ExecuteTemplate(&out, "main", v))
		require.Contains(t, out.String(), heading)
	}
}

func TestTimelineCountsManyFilteredSubscriptionsInOneLine(t *testing.T) {
	page := pageTemplates(clock.OrReal(nil))["en trace"]()
	for filtered, lines := range map[int]int{500: 500, 501: 1} {
		step := api.Step{Kind: api.StepFiltered, At: api.TraceLocation{Topic: "payments", Subscription: "merchant"}}
		v := &pageRequest{Console: new(Console)}
		v.Data = &traceResult{Trace: &api.Trace{Steps: slices.Repeat([]api.Step{step}, filtered)}}
		var out strings.Builder
		require.NoError(t, page.ExecuteTemplate(&out, "main", v))
		require.Equal(t, lines, strings.Count(out.String(), "Filtered out"))
		require.Equal(t, lines == 1, strings.Contains(out.String(), "by 501 subscriptions"))
	}
}
