package lint

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	codeSpan = regexp.MustCompile("`[^`]*`")

	// joinedMarker matches the marker of a list item, heading, quotation or table row that follows the end of a sentence.
	joinedMarker = regexp.MustCompile(`(?:[.:!?][*_)"]* |[。：！？] ?)(?:[-*+>|]|#{1,6})(?: |$)`)
	joinedNumber = regexp.MustCompile(`(?:[.!?][*_)"]* +|[。！？] *)\d{1,2}\.(?: |$)|[:：] *1\. `)
)

// joinedBlocks returns the numbers of the lines inside which another block begins.
func joinedBlocks(page string) (lines []int) {
	inCode := false
	for i, line := range strings.Split(page, "\n") {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "```") {
			inCode = !inCode
		}
		if inCode || strings.HasPrefix(line, "|") {
			continue
		}
		line = codeSpan.ReplaceAllString(line, "code")
		if joinedMarker.MatchString(line) || joinedNumber.MatchString(line) {
			lines = append(lines, i+1)
		}
	}
	return lines
}

// Wrapping a page can join two blocks. Markdown then shows the second as the end of the first.
func TestListItemsAndHeadingsBeginTheirOwnLines(t *testing.T) {
	for _, page := range pages(t) {
		text, err := fs.ReadFile(repository, page)
		require.NoError(t, err)
		assert.Empty(t, joinedBlocks(string(text)), "%s: a list item, heading or table begins inside these lines", page)
	}
}

func TestJoinedBlocksAreFound(t *testing.T) {
	for _, text := range []string{
		"- One. - Two.", "- **One.** -\n  Two.", "* One (a.) * Two", "Steps: - One", "Steps: 1. One", "1. One. 2. Two.",
		"Text. ## Heading", "Text. | a | b |", "- 一。- 二。",
	} {
		assert.Equal(t, []int{1}, joinedBlocks(text), text)
	}
	for _, text := range []string{"- One.\n- Two.", "Use `a. - b`.", "```\na. - b\n```", "It needs level 4. Use 3 - 1."} {
		assert.Empty(t, joinedBlocks(text), text)
	}
}
