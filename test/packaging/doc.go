// Package packaging tests the files that are shipped with the program: the systemd unit, the example configuration, the container
// image and the Helm chart.
package packaging
