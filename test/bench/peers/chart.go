package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/opencmq/cmq/test/bench/harness"
)

// chartRates are the loads of the chart, in messages a second to manyQueues.
var chartRates = []int{200, 500, 1000, 2000}

// The chart has two panels side by side. The sizes are in pixels.
const (
	panelWidth, chartHeight = 380, 350
	plotLeft, plotWidth     = 60, 290
	plotBottom, plotHeight  = 295, 200
)

// lineStyles differ in their dashes too, for readers who cannot tell the colours apart.
var lineStyles = map[string]struct{ colour, dashes string }{
	"cmq": {"#0969da", "none"}, "cmq-old": {"#6e7781", "2 4"}, rabbit: {"#d1570a", "8 4"},
}

// chart draws the latency against the load as SVG. It has its own background, so it is legible on any page.
type chart struct {
	svg       strings.Builder
	runs      map[resultKey][]Result
	low, high float64 // the ends of the logarithmic axis, in ms
}

// latencyChart returns the chart of the systems that have results for it, or "" if none has.
func latencyChart(systems []string, results []Result) string {
	var c chart
	_, c.runs = groupRuns(results)
	var drawn []string
	var all []float64
	for _, system := range systems {
		_, medians := c.points(system, medianLatency)
		_, tails := c.points(system, p99Latency)
		if len(medians) > 0 {
			drawn, all = append(drawn, system), slices.Concat(all, medians, tails)
		}
	}
	if len(drawn) == 0 {
		return ""
	}
	ticks := logTicks(slices.Min(all), slices.Max(all))
	c.low, c.high = ticks[0], ticks[len(ticks)-1]

	title := fmt.Sprintf("Latency from send to receive: %d queues, three nodes (lower is better)", manyQueues)
	c.add(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img"`,
		2*panelWidth, chartHeight)
	c.add(` font-family="sans-serif" font-size="13" fill="#1f2328"><title>%s</title>`, title)
	c.add(`<rect width="100%%" height="100%%" rx="8" fill="#fff"/>`)
	c.add(`<text x="%d" y="26" font-size="15" font-weight="bold">%s</text>`, plotLeft, title)
	for i, system := range drawn {
		x := plotLeft + 200*i
		c.line(system, fmt.Sprintf("%d,48 %d,48", x, x+32))
		c.add(`<text x="%d" y="52">%s</text>`, x+40, legend(system))
	}
	for i, m := range []metric{medianLatency, p99Latency} {
		c.add(`<g transform="translate(%d)">`, i*panelWidth)
		c.axes(m, ticks)
		for _, system := range slices.Backward(drawn) {
			c.series(system, m)
		}
		c.add(`</g>`)
	}
	c.add(`</svg>`)
	return c.svg.String()
}

func legend(system string) string {
	switch system {
	case "cmq-old":
		return "cmq, earlier release"
	case rabbit:
		return "RabbitMQ 4"
	}
	return system
}

// logTicks returns the shortest part of the series 1, 3, 10, 30 and so on that encloses two positive numbers.
func logTicks(low, high float64) (ticks []float64) {
	for exponent := int(math.Floor(math.Log10(low))); ; exponent++ {
		for _, tick := range []float64{math.Pow10(exponent), 3 * math.Pow10(exponent)} {
			if tick <= low {
				ticks = nil
			}
			ticks = append(ticks, tick)
			if tick > high {
				return ticks
			}
		}
	}
}

// points returns the median of a system's runs at each rate that was measured.
func (c *chart) points(system string, m metric) (rates []int, ms []float64) {
	for _, rate := range chartRates {
		row := workersRow{steady: steadyLoad{manyQueues, rate}, metric: m}
		if median := harness.Median(figures(c.runs[row.key(system)], row.figure)); median > 0 {
			rates, ms = append(rates, rate), append(ms, median)
		}
	}
	return rates, ms
}

func (c *chart) add(format string, args ...any) { fmt.Fprintf(&c.svg, format+"\n", args...) }

func (c *chart) x(rate int) int { return plotLeft + plotWidth*rate/slices.Max(chartRates) }

func (c *chart) y(ms float64) int {
	return plotBottom - int(math.Round(plotHeight*math.Log(ms/c.low)/math.Log(c.high/c.low)))
}

func (c *chart) axes(m metric, ticks []float64) {
	c.add(`<text x="%d" y="%d">%s (logarithmic)</text>`, plotLeft, plotBottom-plotHeight-12, m)
	for _, tick := range ticks {
		c.add(`<path d="M%d %dh%d" stroke="#d0d7de"/>`, plotLeft, c.y(tick), plotWidth)
		c.add(`<text x="%d" y="%d" text-anchor="end">%.6g</text>`, plotLeft-8, c.y(tick)+4, tick)
	}
	for _, rate := range chartRates {
		c.add(`<text x="%d" y="%d" text-anchor="middle">%d</text>`, c.x(rate), plotBottom+20, rate)
	}
	c.add(`<text x="%d" y="%d" text-anchor="middle">messages a second</text>`, plotLeft+plotWidth/2, plotBottom+40)
}

func (c *chart) series(system string, m metric) {
	var points []string
	rates, ms := c.points(system, m)
	for i, rate := range rates {
		x, y := c.x(rate), c.y(ms[i])
		c.add(`<circle cx="%d" cy="%d" r="3.5" fill="%s"/>`, x, y, lineStyles[system].colour)
		points = append(points, fmt.Sprintf("%d,%d", x, y))
	}
	c.line(system, strings.Join(points, " "))
}

func (c *chart) line(system, points string) {
	style := lineStyles[system]
	c.add(`<polyline points="%s" fill="none" stroke="%s" stroke-width="2" stroke-dasharray="%s"/>`,
		points, style.colour, style.dashes)
}
