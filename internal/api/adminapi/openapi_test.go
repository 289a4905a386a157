package adminapi

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// This file generates the OpenAPI file. It is a test file so that the generator stays out of the program.

type object = map[string]any

// jsonField is a field of a struct as encoding/json sees it.
type jsonField struct {
	name     string
	typ      reflect.Type
	source   string // TYPE.FIELD in Go, with the package
	asString bool   // the option "string"
	omitted  bool   // the zero value is omitted
}

// jsonFields lists the fields of a struct, including those of embedded structs that no outer field hides.
func jsonFields(t reflect.Type) (fields []jsonField) {
	var promoted []jsonField
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case name == "-":
		case f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct:
			promoted = append(promoted, jsonFields(f.Type)...)
		case f.IsExported():
			fields = append(fields, jsonField{cmp.Or(name, f.Name), f.Type, t.String() + "." + f.Name, strings.Contains(options, "string"),
				strings.Contains(options, "omit")})
		}
	}
	for _, p := range promoted {
		if !slices.ContainsFunc(fields, func(f jsonField) bool { return f.name == p.name }) {
			fields = append(fields, p)
		}
	}
	return fields
}

// readComments returns the comments of the types and fields in this package and in package api, by PACKAGE.TYPE and PACKAGE.TYPE.FIELD.
func readComments(t *testing.T) map[string]string {
	comments := map[string]string{}
	add := func(name string, groups ...*ast.CommentGroup) {
		for _, g := range groups {
			comments[name] = strings.Join(strings.Fields(comments[name]+" "+g.Text()), " ")
		}
	}
	for _, pattern := range []string{"*.go", "../*.go"} {
		names, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, name := range names {
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
			require.NoError(t, err)
			for _, decl := range file.Decls {
				block, ok := decl.(*ast.GenDecl)
				if !ok || block.Tok != token.TYPE {
					continue
				}
				for _, spec := range block.Specs {
					spec := spec.(*ast.TypeSpec)
					typeName := file.Name.Name + "." + spec.Name.Name
					add(typeName, cmp.Or(spec.Doc, block.Doc))
					if s, ok := spec.Type.(*ast.StructType); ok {
						for _, f := range s.Fields.List {
							for _, name := range f.Names {
								add(typeName+"."+name.Name, f.Doc, f.Comment)
							}
						}
					}
				}
			}
		}
	}
	return comments
}

// schemas collects the JSON schemas of structs.
type schemas struct {
	comments map[string]string
	byName   object
}

// schemaName is the name of a struct in the OpenAPI file. The types of package api have a prefix, because some names exist in both packages.
func schemaName(t reflect.Type) string { return strings.TrimPrefix(t.String(), "adminapi.") }

// of returns the schema of a type. If nullable is true, it allows the null that stands for a nil pointer, slice or map.
func (s *schemas) of(t reflect.Type, nullable bool) object {
	typed := func(name string) any {
		if nullable {
			return []string{name, "null"}
		}
		return name
	}
	switch kind := t.Kind(); {
	case kind == reflect.Pointer && nullable:
		return object{"anyOf": []object{s.of(t.Elem(), false), {"type": "null"}}}
	case kind == reflect.Pointer:
		return s.of(t.Elem(), false)
	case t.String() == "api.PackedAttributes":
		return object{"type": "string", "contentEncoding": "base64"}
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()), kind == reflect.String:
		return object{"type": "string"}
	case t.Implements(reflect.TypeFor[json.Marshaler]()), kind == reflect.Interface:
		return object{}
	case kind == reflect.Bool:
		return object{"type": "boolean"}
	case kind == reflect.Float32, kind == reflect.Float64:
		return object{"type": "number"}
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && !t.Elem().Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return object{"type": typed("string"), "contentEncoding": "base64"}
	case kind == reflect.Slice, kind == reflect.Array:
		return object{"type": typed("array"), "items": s.of(t.Elem(), false)}
	case kind == reflect.Map:
		return object{"type": typed("object"), "additionalProperties": s.of(t.Elem(), false)}
	case kind == reflect.Struct:
		s.addStruct(t)
		return object{"$ref": "#/components/schemas/" + schemaName(t)}
	}
	return object{"type": "integer"}
}

func (s *schemas) addStruct(t reflect.Type) {
	if s.byName[schemaName(t)] != nil {
		return
	}
	properties := object{}
	s.byName[schemaName(t)] = s.describe(object{"type": "object", "properties": properties}, t.String())
	for _, f := range jsonFields(t) {
		schema := object{"type": "string"}
		if !f.asString {
			schema = s.of(f.typ, !f.omitted)
		}
		properties[f.name] = s.describe(schema, f.source)
	}
}

func (s *schemas) describe(schema object, source string) object {
	if text := s.comments[source]; text != "" {
		schema["description"] = text
	}
	return schema
}

// content returns the content of a request or response body.
func (s *schemas) content(t reflect.Type, contentType string) object {
	if t == reflect.TypeFor[[]byte]() {
		return object{contentType: object{"schema": object{"type": "string"}}}
	}
	return object{cmp.Or(contentType, "application/json"): object{"schema": s.of(t, t.Kind() != reflect.Struct)}}
}

