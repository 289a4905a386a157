package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/knadh/koanf/providers/env/v2"
	"github.com/knadh/koanf/providers/posflag"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/internal/base/bom"
	"github.com/opencmq/cmq/internal/base/nearest"
)

// maxFile limits the size of the configuration file. A real file has a few kilobytes.
const maxFile = 1 << 20

// Problem is one thing wrong with the configuration.
type Problem struct {
	Source string // "cmq.yaml:7", "CMQ_NODE_ID", "--node-id" or "default"
	Key    string // empty if it concerns no single key
	Text   string
}

// Problems is an error that lists all problems, one per line.
type Problems []Problem

// Error lists the problems.
func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = p.Text
		if p.Key != "" {
			lines[i] = p.Key + " " + p.Text
		}
		if p.Source != "" {
			lines[i] = p.Source + ": " + lines[i]
		}
	}
	if len(lines) == 1 {
		return "configuration: " + lines[0]
	}
	return fmt.Sprintf("configuration has %d problems:\n  %s", len(lines), strings.Join(lines, "\n  "))
}

// Flags adds a flag for every key to fs, for Sources.Flags.
func Flags(fs *pflag.FlagSet) { flags(fs, Keys()) }

func flags(fs *pflag.FlagSet, keys []Key) {
	for _, k := range keys {
		text := k.Doc
		if len(k.oneof) > 0 {
			text += " One of " + strings.Join(k.oneof, ", ") + "."
		}
		switch {
		case k.kind == reflect.Slice:
			fs.Var(&listFlag{text: k.Default}, k.Flag, text)
		case k.IsBoolean():
			fs.String(k.Flag, k.Default, text)
			fs.Lookup(k.Flag).NoOptDefVal = "true"
		default:
			fs.String(k.Flag, k.Default, text)
		}
	}
}

// listFlag is the value of a repeatable flag: all given values, joined with commas.
type listFlag struct {
	text  string
	given bool
}

// Set appends a value. The first call replaces the default.
func (l *listFlag) Set(text string) error {
	if l.given {
		text = l.text + "," + text
	}
	l.text, l.given = text, true
	return nil
}

// String returns the joined values.
func (l *listFlag) String() string { return l.text }

// Type is shown in the help.
func (l *listFlag) Type() string { return "strings" }

// Sources are the sources of settings. Each is optional.
type Sources struct {
	File    string         // path of a YAML file
	Environ []string       // as returned by os.Environ
	Flags   *pflag.FlagSet // set up by Flags; flags that were not given are ignored

	Warn func(text string) // receives warnings about settings that are valid but probably unintended; may be nil
}

// Load reads and validates the configuration of a server. The error is of type Problems.
func Load(src Sources) (Config, error) { return load(src, (*Config).Validate) }

func load(src Sources, validate func(*Config) Problems) (Config, error) {
	l := loader{keys: Keys(), aliases: map[string]string{"CMQ_SECRET_ID": "auth.secret_id", "CMQ_SECRET_KEY": "auth.secret_key", "CMQ_SECRET_KEY_FILE": "auth.secret_key_file"}}
	cfg := Default()
	l.load(src, reflect.ValueOf(&cfg).Elem())
	cfg.idAt, cfg.secretAt = KeyFrom(l.accessKey[:])
	cfg.inline = l.inline
	return cfg, l.allProblems(validate(&cfg))
}

// Override changes the settings of cfg for which environ has a variable, and returns the name of that variable for each key. It does
// not validate the result. The error is of type Problems.
func Override(cfg *Config, environ []string) (variables map[string]string, err error) {
	l := loader{keys: Keys()}
	l.load(Sources{Environ: environ}, reflect.ValueOf(cfg).Elem())
	return l.source, l.allProblems(nil)
}

// load reads all sources into the struct into, which is a Config or an Agent.
func (l *loader) load(src Sources, into reflect.Value) {
	l.source, l.reported, l.k = make(map[string]string), make(map[string]bool), koanf.New(".")
	l.file(src.File)
	l.environ(src.Environ)
	l.flags(src.Flags)
	l.decode(into)
	l.secretFiles(into)
	if text := cmp.Or(MixedKeyWarning(l.accessKey[:]), l.overriddenKeyWarning()); text != "" && src.Warn != nil {
		src.Warn(text)
	}
}

