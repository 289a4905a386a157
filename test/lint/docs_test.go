package lint

import (
	"bytes"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every action, every command of the TCP protocol and every error code of AWS is documented on its reference page.
func TestPagesNameWhatTheCodeHas(t *testing.T) {
	const troubleshooting, awsError = "docs/reference/troubleshooting.md", `(?:[eE]rrorType\(|prefixed\(|Code: )"(?:\w+\.)*(\w+)"`
	for _, row := range []struct{ code, page, pattern string }{
		{"internal/frontend/action.go", "docs/reference/cmq/README.md", `: +\{"([A-Z]\w+)",`},
		{"internal/frontend/cmqtcp/envelope.go", "docs/reference/cmq/tcp-protocol.md", `\bcmd\w+ += (\d+)`},
		{"internal/frontend/awscall/errors.go", troubleshooting, awsError},
		{"internal/frontend/awscall/batch.go", troubleshooting, awsError},
		{"internal/frontend/sqs/errors.go", troubleshooting, awsError},
		{"internal/frontend/sns/errors.go", troubleshooting, awsError},
	} {
		code, err := fs.ReadFile(repository, row.code)
		require.NoError(t, err)
		page, err := fs.ReadFile(repository, row.page)
		require.NoError(t, err)
		names := regexp.MustCompile(row.pattern).FindAllSubmatch(code, -1)
		require.NotEmpty(t, names, row.code)
		for _, n := range names {
			require.Regexp(t, `\b`+string(n[1])+`\b`, string(page), row.page)
		}
	}
}

var (
	links    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	headings = regexp.MustCompile(`(?m)^#+ (.*)$`)
	unnamed  = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// anchors returns the link targets of a page's headings, as GitHub names them.
func anchors(page []byte) (names []string) {
	for line := range bytes.Lines(page) {
		if line[0] != '#' { // much faster than the regular expression
			continue
		}
		h := headings.FindSubmatch(line)
		if h == nil {
			continue
		}
		names = append(names, strings.ReplaceAll(unnamed.ReplaceAllString(strings.ToLower(string(h[1])), ""), " ", "-"))
	}
	return names
}

// pages lists all Markdown files of the repository.
func pages(t *testing.T) []string { return filesWithSuffix(t, ".md") }

func filesWithSuffix(t *testing.T, suffix string) (all []string) {
	require.NoError(t, fs.WalkDir(repository, ".", func(path string, d fs.DirEntry, err error) error {
		if d.IsDir() && path != "." && isIgnored(d.Name()) {
			return fs.SkipDir
		}
		if strings.HasSuffix(path, suffix) {
			all = append(all, path)
		}
		return err
	}))
	return all
}

// Every link from a page to a file or heading in the repository has an existing target.
func TestLinksLeadSomewhere(t *testing.T) {
	for _, page := range pages(t) {
		text, err := fs.ReadFile(repository, page)
		require.NoError(t, err)
		for _, l := range links.FindAllSubmatch(text, -1) {
			target := string(l[1])
			if strings.Contains(target, ":") {
				continue // an external link
			}
			file, anchor, _ := strings.Cut(target, "#")
			place := path.Join(path.Dir(page), file)
			if file == "" {
				place = page
			}
			info, err := fs.Stat(repository, place)
			assert.NoError(t, err, "%s links to %s", page, target)
			if err == nil && anchor != "" && !info.IsDir() {
				there, err := fs.ReadFile(repository, place)
				require.NoError(t, err)
				assert.Contains(t, anchors(there), anchor, "%s links to %s", page, target)
			}
		}
	}
}

// ofTheRepository matches the names of source and documentation files, as opposed to files that cmq creates at run time.
var ofTheRepository = regexp.MustCompile(`[\w./-]*[a-zA-Z0-9]\.(?:md|go|txt|txtar|proto|sh|tmpl)\b`)

// Each file that a comment names exists, relative to the root, to the comment's directory, or to a directory above it.
func TestCommentsNameFilesThatExist(t *testing.T) {
	for _, s := range sources(t) {
		for _, group := range s.file.Comments {
			for _, name := range ofTheRepository.FindAllString(group.Text(), -1) {
				assert.True(t, name == "_test.go" || isAt(s.dir(), name), "%s names %s", s.name, name)
			}
		}
	}
}

// sourceFile matches the name of a Go file in a page's code span. Names that begin with a dash or an underscore are suffixes.
var sourceFile = regexp.MustCompile("`([a-zA-Z][\\w./-]*\\.go)`")

// Each Go file that a page names exists. A page may leave out the folders that its text makes clear.
func TestPagesNameSourceFilesThatExist(t *testing.T) {
	all, named := filesWithSuffix(t, ".go"), 0
	for _, page := range pages(t) {
		text, err := fs.ReadFile(repository, page)
		require.NoError(t, err)
		for _, found := range sourceFile.FindAllStringSubmatch(fence.ReplaceAllString(string(text), ""), -1) {
			hasName := func(name string) bool { return strings.HasSuffix("/"+name, "/"+found[1]) }
			assert.True(t, slices.ContainsFunc(all, hasName), "%s names %s", page, found[1])
			named++
		}
	}
	require.NotZero(t, named)
}

func isAt(dir, name string) bool {
	if _, err := fs.Stat(repository, path.Join(dir, name)); err == nil || dir == "." {
		return err == nil
	}
	return isAt(path.Dir(dir), name)
}

// Limits for the pages under docs. Sections and pages have no limit, so that no explanation is cut short to pass this test.
const (
	longestLine      = 160 // characters; table rows are exempt
	longestParagraph = 120 // words
)

var (
	fence = regexp.MustCompile("(?ms)^```.*?^```$")
	item  = regexp.MustCompile(`(?m)^ *(?:[-*]|\d+\.) `)
)

// Lines fit a screen, and long text is divided into paragraphs.
func TestLinesAndParagraphsAreShort(t *testing.T) {
	for _, page := range pages(t) {
		if !strings.HasPrefix(page, "docs/") {
			continue
		}
		data, err := fs.ReadFile(repository, page)
		require.NoError(t, err)
		text := string(data)
		for line := range strings.Lines(text) {
			if !strings.HasPrefix(line, "|") {
				assert.LessOrEqual(t, utf8.RuneCountInString(strings.TrimSpace(line)), longestLine, "%s: a line is too long:\n%s", page, line)
			}
		}
		for _, section := range headings.Split(fence.ReplaceAllString(text, ""), -1) {
			for paragraph := range strings.SplitSeq(item.ReplaceAllString(section, "\n\n"), "\n\n") {
				paragraph = strings.TrimSpace(paragraph)
				if strings.HasPrefix(paragraph, "|") {
					continue
				}
				n := len(strings.Fields(paragraph))
				assert.LessOrEqual(t, n, longestParagraph, "%s: a paragraph is too long:\n%s", page, paragraph)
			}
		}
	}
}

// designPages are ARCHITECTURE.md and the design pages of packages.
func designPages(t *testing.T) []string {
	return slices.DeleteFunc(pages(t), func(page string) bool {
		return page != "ARCHITECTURE.md" && path.Base(page) != "DESIGN.md"
	})
}

// Design pages are read in an editor, beside the code. Tables and drawings must fit too.
func TestDesignPagesAreNarrow(t *testing.T) {
	all := designPages(t)
	require.Greater(t, len(all), 1)
	for _, page := range all {
		text, err := fs.ReadFile(repository, page)
		require.NoError(t, err)
		for i, line := range strings.Split(string(text), "\n") {
			assert.Less(t, utf8.RuneCountInString(line), 100, "%s:%d is too wide", page, i+1)
		}
	}
}

// The contents page links to every page under docs. A directory with a README.md is listed by that page, which links to the directory's pages.
func TestContentsNameThePages(t *testing.T) {
	const contents = "docs/README.md"
	require.Contains(t, linkedFiles(t, "README.md"), contents)
	for _, page := range pages(t) {
		if !strings.HasPrefix(page, "docs/") || page == contents {
			continue
		}
		index := path.Join(path.Dir(page), "README.md")
		if _, err := fs.Stat(repository, index); err != nil || index == page {
			index = contents
		}
		assert.True(t, slices.Contains(linkedFiles(t, index), page), "%s has no link to %s", index, page)
	}
}

// linkedFiles returns the targets of a page's links, as paths from the root of the repository.
func linkedFiles(t *testing.T, page string) (files []string) {
	text, err := fs.ReadFile(repository, page)
	require.NoError(t, err)
	for _, link := range links.FindAllStringSubmatch(string(text), -1) {
		file, _, _ := strings.Cut(link[1], "#")
		files = append(files, path.Join(path.Dir(page), file))
	}
	return files
}

// tableHeaders matches the header row of each table, which is the row above the row of dashes.
var tableHeaders = regexp.MustCompile(`(?m)^ *(\|.*\|) *\n *\|[-:| ]+\| *$`)

// Every column of a table has a heading, so that a reader need not guess what its cells mean.
func TestTablesHaveHeaders(t *testing.T) {
	emptyCell := regexp.MustCompile(`\| *\|`)
	tables := 0
	for _, page := range pages(t) {
		text, err := fs.ReadFile(repository, page)
		require.NoError(t, err)
		for _, header := range tableHeaders.FindAllStringSubmatch(fence.ReplaceAllString(string(text), ""), -1) {
			assert.False(t, emptyCell.MatchString(header[1]), "%s: a table has an empty header cell: %s", page, header[1])
			tables++
		}
	}
	require.NotZero(t, tables)
}