func paramSchema(t ParamType) object {
	return map[ParamType]object{
		TextParam:     {"type": "string"},
		TextsParam:    {"type": "array", "items": object{"type": "string"}},
		NumberParam:   {"type": "integer", "minimum": 0},
		NumbersParam:  {"type": "array", "items": object{"type": "integer", "minimum": 0}},
		BoolParam:     {"type": "boolean"},
		FlagParam:     {"type": "string", "description": "Only the presence of the parameter matters."},
		TimeParam:     {"type": "string", "format": "date-time"},
		DurationParam: {"type": "string", "examples": []string{"30s"}},
	}[t]
}

func headerRefs(names ...string) object {
	headers := object{}
	for _, name := range names {
		headers[name] = object{"$ref": "#/components/headers/" + name}
	}
	return headers
}

// operation describes the endpoints of one method and path. All but the first have a Selector.
func (s *schemas) operation(list []endpoint) object {
	first := list[0]
	params, description := []object{}, first.Summary
	for _, name := range regexp.MustCompile(`\{(\w+)`).FindAllStringSubmatch(first.Path, -1) {
		params = append(params, object{"name": name[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	content := s.content(cmp.Or(first.Record, first.Response), first.ContentType)
	for _, e := range list {
		for _, p := range e.Params {
			params = append(params, object{"name": p.Name, "in": "query", "description": p.Doc, "schema": paramSchema(p.Type)})
		}
		if e.Selector != "" {
			description += fmt.Sprintf(" With the parameter %s: %s", e.Selector, e.Summary)
			body := content["application/json"].(object)
			body["schema"] = object{"anyOf": []any{body["schema"], s.of(e.Response, false)}}
		}
	}
	responses := object{
		"200":     object{"description": "Success.", "headers": headerRefs(NodeHeader, WarningHeader), "content": content},
		"default": object{"$ref": "#/components/responses/Error"},
	}
	if code := first.NegativeResult; code != "" {
		responses[fmt.Sprint(code.Status())] = object{
			"description": fmt.Sprintf("A negative result, with the code %s.", code), "headers": headerRefs(NodeHeader, CodeHeader), "content": content,
		}
	}
	op := object{
		"operationId": first.name, "tags": []string{first.group}, "description": description,
		"parameters": params, "responses": responses,
	}
	switch first.Access {
	case Public:
	case Monitoring:
		op["security"] = []object{{"signature": []string{}}, {"metricsToken": []string{}}}
	default:
		op["security"] = []object{{"signature": []string{}}}
	}
	if first.Request != nil {
		contentType := ""
		if first.Request == reflect.TypeFor[[]byte]() {
			contentType = binary
		}
		op["requestBody"] = object{"required": true, "content": s.content(first.Request, contentType)}
	}
	return op
}

func openAPI(t *testing.T) []byte {
	s := &schemas{comments: readComments(t), byName: object{}}
	all, paths := endpoints(t), map[string]object{}
	for _, e := range all {
		if e.Selector != "" {
			continue
		}
		selected := slices.DeleteFunc(slices.Clone(all), func(o endpoint) bool { return o.Pattern() != e.Pattern() || o.Selector == "" })
		path := strings.ReplaceAll(e.Path, "...", "")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(e.Method)] = s.operation(append([]endpoint{e}, selected...))
	}
	var codes []object
	for _, c := range Codes() {
		codes = append(codes, object{"const": c.Code, "description": fmt.Sprintf("Status %d. %s", c.Status, c.Meaning)})
	}
	codes = append(codes, object{"type": "string", "description": "Later releases may add codes."})
	text := object{"type": "string"}
	var file bytes.Buffer
	encoder := json.NewEncoder(&file)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	require.NoError(t, encoder.Encode(object{
		"openapi": "3.1.0",
		"info":    object{"title": "cmq admin API", "version": "1", "description": "Generated from the endpoint table by: " + updateCommand},
		"servers": []object{{"url": "http://127.0.0.1:7673", "description": "The default admin address of a node."}},
		"paths":   paths,
		"components": object{
			"schemas": s.byName,
			"headers": object{
				NodeHeader:    object{"description": "The responding node and its cluster, for people.", "schema": text},
				WarningHeader: object{"description": "A warning about a successful change. It may be repeated.", "schema": text},
				EffectHeader:  object{"description": "Whether the request has changed anything: none, partial or unknown.", "schema": text},
				CodeHeader:    object{"description": "The kind of the error.", "schema": object{"anyOf": codes}},
			},
			"responses": object{"Error": object{
				"description": "An error. The body is a line of text for people.", "headers": headerRefs(NodeHeader, CodeHeader, EffectHeader),
				"content": object{"text/plain": object{"schema": text}},
			}},
			"securitySchemes": object{"signature": object{
				"type": "apiKey", "in": "header", "name": "Authorization",
				"description": "CMQ id=ID, time=MILLISECONDS, signature=HEX, as docs/operate/security.md describes. Some local callers need no signature.",
			}, "metricsToken": object{
				"type": "http", "scheme": "bearer",
				"description": "The output of: cmq cluster secret --metrics-token FILE",
			}},
		},
	}))
	return file.Bytes()
}