// allProblems returns the problems from loading together with the validation problems in found, or nil if there are none. It omits
// validation problems that only follow from a reported problem: a value that could not be parsed still has its default.
func (l *loader) allProblems(found Problems) error {
	for _, p := range l.problems {
		l.reported[p.Key] = true
	}
	for _, p := range found {
		section, _, _ := strings.Cut(p.Key, ".")
		if !l.fileIgnored && !l.reported[p.Key] && !l.reported[section] {
			l.report(cmp.Or(p.Source, l.source[p.Key]), p.Key, p.Text)
		}
	}
	if len(l.problems) > 0 {
		return l.problems
	}
	return nil
}

// loader merges the sources in order of ascending precedence.
type loader struct {
	keys        []Key
	k           *koanf.Koanf
	aliases     map[string]string // additional variable name → key
	source      map[string]string // key → where its value came from
	reported    map[string]bool   // keys and sections for which a problem has been reported
	fileIgnored bool              // the file could not be used, so it is unknown which settings are really missing
	problems    Problems
	unknown     int            // the number of unknown keys
	inline      []inlineSecret // see Config.inline

	accessKey [locationCount]KeyLocation
}

func (l *loader) report(source, key, text string) {
	l.problems = append(l.problems, Problem{source, key, text})
}

func (l *loader) names() []string {
	names := make([]string, len(l.keys))
	for i, k := range l.keys {
		names[i] = k.Name
	}
	return names
}

// mapProvider is a koanf provider for values that are already decoded.
type mapProvider map[string]any

func (t mapProvider) ReadBytes() ([]byte, error)    { return nil, errors.New("a tree has no bytes") }
func (t mapProvider) Read() (map[string]any, error) { return t, nil }

func (l *loader) file(path string) {
	if path == "" {
		return
	}
	if at, err := l.read(path); err != nil {
		l.fileIgnored = true
		l.report(at, "", err.Error())
	}
}

// read loads the file. An error makes the whole file unusable, and at is its location.
func (l *loader) read(path string) (at string, err error) {
	data, err := readFile(path)
	if err != nil {
		return path, err
	}
	var doc, more yaml.Node
	documents := yaml.NewDecoder(bytes.NewReader(jsonAsYAML(data)))
	if err := documents.Decode(&doc); err != nil && !errors.Is(err, io.EOF) {
		return syntaxError(path, data, err)
	}
	if err := documents.Decode(&more); len(doc.Content) > 0 && (err != nil && !errors.Is(err, io.EOF) || len(more.Content) > 0) {
		return fmt.Sprintf("%s:%d", path, max(more.Line, 1)), errors.New(`has content after a line "---", which would be ignored; remove that line`)
	}
	if len(doc.Content) == 0 {
		return "", nil // empty, or comments only
	}
	if doc.Content[0].Kind != yaml.MappingNode {
		return path, errors.New(`is not a list of "key: value" lines`)
	}
	l.fileIgnored = l.walk(path, "", doc.Content[0]) || l.unknown > maxUnknownKeys
	if l.fileIgnored {
		return "", nil // a duplicate key is ambiguous, and many unknown keys suggest another program's file
	}
	keepScalarsAsText(&doc)
	var values map[string]any
	if err := doc.Decode(&values); err != nil {
		return path, errors.New(strings.TrimPrefix(err.Error(), "yaml: "))
	}
	return path, l.k.Load(mapProvider(values), nil)
}

// keepScalarsAsText keeps the YAML decoder from interpreting values. It would read 0123 as 83, 1.10 as 1.1 and 1e3 as 1000, but
// access keys and names are text. Key.parse interprets each value by the type of its setting.
func keepScalarsAsText(n *yaml.Node) {
	switch n.ShortTag() {
	case "!!int", "!!float", "!!bool", "!!timestamp":
		n.Tag = "!!str"
	}
	for _, c := range n.Content {
		keepScalarsAsText(c)
	}
}

// unquotedStar matches a line with a value such as *.paid, which cannot be a YAML alias.
var unquotedStar = regexp.MustCompile(`^[^#]*(:\s|-\s|\[|,)\s*\*([.,\]\s]|$)`)

