package awswire

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/iam/auth"
)

// node is a level of the tree that the dotted names of parameters form.
type node struct {
	path     string // the parameter's name up to this level
	value    []byte
	given    bool
	children map[string]*node
}

// maxDepth is more than the number of parts in the name of any known parameter. Longer names are ignored like all unknown names.
const maxDepth = 12

func buildTree(params []auth.Param) (*node, error) {
	root := new(node)
	for _, p := range params {
		name := string(p.Name)
		if strings.Count(name, ".") >= maxDepth {
			continue
		}
		at, end := root, -1
		for part := range strings.SplitSeq(name, ".") {
			end += 1 + len(part)
			if at.children == nil {
				at.children = make(map[string]*node)
			}
			if at.children[part] == nil {
				at.children[part] = &node{path: name[:end]}
			}
			at = at.children[part]
		}
		if at.given && string(at.value) != string(p.Value) {
			return nil, fmt.Errorf("the parameter %s is given twice with different values", Quote(name))
		}
		at.value, at.given = p.Value, true
	}
	return root, nil
}

// DecodeQuery fills the struct that into points to. It ignores unknown parameters. The result shares no memory with params.
func DecodeQuery(params []auth.Param, into any) error {
	root, err := buildTree(params)
	if err != nil {
		return err
	}
	return root.decode(reflect.ValueOf(into).Elem(), field{})
}

// decode sets v, which belongs to the field f.
func (n *node) decode(v reflect.Value, f field) error {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return n.decode(v.Elem(), f)
	case reflect.Struct:
		return n.decodeStruct(v)
	case reflect.Map:
		return n.decodeMap(v, f)
	case reflect.Slice:
		return n.decodeSlice(v)
	case reflect.Int64:
		number, err := strconv.ParseInt(string(n.value), 10, 64)
		if err != nil {
			return fmt.Errorf("the parameter %s must be a whole number", Quote(n.path))
		}
		v.SetInt(number)
	case reflect.Bool:
		on, err := strconv.ParseBool(string(n.value))
		if err != nil {
			return fmt.Errorf("the parameter %s must be true or false", Quote(n.path))
		}
		v.SetBool(on)
	default:
		v.SetString(string(n.value))
	}
	return nil
}

func (n *node) decodeStruct(v reflect.Value) error {
	for _, f := range fieldsOf(v.Type()) {
		target := v.FieldByIndex(f.index)
		parent := n
		if f.wrapper != "" {
			parent = n.children[f.wrapper]
		}
		if parent == nil {
			continue
		}
		child := parent.children[f.name]
		if child == nil && (target.Kind() == reflect.Slice || target.Kind() == reflect.Map) {
			child = parent.children[f.name+"s"] // some clients write the plural
		}
		if child == nil {
			continue
		}
		if err := child.decode(target, f); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) decodeSlice(v reflect.Value) error {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		data, err := base64.StdEncoding.AppendDecode(nil, n.value)
		if err != nil {
			return fmt.Errorf("the parameter %s must be Base64", Quote(n.path))
		}
		v.SetBytes(data)
		return nil
	}
	items := n.items()
	v.Set(reflect.MakeSlice(v.Type(), len(items), len(items)))
	for i, item := range items {
		if err := item.decode(v.Index(i), field{}); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) decodeMap(v reflect.Value, f field) error {
	v.Set(reflect.MakeMap(v.Type()))
	for _, entry := range n.items() {
		name := entry.children[f.key]
		if name == nil {
			return fmt.Errorf("the parameter %s is missing", Quote(entry.path+"."+f.key))
		}
		key, value := reflect.ValueOf(string(name.value)), reflect.New(v.Type().Elem()).Elem()
		if v.MapIndex(key).IsValid() {
			return fmt.Errorf("%s is given twice as %s", Quote(key.String()), cmp.Or(f.wrapper, f.name))
		}
		if given := entry.children[f.value]; given != nil {
			if err := given.decode(value, field{}); err != nil {
				return err
			}
		}
		v.SetMapIndex(key, value)
	}
	return nil
}

// items returns the numbered children in the order of their numbers. Without such children, the node itself is the only item, because
// some clients omit the number. An empty value stands for an empty list.
func (n *node) items() []*node {
	type numbered struct {
		number uint64
		*node
	}
	var all []numbered
	for name, child := range n.children {
		if number, err := strconv.ParseUint(name, 10, 64); err == nil {
			all = append(all, numbered{number, child})
		}
	}
	if len(all) == 0 && (len(n.value) > 0 || len(n.children) > 0) {
		return []*node{n}
	}
	slices.SortFunc(all, func(a, b numbered) int { return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.path, b.path)) })
	items := make([]*node, len(all))
	for i := range all {
		items[i] = all[i].node
	}
	return items
}

// maxQuoted is how many bytes of a client's text an error message repeats.
const maxQuoted = 128

// Quote returns a client's text in a form that is safe in an error message: in quotes, with escapes, and shortened.
func Quote(text string) string {
	if len(text) > maxQuoted {
		return strconv.Quote(strings.ToValidUTF8(text[:maxQuoted], "")) + "…"
	}
	return strconv.Quote(text)
}
