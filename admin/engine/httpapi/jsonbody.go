package httpapi

import (
	"bytes"
	"encoding/json"
	"reflect"

	"skep/store/object"
)

const (
	// MaxJSON limits the text in bytes. The largest is a config of 1000 KiB in base64.
	MaxJSON = 4 << 20
	// maxDepth limits the nesting.
	maxDepth = 64
	// maxMemory limits the entries of all lists and maps together, in bytes of their Go types.
	maxMemory = 16 << 20
)

// ParseJSON decodes a text that is one JSON value. Its errors are of the kind invalid argument.
func ParseJSON[T any](text []byte) (v T, err error) {
	if err = checkSyntax(text); err != nil {
		return v, err
	}
	s := scanner{text: text}
	if err = s.value(reflect.TypeFor[T](), limitOf(""), 0); err != nil {
		return v, Invalid("%v", err)
	}
	if s.size > object.MaxSpec {
		return v, Invalid("spec has at least %d bytes, more than %d", s.size, object.MaxSpec)
	}
	if err = json.Unmarshal(text, &v); err != nil {
		return v, Invalid("invalid JSON: %v", err)
	}
	return v, nil
}

func checkSyntax(text []byte) error {
	switch {
	case len(text) > MaxJSON:
		return Invalid("request body larger than %d bytes", MaxJSON)
	case len(bytes.TrimSpace(text)) == 0:
		return Invalid("invalid JSON: got EOF while reading request body")
	case json.Valid(text):
		return nil
	}
	if err := json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage)); err != nil {
		return Invalid("invalid JSON: %v", err)
	}
	return Invalid("unexpected content after JSON")
}

// limit holds for a field, down to the next struct.
type limit struct {
	elements, pairs, text int
	// bulk does not count towards the size of the whole.
	bulk bool
}

// limitOf returns the limit for the fields of a name.
func limitOf(field string) limit {
	elements, pairs, text := object.LimitsOf(field)
	switch field {
	case "ExposedPorts", "PortBindings": // a range of ports has an entry for each
		return limit{elements, 3 << 16, text, true}
	case "Compose", "Files", "Manifest": // packages compose and filetree have their limits
		return limit{elements, pairs, MaxJSON, true}
	case "Data", "Services": // each spec of a stack is limited when it is validated
		return limit{elements, pairs, text, true}
	}
	return limit{elements, pairs, text, false}
}
