package engine

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"

	"github.com/moby/moby/api/types/registry"

	"skep/admin/jsonbody"
)

// maxBody limits a JSON body, in bytes.
const maxBody = jsonbody.MaxSize

// decode reads the request's body as one JSON value, within the limits of package jsonbody.
func decode[T any](r *http.Request) (v T, err error) {
	body, err := readBody(r)
	if err != nil {
		return v, err
	}
	return parseBody[T](body)
}

func readBody(r *http.Request) ([]byte, error) {
	if err := requireJSON(r); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, invalid("request body larger than %d bytes", tooLarge.Limit)
	}
	if err != nil {
		return nil, fmt.Errorf("read request body: %w", err)
	}
	return body, nil
}

func parseBody[T any](body []byte) (T, error) { return jsonbody.Parse[T](body) }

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
