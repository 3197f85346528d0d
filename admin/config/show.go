package config

import (
	"bytes"
	"fmt"
	"reflect"
	"strconv"

	"gopkg.in/yaml.v3"
)

// YAML returns the configuration as a node file with all defaults written out. Parse makes
// the same configuration of it, but for the keys and tokens whose text is in the node file:
// YAML hides them.
func (c *Config) YAML() ([]byte, error) {
	var text bytes.Buffer
	enc := yaml.NewEncoder(&text)
	enc.SetIndent(2)
	if err := enc.Encode(showMapping(c.fields())); err != nil {
		return nil, fmt.Errorf("write configuration: %w", err)
	}
	return text.Bytes(), enc.Close()
}

// showMapping returns the fields that are set, or nil if none is. The result is a struct, because
// the YAML encoder would sort the keys of a map.
func showMapping(fields []field) any {
	var members []reflect.StructField
	var values []reflect.Value
	for i, f := range fields {
		v := reflect.ValueOf(f.value.show())
		if isEmpty(v) && !f.alwaysShown {
			continue
		}
		tag := reflect.StructTag("yaml:" + strconv.Quote(f.name))
		members = append(members, reflect.StructField{Name: "Key" + strconv.Itoa(i), Type: v.Type(), Tag: tag})
		values = append(values, v)
	}
	if len(members) == 0 {
		return nil
	}
	out := reflect.New(reflect.StructOf(members))
	for i, v := range values {
		out.Elem().Field(i).Set(v)
	}
	return out.Interface()
}

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() == 0
	}
	return !v.IsValid() || v.IsZero()
}

func texts[T fmt.Stringer](values []T) (all []string) {
	for _, v := range values {
		all = append(all, v.String())
	}
	return all
}
