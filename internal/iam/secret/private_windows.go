package secret

import "io/fs"

// checkPrivate accepts every file, because on Windows the mode does not show who may read it.
func checkPrivate(string, fs.FileInfo, []string) error { return nil }

// explainDenied explains how to fix a file that this user cannot open.
func explainDenied(string) string { return "give the user who runs cmq permission to read it" }
