package store

// RewriteManifest writes the manifest to disk again from memory.
func (s *Store) RewriteManifest() error { return s.change(nil, nil, func(*manifest) {}) }
