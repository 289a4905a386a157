package console

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// The size of the SVG coordinate system in which paths are drawn. Pages scale it to fit.
const chartWidth, chartHeight = 600, 100

// chart holds time series that share one unit, ready for rendering.
type chart struct {
	Title, Top, Middle string
	Lines              []chartLine
}

type chartLine struct {
	Name, Path string
	Last       string // the newest value
	Values     string // all values, formatted and separated by "|", for display under the mouse pointer
}

func (w *catalog) chart(title string, series []api.Series) chart {
	unit, highest := series[0].Metric.Info().Unit, 0.0
	for _, s := range series {
		highest = max(highest, peak(s.Values))
	}
	top := axisTop(highest, unit)
	c := chart{Title: title, Top: w.formatMetricValue(series[0].Metric, top), Middle: w.formatMetricValue(series[0].Metric, top/2)}
	for _, s := range series {
		line := chartLine{Name: w.metricName(s.Metric), Path: plot(s.Values, top), Last: "–"}
		texts := make([]string, len(s.Values))
		for i, value := range s.Values {
			texts[i] = w.formatMetricValue(s.Metric, value)
			if !math.IsNaN(value) {
				line.Last = texts[i]
			}
		}
		line.Values = strings.Join(texts, "|")
		c.Lines = append(c.Lines, line)
	}
	return c
}

func peak(values []float64) (highest float64) {
	for _, value := range values {
		if value > highest { // false for NaN
			highest = value
		}
	}
	return highest
}

// axisTop returns the upper end of the y axis: the smallest value at or above highest that is a round number in the displayed unit,
// and whose half is round too.
func axisTop(highest float64, unit api.Unit) float64 {
	base := 1.0
	for _, larger := range map[api.Unit][]float64{api.UnitSeconds: {0.001, 1, 60, 3600, 86400}, api.UnitBytes: {1 << 10, 1 << 20, 1 << 30, 1 << 40}}[unit] {
		if highest >= larger || larger < 1 && highest > 0 {
			base = larger
		}
	}
	step := 2 * base * math.Pow10(int(math.Log10(max(1, highest/base))))
	if highest > 0 && highest == step/2 && highest > base {
		return highest
	}
	return step * max(1, math.Ceil(highest/step))
}

// plot returns the SVG path for values. A NaN leaves a gap in the line, and a value between two gaps becomes a dot.
func plot(values []float64, top float64) string {
	var b strings.Builder
	format := "M%.0f %.1fh0"
	for i, value := range values {
		if math.IsNaN(value) {
			format = "M%.0f %.1fh0"
			continue
		}
		fmt.Fprintf(&b, format, float64(i*chartWidth)/float64(max(1, len(values)-1)), chartHeight*(1-value/top))
		format = "L%.0f %.1f"
	}
	return b.String()
}

// formatMetricValue formats a value in the unit of its metric.
func (w *catalog) formatMetricValue(m api.Metric, value float64) string {
	switch unit := m.Info().Unit; {
	case math.IsNaN(value):
		return "–"
	case value == 0:
		return "0"
	case unit == api.UnitBytes:
		return w.formatBytes(int64(value))
	case unit == api.UnitSeconds:
		return w.formatDuration(time.Duration(math.Round(min(value, 1e9) * 1e9)))
	case value < 0.1:
		return strconv.FormatFloat(value, 'g', 1, 64)
	}
	return formatRate(value)
}

// metricName returns the translated name of a metric. A metric that is missing from the catalog keeps its English description.
func (w *catalog) metricName(m api.Metric) string {
	if key := "load." + m.String(); w.has(key) {
		return w.text(key)
	}
	return m.Info().Help
}

// subjectName names the queue, node or other subject on which a metric is measured.
func (w *catalog) subjectName(s api.Subject) string {
	if s.Scope == api.ScopeCluster && s.Name != "" { // the name says what it is, such as "queue orders (heap_full)"
		return s.Name
	}
	return strings.TrimSpace(w.text("scope."+string(s.Scope)) + " " + cmp.Or(s.Name, s.Account))
}
