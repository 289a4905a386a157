package main

import (
	"fmt"
	"slices"
	"strings"
)

const chartFile = "speed.svg"

// The sizes are in pixels.
const (
	panelWidth, panelHeight = 380, 135
	chartMargin, chartTop   = 20, 60
	labelWidth, longestBar  = 115, 175
	barDistance             = 22
)

// barChart draws a panel for each line, two in a row, each with its own scale. The chart has a background, so it is
// legible on any page.
func (d *draft) barChart(lines ...line) string {
	const title = "Messages a second, with three replicas and flushing"
	var svg strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&svg, format+"\n", args...) }
	add(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img"`,
		2*panelWidth+chartMargin, chartTop+(len(lines)+1)/2*panelHeight-chartMargin)
	add(` font-family="sans-serif" font-size="13" fill="#1f2328"><title>%s</title>`, title)
	add(`<rect width="100%%" height="100%%" rx="8" fill="#fff"/>`)
	add(`<text x="%d" y="28" font-size="15" font-weight="bold">%s</text>`, chartMargin, title)
	drawn := slices.DeleteFunc(slices.Clone(systems), func(s system) bool { return !slices.Contains(allFour, s.name) })
	for i, l := range lines {
		add(`<g transform="translate(%d %d)">`, chartMargin+i%2*panelWidth, chartTop+i/2*panelHeight)
		add(`<text font-weight="bold">%s</text>`, l.title)
		values := figures(drawn, func(s system) float64 { return d.value(l, s.name) })
		for j, s := range drawn {
			y, length, colour := (j+1)*barDistance, longestBar*values[j]/max(1, slices.Max(values)), "#0969da"
			if s.isRival() {
				colour = "#8c959f"
			}
			add(`<text y="%d">%s</text>`, y, d.title(s))
			add(`<rect x="%d" y="%d" width="%.0f" height="16" fill="%s"/>`, labelWidth, y-13, length, colour)
			add(`<text x="%.0f" y="%d">%s</text>`, labelWidth+length+6, y, twoDigits(values[j]))
		}
		add(`</g>`)
	}
	add(`</svg>`)
	return svg.String()
}
