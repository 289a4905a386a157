package console

import (
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

var (
	wanted   = regexp.MustCompile(`\bt\(?\s*"([a-zA-Z.]+)"`)
	composed = regexp.MustCompile(`"([a-zA-Z]+\.)"[ +]`) // {{t (print "load." .)}}
	quoted   = regexp.MustCompile(`"([a-z]+\.[a-zA-Z.]+)"`)
	verbs    = regexp.MustCompile(`%(\[\d\])?[a-z]`)
)

// TestCatalogsAreComplete checks that all catalogs have the same keys, with the same number of format verbs in each text, that every
// key in use exists, and that every key is used.
func TestCatalogsAreComplete(t *testing.T) {
	first := languages()[0]
	used := map[string]bool{}
	begins := []string{"unit.", "done."}
	read := func(files fs.FS, pattern string) {
		names, err := fs.Glob(files, pattern)
		require.NoError(t, err)
		for _, name := range names {
			text, err := fs.ReadFile(files, name)
			require.NoError(t, err)
			for _, m := range wanted.FindAllStringSubmatch(string(text), -1) {
				if !strings.HasSuffix(m[1], ".") { // a key that ends with a dot is a prefix, completed at run time
					require.True(t, first.has(m[1]), "%s asks for %s", name, m[1])
				}
			}
			for _, m := range quoted.FindAllStringSubmatch(string(text), -1) {
				used[m[1]], used[m[1]+".do"] = true, true
			}
			for _, m := range composed.FindAllStringSubmatch(string(text), -1) {
				begins = append(begins, m[1])
			}
		}
	}
	for prefix, table := range map[string]api.SettingTable{
		"setting": new(api.QueueSettings).Table(), "subscriptionSetting": new(api.SubscriptionSettings).Table(),
		"topicSetting": new(api.TopicSettings).Table(),
	} {
		for _, row := range table {
			used[prefix+"."+row.Name], used[prefix+"Hint."+row.Name] = true, true
		}
	}
	read(pageFiles, "pages/*.html")
	read(os.DirFS("."), "[a-z]*.go")
	for key, text := range first.texts {
		require.NotEmpty(t, text, key)
		require.True(t, used[key] || slices.ContainsFunc(begins, func(b string) bool { return strings.HasPrefix(key, b) }), "nobody asks for %s", key)
	}
	for _, w := range languages()[1:] {
		require.ElementsMatch(t, slices.Collect(maps.Keys(first.texts)), slices.Collect(maps.Keys(w.texts)), w.Code)
		for key, text := range w.texts {
			require.Len(t, verbs.FindAllString(text, -1), len(verbs.FindAllString(first.texts[key], -1)), "%s of %s", key, w.Code)
		}
	}
}

func TestLanguageOfTheBrowser(t *testing.T) {
	for accept, want := range map[string]string{
		"": "en", "zh-CN,zh;q=0.9,en;q=0.8": "zh", "de-DE, zh-Hant;q=0.5": "zh", "fr": "en", "en-GB,zh": "en",
	} {
		require.Equal(t, want, catalogFor("", accept).Code, accept)
	}
	require.Equal(t, "zh", catalogFor("zh", "en").Code)
}

func TestChineseHasOneTermForTheRetention(t *testing.T) {
	for _, name := range []string{"words/zh.json", "words/server-zh.json"} {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		ofMessages := strings.ReplaceAll(string(text), "轨迹的保留时间", "") // how long traces are kept
		others := regexp.MustCompile(`.*保留(时间|期).*`).FindAllString(ofMessages, -1)
		require.Empty(t, others, "use 消息生命周期")
	}
}
