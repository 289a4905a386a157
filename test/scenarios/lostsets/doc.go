// Package lostsets tests whole nodes in a cluster of five in which replica sets lose their majority.
package lostsets
