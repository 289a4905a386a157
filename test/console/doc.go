// Package console tests the pages of the web console on real nodes, over HTTP. test/browser tests their scripts.
package console
