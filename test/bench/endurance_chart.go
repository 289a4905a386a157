package main

import (
	"fmt"
	"slices"
	"strings"
)

// The sizes are in pixels.
const (
	plotWidth, plotHeight   = 200, 80
	panelWidth, panelHeight = 260, 150
	chartMargin, chartTop   = 20, 60
	panelsInRow             = 3
)

// growthChart draws a panel for each size, with a bar for each tenth and a line at the goal. The chart has a
// background, so it is legible on any page.
func growthChart(tenths []tenth) string {
	const title = "Sizes at equal backlog, in each tenth of the run"
	var svg strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&svg, format+"\n", args...) }
	add(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img"`,
		panelsInRow*panelWidth+chartMargin, chartTop+(len(sizes)+panelsInRow-1)/panelsInRow*panelHeight)
	add(` font-family="sans-serif" font-size="13" fill="#1f2328"><title>%s</title>`, title)
	add(`<rect width="100%%" height="100%%" rx="8" fill="#fff"/>`)
	add(`<text x="%d" y="28" font-size="15" font-weight="bold">%s</text>`, chartMargin, title)
	for i, s := range sizes {
		var values []float64
		for _, t := range tenths {
			values = append(values, t.median(s.of))
		}
		goal := maxGrowth * values[1]
		scale := plotHeight / max(goal, slices.Max(values), 1)
		const base, step = plotHeight + 15, plotWidth / 10
		row, column := i/panelsInRow, i%panelsInRow
		add(`<g transform="translate(%d %d)">`, chartMargin+column*panelWidth, chartTop+row*panelHeight)
		add(`<text font-weight="bold">%s</text>`, s.name)
		for j, value := range values {
			if len(tenths[j].samples) == 0 {
				add(`<text x="%d" y="%d" text-anchor="middle">?</text>`, j*step+step/2-2, base-4)
			} else {
				add(`<rect x="%d" y="%.1f" width="%d" height="%.1f" fill="#0969da"/>`,
					j*step, base-value*scale, step-4, value*scale)
			}
			add(`<text x="%d" y="%d" font-size="11" text-anchor="middle">%d</text>`, j*step+step/2-2, base+14, j+1)
		}
		add(`<path d="M0 %.1f h%d" stroke="#8c959f" stroke-dasharray="4 3"/>`, base-goal*scale, plotWidth)
		add(`<text x="%d" y="%.1f" font-size="11">%.0f</text>`, plotWidth+4, base-goal*scale+4, goal)
		add(`</g>`)
	}
	add(`<text x="%d" y="%d" font-size="11">The dashed line is a fifth above the second tenth.</text>`,
		chartMargin, chartTop+(len(sizes)+panelsInRow-1)/panelsInRow*panelHeight-14)
	add(`</svg>`)
	return svg.String()
}