// findCommonMistake searches an invalid file for mistakes that the YAML parser explains badly, mostly damage from editors and chat
// programs.
func findCommonMistake(data []byte) (line int, err error) {
	for text := range strings.Lines(string(data)) {
		line++
		indent := text[:len(text)-len(strings.TrimLeft(text, " \t"))]
		switch {
		case strings.Contains(text, "\x00"):
			return line, errors.New("contains NUL bytes; save the file as UTF-8")
		case !utf8.ValidString(text):
			return line, fmt.Errorf("%.40q is not UTF-8; save the file in that encoding", strings.TrimRight(text, "\r\n"))
		case strings.Contains(indent, "\t") && strings.TrimSpace(text) != "":
			return line, errors.New("is indented with a tab; YAML requires spaces")
		case strings.Contains(text, "\u00a0"):
			return line, errors.New("has a no-break space, which looks like an ordinary space; replace it with an ordinary space")
		case strings.HasPrefix(text, "```"):
			return line, errors.New("is the fence of a code block (```); remove it")
		case strings.HasPrefix(text[len(indent):], "//"), strings.HasPrefix(text[len(indent):], "/*"):
			return line, errors.New("is a comment that neither JSON nor YAML allows; remove it, or start it with #")
		case unquotedStar.MatchString(text):
			return line, errors.New(`has a value that starts with *, which YAML reads as an alias; put the value in quotes, as in "*.paid"`)
		}
	}
	return 0, nil
}

func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("cannot be opened: %w", errors.Unwrap(err))
	}
	defer f.Close()
	if st, err := f.Stat(); err == nil && !st.Mode().IsRegular() {
		return nil, errors.New("is not a file")
	}
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", err)
	}
	if len(data) > maxFile {
		return nil, fmt.Errorf("is larger than %d bytes; that is not a configuration file", maxFile)
	}
	return bom.Decode(data), nil
}

// maxUnknownKeys limits how many unknown keys are reported. A file with more probably belongs to another program.
const maxUnknownKeys = 20

// walk records the line of every key, and reports unknown and duplicate keys. It returns whether there were duplicates.
func (l *loader) walk(path, prefix string, m *yaml.Node) (duplicates bool) {
	seen := make(map[string]int)
	for i := 0; i+1 < len(m.Content); i += 2 {
		name, value := prefix+m.Content[i].Value, m.Content[i+1]
		at := fmt.Sprintf("%s:%d", path, m.Content[i].Line)
		if line, again := seen[name]; again {
			l.report(at, name, fmt.Sprintf("is given twice; the first is in line %d", line))
			duplicates = true
			continue
		}
		seen[name] = m.Content[i].Line
		known := slices.ContainsFunc(l.keys, func(k Key) bool { return k.Name == name })
		section := slices.ContainsFunc(l.keys, func(k Key) bool { return strings.HasPrefix(k.Name, name+".") })
		switch {
		case known:
			l.source[name] = at
			if value.Kind == yaml.AliasNode {
				value = value.Alias
			}
			l.recordKeyPart(inFile, name, at, value.Value)
			if l.isSecret(name, value.Value) {
				l.inline = append(l.inline, inlineSecret{File{name, path}, at})
			}
		case section && value.Kind == yaml.MappingNode:
			duplicates = l.walk(path, name+".", value) || duplicates
		case section:
			l.report(at, name, "is a section; indent its keys below it")
		case l.unknown == maxUnknownKeys:
			l.report(at, "", "more unknown keys follow; is this a configuration of cmq?")
			fallthrough
		case l.unknown > maxUnknownKeys:
			l.unknown++
		default:
			l.unknown++
			l.reported[nearest.Word(name, l.names())] = true // the intended key is missing only because of this typo
			l.report(at, "", fmt.Sprintf("unknown key %q%s", name, nearest.Hint(name, l.names())))
		}
	}
	return duplicates
}

