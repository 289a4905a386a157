//go:build integration

package golden

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// pack writes the files below dir into the compressed archive name. The archive has no timestamps or owners, so it is reproducible.
func pack(t testing.TB, dir, name string) {
	var out bytes.Buffer
	zipped, err := gzip.NewWriterLevel(&out, gzip.BestCompression)
	require.NoError(t, err)
	w := tar.NewWriter(zipped)
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir || d.Type() == fs.ModeSymlink { // cmq dev keeps a link to its program
			return err
		}
		short, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		if d.IsDir() {
			return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: filepath.ToSlash(short) + "/", Mode: 0o700, Format: tar.FormatPAX})
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		length := strconv.Itoa(len(data))
		data = bytes.TrimRight(data, "\x00")
		if err := w.WriteHeader(&tar.Header{
			Name: filepath.ToSlash(short), Mode: 0o600, Size: int64(len(data)), Format: tar.FormatPAX, PAXRecords: map[string]string{lengthRecord: length},
		}); err != nil {
			return err
		}
		_, err = w.Write(data)
		return err
	}))
	require.NoError(t, w.Close())
	require.NoError(t, zipped.Close())
	require.NoError(t, os.WriteFile(name, out.Bytes(), 0o644))
}

// load reads the record beside an archive. It expands each message that has a Count into that many messages.
func load(t testing.TB, name string) *record {
	data, err := os.ReadFile(name)
	require.NoError(t, err)
	r := new(record)
	require.NoError(t, json.Unmarshal(data, r))
	for _, m := range slices.Clone(r.Messages) {
		for i := range m.Count {
			r.Messages = append(r.Messages, &message{Place: m.Place, Text: fmt.Sprintf("%s %d", m.Text, i), Due: m.Due + int64(i%lanes)*1000})
		}
	}
	r.Messages = slices.DeleteFunc(r.Messages, func(m *message) bool { return m.Count > 0 })
	return r
}

// save writes the record with one message or answer per line.
func (r *record) save(t testing.TB, name string) {
	data, err := json.Marshal(r)
	require.NoError(t, err)
	data = bytes.ReplaceAll(data, []byte(`,{"`), []byte(",\n{\""))
	require.NoError(t, os.WriteFile(name, append(data, '\n'), 0o644))
}
