package yamlfile

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
)

// maxReportedProblems is the maximum number of problems that are printed.
const maxReportedProblems = 20

// Checker walks YAML mappings, and collects the problems that it and its caller find.
type Checker struct {
	Problems   []string
	RejectNull bool // a mapping of names must not be null, because --prune would take that as a request to delete all objects
}

// AddProblem records a problem at a position such as "FILE:LINE".
func (r *Checker) AddProblem(at, format string, args ...any) {
	r.Problems = append(r.Problems, at+": "+fmt.Sprintf(format, args...))
}

// Report lists the problems, one per line.
func (r *Checker) Report() string {
	if more := len(r.Problems) - maxReportedProblems; more > 0 {
		return fmt.Sprintf("%s\nand %d more", strings.Join(r.Problems[:maxReportedProblems], "\n"), more)
	}
	return strings.Join(r.Problems, "\n")
}

// EachKey calls do for each valid key of a YAML mapping, and records a problem for each invalid key. If known is nil, every valid
// queue or topic name is accepted as a key.
func (r *Checker) EachKey(path, of string, section *yaml.Node, known []string, do func(at, key string, value *yaml.Node)) {
	section = ResolveAlias(section)
	switch {
	case section.ShortTag() == "!!null":
		if r.RejectNull && known == nil { // more likely a template that produced nothing than an intent to delete everything
			r.AddProblem(fmt.Sprintf("%s:%d", path, section.Line), "%[1]s has no value; to have --prune delete all %[1]s, write %[1]s: {}", of)
		}
		return
	case section.Kind != yaml.MappingNode:
		r.AddProblem(fmt.Sprintf("%s:%d", path, section.Line), `%s must have lines of the form "NAME: …"; %s`, of, describeNonMapping(section))
		return
	}
	seen := make(map[string]int)
	content := mergedContent(section, maxMergeDepth)
	for i := 0; i+1 < len(content); i += 2 {
		key, value := content[i], ResolveAlias(content[i+1])
		at, folded := fmt.Sprintf("%s:%d", path, key.Line), api.FoldName(key.Value)
		line, again := seen[folded]
		seen[folded] = key.Line
		switch {
		case again:
			r.AddProblem(at, "%s is given twice; the first is in line %d", key.Value, line)
		case strings.Contains(key.Value, "\u00a0"):
			r.AddProblem(at, "%q has a no-break space, which looks like an ordinary space; replace it", key.Value)
		case strings.ContainsAny(key.Value, "“”‘’„"):
			r.AddProblem(at, "%s has curly quotes; replace them with straight ones", key.Value)
		case known == nil && !api.ValidTopicName(key.Value): // the least strict rule; the cluster checks the names of other resources
			r.AddProblem(at, "%q is not a valid name: %s", key.Value, advice.NameRule)
		case known != nil && !slices.Contains(known, key.Value):
			text := "the valid keys are " + strings.Join(known, ", ")
			if similar := flagvalue.SimilarFlags(key.Value, known); len(similar) > 0 {
				text = "did you mean " + strings.Join(similar, " or ") + "?"
			}
			r.AddProblem(at, "%s has no setting %q; %s", of, key.Value, text)
		default:
			do(at, key.Value, value)
		}
	}
}

// describeNonMapping describes a value that was found where a YAML mapping is expected.
func describeNonMapping(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.SequenceNode:
		return "this is a list"
	case strings.HasPrefix(n.Value, "//"), strings.HasPrefix(n.Value, "/*"):
		return "this is a comment that neither JSON nor YAML allows; remove it, or start it with #"
	case strings.Contains(n.Value, "\u00a0"):
		return "this line has a no-break space, which looks like an ordinary space; replace it"
	}
	return fmt.Sprintf("found %q; check the indentation, and the space after the colon", output.OneLine(n.Value, 40))
}

// ResolveAlias returns the node that a YAML alias refers to, or n itself if it is not an alias.
func ResolveAlias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// maxMergeDepth limits the nesting of YAML merge keys, because a mapping can merge itself.
const maxMergeDepth = 4

// mergedContent returns the keys and values of a YAML mapping, followed by those that it inherits through "<<: *NAME" and does not
// override.
func mergedContent(section *yaml.Node, deep int) (own []*yaml.Node) {
	var others []*yaml.Node
	for i := 0; i+1 < len(section.Content); i += 2 {
		key, value := section.Content[i], ResolveAlias(section.Content[i+1])
		if key.Tag == "!!merge" && value.Kind == yaml.MappingNode && deep > 0 {
			others = append(others, mergedContent(value, deep-1)...)
		} else {
			own = append(own, section.Content[i:i+2]...)
		}
	}
	reported := make(map[string]bool)
	for i := 0; i < len(own); i += 2 {
		reported[own[i].Value] = true
	}
	for i := 0; i < len(others); i += 2 {
		if !reported[others[i].Value] {
			own = append(own, others[i:i+2]...)
		}
		reported[others[i].Value] = true
	}
	return own
}