// environ loads the CMQ_SECTION_KEY variables. It ignores other variables that begin with CMQ_, because container platforms create
// some (CMQ_SERVICE_HOST). A name that is very close to a known name is reported as a typo.
func (l *loader) environ(environ []string) {
	byEnv := make(map[string]string)
	var names []string
	for _, k := range l.keys {
		byEnv[k.Env] = k.Name
		names = append(names, k.Env)
	}
	set := make(map[string]bool)
	for _, e := range environ {
		name, _, _ := strings.Cut(e, "=")
		set[name] = true
		if byEnv[name] != "" || l.aliases[name] != "" || !strings.HasPrefix(name, "CMQ_") {
			continue
		}
		if suggestion := nearest.Word(name, names); suggestion != "" && nearest.Distance(name, suggestion) <= 2 {
			l.report(name, "", fmt.Sprintf("unknown variable; did you mean %q?", suggestion))
		}
	}
	p := env.Provider(".", env.Opt{
		Prefix:      "CMQ_",
		EnvironFunc: func() []string { return environ },
		TransformFunc: func(name, value string) (string, any) {
			key, place := cmp.Or(byEnv[name], l.aliases[name]), inVariables
			if strings.HasPrefix(name, "CMQ_SECRET_") {
				place = inClientVariables
			}
			if key == "" || value == "" && place == inClientVariables {
				return "", nil // an empty variable counts as unset, as it does for clients
			}
			l.recordKeyPart(place, key, name, value)
			if long := "CMQ_AUTH_" + strings.TrimPrefix(name, "CMQ_"); l.aliases[name] != "" && set[long] {
				return "", nil
			}
			l.source[key] = name
			return key, value
		},
	})
	if err := l.k.Load(p, nil); err != nil {
		l.report("environment", "", err.Error())
	}
}

func (l *loader) flags(fs *pflag.FlagSet) {
	if fs == nil {
		return
	}
	p := posflag.ProviderWithFlag(fs, ".", nil, func(f *pflag.Flag) (string, any) {
		for _, k := range l.keys {
			if k.Flag == f.Name && f.Changed {
				l.source[k.Name] = "--" + f.Name
				l.recordKeyPart(inFlags, k.Name, "--"+f.Name, f.Value.String())
				return k.Name, f.Value.String()
			}
		}
		return "", nil
	})
	if err := l.k.Load(p, nil); err != nil {
		l.report("flags", "", err.Error())
	}
}

func (l *loader) decode(v reflect.Value) {
	for _, k := range l.keys {
		if !l.k.Exists(k.Name) {
			continue
		}
		if err := k.parse(v.FieldByIndex(k.field), l.k.Get(k.Name)); err != nil {
			l.report(l.source[k.Name], k.Name, err.Error())
		}
	}
}

// fileSuffix, appended to the key of a secret, gives the key that names a file with that secret.
const fileSuffix = "_file"

// secretFiles reads each secret for which a file is configured. Giving both the secret and its file is an error, because it would be
// unclear which applies.
func (l *loader) secretFiles(v reflect.Value) {
	secrets := make(map[string]reflect.Value)
	for _, k := range l.keys {
		if k.Secret {
			secrets[k.Name] = v.FieldByIndex(k.field)
		}
	}
	for _, k := range l.keys {
		name, _ := strings.CutSuffix(k.Name, fileSuffix)
		secret, path := secrets[name], v.FieldByIndex(k.field)
		if k.Secret || !secret.IsValid() || path.String() == "" {
			continue
		}
		if secret.String() != "" {
			text := fmt.Sprintf("and %s (%s) are both given; keep one", name, l.source[name])
			if strings.HasPrefix(l.source[name], "CMQ_") {
				text += ", for example with: unset " + l.source[name]
			}
			l.report(l.source[k.Name], k.Name, text)
			continue
		}
		text, err := readSecretFile(path.String())
		if err != nil {
			l.report(l.source[k.Name], k.Name, err.Error())
			continue
		}
		secret.SetString(text)
		l.source[name] = l.source[k.Name]
	}
}

// readSecretFile reads a secret, without surrounding white space such as the line feed that editors append.
func readSecretFile(path string) (string, error) {
	data, err := readFile(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	text := strings.TrimSpace(string(data))
	if text == "" {
		return "", fmt.Errorf("%s is empty", path)
	}
	return text, nil
}
