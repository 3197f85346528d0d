package object

import (
	"encoding"
	"fmt"
	"math"
	"reflect"
	"strings"
)

// Limits of the parts of a spec, far above any real use. A spec within these
// limits can be decoded again (codec.go) and fits into one message to the nodes.
const (
	maxPairs    = 4_000     // of a map
	maxElements = 20_000    // of a list
	maxText     = 128 << 10 // bytes: the kernel's limit for an argument or an environment variable
	maxReplicas = math.MaxInt32
	// MaxSpec limits the whole spec in bytes, without the data of secrets and
	// configs. A service is proposed together with its previous spec and a
	// revision.
	MaxSpec = 512 << 10
	// maxIngressPorts is the number of ports that fit into one message to the
	// nodes.
	maxIngressPorts = 3_000
)

// limit is the maximum number of elements of a list or map, and the maximum
// length of each text.
type limit struct{ elements, text int }

// limitOf returns the limit for fields of a name, in every kind of object.
func limitOf(field string) limit {
	switch field {
	case "Aliases":
		return limit{200, 253}
	case "Networks", "Constraints", "Preferences", "Configs", "Secrets", "Mounts":
		return limit{1_000, maxText}
	case "Data":
		return limit{maxConfig, maxConfig}
	}
	return limit{maxElements, maxText}
}

// LimitsOf returns how many entries a list and a map in a field of this name may have, and how many
// bytes each of its texts.
func LimitsOf(field string) (elements, pairs, text int) {
	most := limitOf(field)
	return most.elements, min(most.elements, maxPairs), most.text
}

// CheckLimits refuses a spec or request if a part of it is too long, and names
// that part. data is the data of a secret or config, which does not count towards
// the size of the whole.
func CheckLimits(spec any, data []byte) error {
	if err := checkLength(reflect.ValueOf(spec), "", limitOf("")); err != nil {
		return err
	}
	b, err := Encode(spec)
	if err != nil {
		return invalid("encode spec: %v", err)
	}
	if size := len(b) - len(data); size > MaxSpec {
		return invalid("spec has %d bytes, more than %d", size, MaxSpec)
	}
	return nil
}

func checkLength(v reflect.Value, path string, most limit) error {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return checkLength(v.Elem(), path, most)
		}
	case reflect.String:
		return tooLong(path, v.Len(), most.text, "bytes")
	case reflect.Struct:
		return checkFields(v, path)
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return tooLong(path, v.Len(), most.text, "bytes")
		}
		if err := tooLong(path, v.Len(), most.elements, "entries"); err != nil {
			return err
		}
		for i := range v.Len() {
			if err := checkLength(v.Index(i), fmt.Sprintf("%s[%d]", path, i), most); err != nil {
				return err
			}
		}
	case reflect.Map:
		if err := tooLong(path, v.Len(), min(most.elements, maxPairs), "entries"); err != nil {
			return err
		}
		for it := v.MapRange(); it.Next(); {
			if err := checkLength(it.Key(), path, most); err != nil {
				return err
			}
			if err := checkLength(it.Value(), path, most); err != nil {
				return err
			}
		}
	default:
	}
	return nil
}

// checkFields skips types that are encoded as one text: times, addresses.
func checkFields(v reflect.Value, path string) error {
	if v.Type().Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return nil
	}
	for f, value := range v.Fields() {
		if !f.IsExported() {
			continue
		}
		at := path
		if !f.Anonymous {
			at = strings.TrimPrefix(path+"."+f.Name, ".")
		}
		if err := checkLength(value, at, limitOf(f.Name)); err != nil {
			return err
		}
	}
	return nil
}

func tooLong(path string, has, most int, what string) error {
	if has <= most {
		return nil
	}
	if len(path) > 200 {
		path = path[:200] + "…"
	}
	return invalid("%s has %d %s, more than %d", path, has, what, most)
}
