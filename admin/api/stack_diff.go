package api

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// StackChange is a field that differs. A value is empty if the field is not set.
type StackChange struct{ Field, From, To string }

// DiffSpecs returns the fields in which two specs differ, sorted. Either may be nil.
func DiffSpecs(from, to any) (changes []StackChange) {
	before, after := fields{}, fields{}
	before.add("", reflect.ValueOf(from))
	after.add("", reflect.ValueOf(to))
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if before[path] != after[path] {
			changes = append(changes, StackChange{strings.TrimPrefix(path, "."), before[path], after[path]})
		}
	}
	return changes
}

// fields holds the values of a spec by their paths.
type fields map[string]string

// add adds a value. Zero counts as a value behind a pointer and in a list or a map,
// but not as the field of a struct.
func (f fields) add(path string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Invalid:
	case reflect.Pointer, reflect.Interface:
		f.add(path, v.Elem())
	case reflect.Struct:
		f.addStruct(path, v)
	case reflect.Map:
		for key, value := range v.Seq2() {
			f.add(fmt.Sprintf("%s.%v", path, key), value)
		}
	case reflect.Slice:
		f.addList(path, v)
	default:
		if f[path] = fmt.Sprint(v); f[path] == "" {
			f[path] = `""`
		}
	}
}

func (f fields) addStruct(path string, v reflect.Value) {
	if text, ok := reflect.TypeAssert[fmt.Stringer](v); ok { // an address or a subnet
		f[path] = text.String()
		return
	}
	if v.NumField() == 0 { // such as the mode global
		f[path] = "true"
	}
	for field, value := range v.Fields() {
		switch {
		case !field.IsExported() || value.IsZero():
		case field.Anonymous:
			f.add(path, value)
		default:
			f.add(path+"."+field.Name, value)
		}
	}
}

func (f fields) addList(path string, v reflect.Value) {
	texts, ok := reflect.TypeAssert[[]string](v)
	switch {
	case v.Len() == 0:
	case ok && strings.HasSuffix(path, ".Env"):
		for _, text := range texts {
			name, _, _ := strings.Cut(text, "=")
			f[path+"."+name] = text
		}
	case ok, v.Type().Elem().Kind() == reflect.Uint8:
		f[path] = fmt.Sprintf("%q", v)
	default:
		for i := range v.Len() {
			f.add(fmt.Sprintf("%s[%d]", path, i), v.Index(i))
		}
	}
}

// NameNetworks returns a spec whose networks have their names in place of their IDs. nameOf returns ""
// for what is not an ID.
func NameNetworks(spec swarm.ServiceSpec, nameOf func(id string) string) swarm.ServiceSpec {
	networks := slices.Clone(spec.TaskTemplate.Networks)
	for i := range networks {
		if name := nameOf(networks[i].Target); name != "" {
			networks[i].Target = name
		}
	}
	spec.TaskTemplate.Networks = networks
	return spec
}
