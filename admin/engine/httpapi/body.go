package httpapi

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"

	"github.com/moby/moby/api/types/registry"
)

// Decode reads the request's body as one JSON value, within the limits of [ParseJSON].
func Decode[T any](r *http.Request) (v T, err error) {
	body, err := readBody(r)
	if err != nil {
		return v, err
	}
	return ParseJSON[T](body)
}

func readBody(r *http.Request) ([]byte, error) {
	if err := requireJSON(r); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, MaxJSON+1))
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, Invalid("request body larger than %d bytes", tooLarge.Limit)
	}
	if err != nil {
		return nil, fmt.Errorf("read request body: %w", err)
	}
	return body, nil
}

// requireJSON refuses other content types. Browsers can send those to other sites
// without a preflight request.
func requireJSON(r *http.Request) error {
	given := r.Header.Get("Content-Type")
	if given == "" && r.ContentLength == 0 {
		return nil
	}
	if kind, _, err := mime.ParseMediaType(given); err != nil || kind != "application/json" {
		return Invalid("unsupported Content-Type header (%s): must be 'application/json'", given)
	}
	return nil
}

// RegistryAuth reads the registry's credentials from the header. It returns nil if
// there are none or all fields are empty.
func RegistryAuth(r *http.Request) (*registry.AuthConfig, error) {
	auth, err := EncodedHeader[registry.AuthConfig](r, registry.AuthHeader)
	if err != nil || auth == (registry.AuthConfig{}) {
		return nil, err
	}
	return &auth, nil
}

// EncodedHeader reads a header that is JSON in base64. A missing one is the zero value.
func EncodedHeader[T any](r *http.Request, name string) (value T, err error) {
	// Clients differ in the alphabet and in padding.
	encoded := strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimRight(r.Header.Get(name), "="))
	plain, err := base64.RawURLEncoding.DecodeString(encoded)
	if err == nil && len(plain) > 0 && string(plain) != "null" {
		value, err = ParseJSON[T](plain)
	}
	if err != nil {
		return value, Invalid("invalid %s header: %v", name, err)
	}
	return value, nil
}

// Peek decodes the body of a request, and returns its text too. The body can be read again.
func Peek[T any](r *http.Request) (v T, text []byte, err error) {
	if text, err = readBody(r); err != nil {
		return v, nil, err
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
	v, err = ParseJSON[T](text)
	return v, text, err
}
