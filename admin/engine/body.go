package engine

import (
	"bytes"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"strings"
	"unicode"

	"github.com/moby/moby/api/types/registry"
)

// maxBody limits a JSON body; the largest is a config of 1000 KiB in base64.
const maxBody = 4 << 20

// maxDepth limits the nesting of a JSON body.
const maxDepth = 64

// decode reads the request's body as one JSON value. It ignores keys that T does
// not have, because newer clients send them. It refuses a key that comes twice,
// also in upper and lower case: another JSON parser might read the other value.
func decode[T any](r *http.Request) (T, error) {
	var v T
	if err := requireJSON(r); err != nil {
		return v, err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil {
		if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
			return v, invalid("request body larger than %d bytes", tooLarge.Limit)
		}
		return v, fmt.Errorf("read request body: %w", err)
	}
	return parseBody[T](body)
}

func parseBody[T any](body []byte) (T, error) {
	var v T
	switch {
	case len(body) > maxBody:
		return v, invalid("request body larger than %d bytes", maxBody)
	case len(bytes.TrimSpace(body)) == 0:
		return v, invalid("invalid JSON: got EOF while reading request body")
	}
	d := json.NewDecoder(bytes.NewReader(body))
	if err := d.Decode(&v); err != nil {
		return v, invalid("invalid JSON: %v", err)
	}
	if _, err := d.Token(); err != io.EOF {
		return v, invalid("unexpected content after JSON")
	}
	d = json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	if err := unambiguous(d, reflect.TypeFor[T](), 0); err != nil {
		return v, err
	}
	return v, nil
}

// requireJSON refuses other content types. Browsers can send those to other sites
// without a preflight request.
func requireJSON(r *http.Request) error {
	given := r.Header.Get("Content-Type")
	if given == "" && r.ContentLength == 0 {
		return nil
	}
	if kind, _, err := mime.ParseMediaType(given); err != nil || kind != "application/json" {
		return invalid("unsupported Content-Type header (%s): must be 'application/json'", given)
	}
	return nil
}

// unambiguous reads one value of type t (nil if unknown) and refuses repeated keys.
func unambiguous(d *json.Decoder, t reflect.Type, depth int) error {
	if depth > maxDepth {
		return invalid("invalid JSON: nested deeper than %d", maxDepth)
	}
	token, err := d.Token()
	if err != nil {
		return invalid("invalid JSON: %v", err)
	}
	t = bare(t)
	switch token {
	case json.Delim('{'):
		return unambiguousObject(d, t, depth)
	case json.Delim('['):
		for d.More() {
			if err = unambiguous(d, element(t), depth+1); err != nil {
				return err
			}
		}
		_, err = d.Token()
	}
	return err
}

func unambiguousObject(d *json.Decoder, t reflect.Type, depth int) error {
	seen := map[string]bool{}
	var fields []reflect.StructField
	isStruct := t != nil && t.Kind() == reflect.Struct
	if isStruct {
		fields = reflect.VisibleFields(t)
	}
	for d.More() {
		token, err := d.Token()
		if err != nil {
			return invalid("invalid JSON: %v", err)
		}
		key, _ := token.(string)
		identity, value := key, element(t)
		if isStruct {
			identity, value = folded(key), fieldType(fields, key)
		}
		if seen[identity] {
			return invalid("invalid JSON: duplicate key %q", key)
		}
		seen[identity] = true
		if err := unambiguous(d, value, depth+1); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

// bare returns the type without its pointers, or nil if the type decodes itself.
func bare(t reflect.Type) reflect.Type {
	for t != nil {
		p := reflect.PointerTo(t)
		if p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
			return nil
		}
		if t.Kind() != reflect.Pointer {
			return t
		}
		t = t.Elem()
	}
	return nil
}

func element(t reflect.Type) reflect.Type {
	if t == nil {
		return nil
	}
	switch t.Kind() {
	case reflect.Map, reflect.Slice, reflect.Array:
		return t.Elem()
	default:
		return nil
	}
}

// folded returns the same text for all spellings of a key that encoding/json
// treats as equal.
func folded(key string) string {
	return strings.Map(func(r rune) rune {
		least := r
		for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
			least = min(least, other)
		}
		return least
	}, key)
}

// fieldType returns the type of the field that encoding/json decodes key into, or nil.
func fieldType(fields []reflect.StructField, key string) reflect.Type {
	for _, f := range fields {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" {
			if f.Anonymous {
				continue
			}
			name = f.Name
		}
		if strings.EqualFold(name, key) {
			return f.Type
		}
	}
	return nil
}

// registryAuth reads the registry's credentials from the header. It returns nil if
// there are none or all fields are empty.
func registryAuth(r *http.Request) (*registry.AuthConfig, error) {
	auth, err := encodedHeader[registry.AuthConfig](r, registry.AuthHeader)
	if err != nil || auth == (registry.AuthConfig{}) {
		return nil, err
	}
	return &auth, nil
}

// encodedHeader reads a header that is JSON in base64. A missing one is the zero value.
func encodedHeader[T any](r *http.Request, name string) (value T, err error) {
	// Clients differ in the alphabet and in padding.
	encoded := strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimRight(r.Header.Get(name), "="))
	plain, err := base64.RawURLEncoding.DecodeString(encoded)
	if err == nil && len(plain) > 0 && string(plain) != "null" {
		value, err = parseBody[T](plain)
	}
	if err != nil {
		return value, invalid("invalid %s header: %v", name, err)
	}
	return value, nil
}
