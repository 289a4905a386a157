// Command manual copies the manual of a release into the folder that it is given. It runs in the root of the
// repository, and reads the names of the repository's files from standard input, as git ls-files -z writes them.
//
// The copy keeps the layout of the repository, so links and the paths in commands stay valid. A link to a file that is
// not packed becomes plain text with the file's path.
package main

import (
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// packed lists the files and folders of the manual: its pages, and the files that they tell users to read or to use.
var packed = []string{
	"docs", "README.md", "README.zh-CN.md", "CHANGELOG.md", "SECURITY.md", "LICENSE",
	"compose.yaml", "examples", "internal/frontend/cmqtcp/tcppb/cmq.proto", "packaging/helm/cmq", "test/aws/sender",
}

// relativeLink matches a link without a scheme. Its groups are the text, and the target without its anchor.
var relativeLink = regexp.MustCompile(`\[([^\[\]]*)\]\(([^):#\s]+)(?:#[^)\s]*)?\)`)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: git ls-files -z | go run ./packaging/manual FOLDER")
	}
	names, err := io.ReadAll(os.Stdin)
	if err != nil {
		log.Fatal(err)
	}
	if err := copyManual(os.DirFS("."), strings.Split(string(names), "\x00"), os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

// copyManual copies those of the named files that are packed.
func copyManual(repository fs.FS, names []string, dir string) error {
	for _, name := range names {
		if !isPacked(name) {
			continue
		}
		data, err := fs.ReadFile(repository, name)
		if err != nil {
			return err
		}
		if path.Ext(name) == ".md" {
			data = []byte(unlinkSources(name, string(data)))
		}
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(file, data, 0o644); err != nil {
			return err
		}
	}
	return nil
}

func isPacked(name string) bool {
	for _, p := range packed {
		if name == p || strings.HasPrefix(name, p+"/") {
			return true
		}
	}
	return false
}

// unlinkSources replaces the links of a page that lead to files that are not packed.
func unlinkSources(page, text string) string {
	return relativeLink.ReplaceAllStringFunc(text, func(link string) string {
		parts := relativeLink.FindStringSubmatch(link)
		target := path.Join(path.Dir(page), parts[2])
		if isPacked(target) {
			return link
		}
		return fmt.Sprintf("%s (`%s` in a checkout)", parts[1], target)
	})
}
