// Package access tests accounts, keys, permissions, roles, auditing and stored secrets on whole nodes.
package access
