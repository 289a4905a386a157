package awscredentials

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// profile has the settings of one profile, by their names in lower case.
type profile map[string]string

var inlineComment = regexp.MustCompile(`\s[#;].*`)

// readProfiles reads the config file, and then the credentials file, whose settings take precedence.
func readProfiles(env func(string) string) (map[string]profile, error) {
	all, home := make(map[string]profile), cmp.Or(env("HOME"), env("USERPROFILE"))
	for _, file := range []struct{ variable, name string }{{"AWS_CONFIG_FILE", "config"}, {"AWS_SHARED_CREDENTIALS_FILE", "credentials"}} {
		path := cmp.Or(env(file.variable), "~/.aws/"+file.name)
		if rest, inHome := strings.CutPrefix(path, "~/"); inHome {
			if home == "" {
				continue
			}
			path = filepath.Join(home, rest)
		}
		text, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err := parseProfiles(all, string(text), file.name == "config"); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return all, nil
}

// parseProfiles adds the profiles of a file to all. In the config file, the section of a profile is [profile NAME] or [default].
func parseProfiles(all map[string]profile, text string, isConfig bool) error {
	current := profile{} // is dropped unless the section is a profile
	indentOfKey := -1    // of the previous setting in the section
	for i, raw := range strings.Split(strings.TrimPrefix(text, "\uFEFF"), "\n") {
		line := strings.TrimSpace(raw)
		indent := len(raw) - len(strings.TrimLeft(raw, " \t"))
		key, value, isSetting := strings.Cut(line, "=")
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '[' && strings.Contains(line, "]"):
			current, indentOfKey = profile{}, -1
			name, isProfile := profileName(line[1:strings.IndexByte(line, ']')], isConfig)
			if isProfile && all[name] == nil {
				all[name] = current
			} else if isProfile {
				current = all[name]
			}
		case indentOfKey >= 0 && indent > indentOfKey: // a nested setting, such as those below "s3 ="
		case !isSetting:
			return fmt.Errorf("line %d is neither [SECTION] nor NAME = VALUE", i+1) // without the line, which may be a secret
		default:
			key, indentOfKey = strings.ToLower(strings.TrimSpace(key)), indent
			if key != "credential_process" {
				value = inlineComment.ReplaceAllString(value, "")
			}
			current[key] = strings.TrimSpace(value)
		}
	}
	return nil
}

func profileName(section string, isConfig bool) (name string, isProfile bool) {
	section = strings.TrimSpace(section)
	if !isConfig || section == "default" {
		return section, true
	}
	name, isProfile = strings.CutPrefix(section, "profile ")
	return strings.Trim(name, ` "'`), isProfile
}
