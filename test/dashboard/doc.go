// Package dashboard runs the queries of docs/operate/dashboard.json in a real Prometheus server. Run it with: make soak NAME=monitoring
package dashboard
