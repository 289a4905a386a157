//go:build integration

package golden

// level10 runs one server with everything that level 10 stores on a single node without shortages, and kills it.
func (m *maker) level10() {
	f := m.singleServer("")
	m.playParts(f, func() {
		f.pausedBacklogs() // their shards record the pauses
		f.failedMessages() // and this one the failures
	})
	m.killSingleServer(f)
}
