// Package examples runs the programs in /examples against a server, as a user would. Each checks its own result.
package examples
