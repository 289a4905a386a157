// Package replicas tests whole nodes that start, join, lose disks or links, and are backed up and recovered.
package replicas
