// Command chart renders the Helm chart like "helm template", for the tests in packaging. Building Helm itself would add minutes to every run
// of the tests. This program uses the libraries that Helm uses for template functions and for YAML, and has only those parts of Helm that the
// chart needs. "make soak NAME=kubernetes" runs the same tests with Helm.
//
//	chart template RELEASE DIR --namespace NAME --kube-version VERSION --values FILE
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	"sigs.k8s.io/yaml"
)

type object = map[string]any

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "chart:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 3 || args[0] != "template" {
		return errors.New("usage: chart template RELEASE DIR --namespace NAME --kube-version VERSION --values FILE")
	}
	release, dir := args[1], args[2]
	flags := flag.NewFlagSet("chart", flag.ContinueOnError)
	namespace := flags.String("namespace", "default", "namespace of the release")
	version := flags.String("kube-version", "", "version of Kubernetes")
	valuesFile := flags.String("values", os.DevNull, "values that override those of the chart")
	if err := flags.Parse(args[3:]); err != nil {
		return err
	}
	var chart struct{ Name, AppVersion string }
	var values, overrides object
	err := errors.Join(readYAML(filepath.Join(dir, "Chart.yaml"), &chart), readYAML(filepath.Join(dir, "values.yaml"), &values), readYAML(*valuesFile, &overrides))
	if err != nil {
		return err
	}
	merge(values, overrides)
	var allowed schema
	if err := readYAML(filepath.Join(dir, "values.schema.json"), &allowed); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := allowed.checkKeys("", values); err != nil {
		return err
	}
	return render(dir, object{
		"Chart": chart, "Values": values,
		"Release":      object{"Name": release, "Namespace": *namespace, "Service": "Helm", "Revision": 1},
		"Template":     object{"BasePath": "templates"},
		"Capabilities": object{"KubeVersion": object{"Version": "v" + *version}},
	})
}

// schema is the part of a JSON schema that says which keys may exist.
type schema struct {
	Properties           map[string]schema
	AdditionalProperties *bool
}

func (s schema) checkKeys(path string, values object) error {
	for key, value := range values {
		property, known := s.Properties[key]
		if !known && s.AdditionalProperties != nil && !*s.AdditionalProperties {
			return fmt.Errorf("the schema does not allow %s%s", path, key)
		}
		inner, _ := value.(object)
		if err := property.checkKeys(path+key+".", inner); err != nil {
			return err
		}
	}
	return nil
}

func readYAML(name string, into any) error {
	data, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	return yaml.Unmarshal(data, into)
}

// merge applies overrides to values. As in Helm, null deletes a key.
func merge(values, overrides object) {
	for key, override := range overrides {
		inner, isMap := values[key].(object)
		innerOverrides, overridesMap := override.(object)
		switch {
		case override == nil:
			delete(values, key)
		case isMap && overridesMap:
			merge(inner, innerOverrides)
		default:
			values[key] = override
		}
	}
}

// render prints each manifest of the chart as a YAML document.
func render(dir string, context object) error {
	t := template.New("chart").Option("missingkey=zero").Funcs(sprig.TxtFuncMap())
	include := func(name string, data any) (string, error) {
		var text strings.Builder
		err := t.ExecuteTemplate(&text, strings.TrimPrefix(name, "templates/"), data)
		return text.String(), err
	}
	t.Funcs(template.FuncMap{
		"include": include,
		"lookup":  func(...string) object { return object{} }, // as in "helm template", which asks no cluster
		"fromYaml": func(text string) (value object, err error) {
			err = yaml.Unmarshal([]byte(text), &value)
			return value, err
		},
		"toYaml": func(value any) (string, error) {
			data, err := yaml.Marshal(value)
			return strings.TrimSuffix(string(data), "\n"), err
		},
	})
	if _, err := t.ParseGlob(filepath.Join(dir, "templates", "*")); err != nil {
		return err
	}
	manifests, err := filepath.Glob(filepath.Join(dir, "templates", "*.yaml"))
	if err != nil {
		return err
	}
	for _, name := range manifests {
		text, err := include(filepath.Base(name), context)
		if err != nil {
			return err
		}
		fmt.Printf("---\n%s\n", text)
	}
	return nil
}
