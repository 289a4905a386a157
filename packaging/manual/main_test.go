package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func filesBelow(t *testing.T, files fs.FS, roots ...string) (names []string) {
	for _, root := range roots {
		require.NoError(t, fs.WalkDir(files, root, func(name string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				names = append(names, name)
			}
			return err
		}))
	}
	return names
}

func TestPackedManualHasTheFilesThatItLinksTo(t *testing.T) {
	repository, dir := os.DirFS("../.."), t.TempDir()
	require.NoError(t, copyManual(repository, append(filesBelow(t, repository, packed...), "Makefile"), dir))
	manual := os.DirFS(dir)
	require.NoFileExists(t, dir+"/Makefile")

	links := regexp.MustCompile(`\]\(([^):#\s]+)[#)]`)
	unlinked := regexp.MustCompile("\\(`([^`]+)` in a checkout\\)")
	const forDevelopers = `\.(go|md|txt)$|^(client|go\.mod)$`
	checked := 0
	for _, page := range filesBelow(t, manual, ".") {
		if !strings.HasSuffix(page, ".md") {
			continue
		}
		text, err := fs.ReadFile(manual, page)
		require.NoError(t, err)
		for _, link := range links.FindAllStringSubmatch(string(text), -1) {
			_, err := fs.Stat(manual, path.Join(path.Dir(page), link[1]))
			assert.NoError(t, err, "%s links to %s", page, link[1])
			checked++
		}
		for _, source := range unlinked.FindAllStringSubmatch(string(text), -1) {
			assert.Regexp(t, forDevelopers, source[1], "%s links to a file that users need; add it to packed", page)
		}
	}
	require.NotZero(t, checked)
	for _, name := range []string{"examples/orders/main.go", "packaging/helm/cmq/templates/nodes.yaml"} {
		assert.FileExists(t, path.Join(dir, name))
	}
}

func TestOnlyLinksToUnpackedFilesBecomeText(t *testing.T) {
	const kept = "[a](b.md#c) [d](#e) [f](https://example.com/g) ![h](../i.png) [j](../../examples) "
	require.Equal(t, kept+"the\ndesign (`client/DESIGN.md` in a checkout) k (`docs.go` in a checkout)",
		unlinkSources("docs/guides/a.md", kept+"[the\ndesign](../../client/DESIGN.md#retries) [k](../../docs.go)"))
}
