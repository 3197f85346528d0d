package httpspec

import (
	"errors"
	"fmt"
	"net/textproto"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"skep/store/labelspec"
)

// A route can set or remove HTTP headers, by labels such as skep.http.request-header.X-Name=value, or
// skep.http.ROUTE.response-header.X-Name=value for a named route. This file parses those labels.

// The keys that are followed by a dot and the name of a header.
const (
	requestHeader  = "request-header"
	responseHeader = "response-header"
)

const (
	maxHeaders     = 32
	maxHeaderName  = 100
	maxHeaderValue = 8 << 10
)

// Header is a header that a route sets, or removes if Value is empty. Name is in its canonical form.
type Header struct {
	Name  string `cbor:"1,keyasint,omitempty"`
	Value string `cbor:"2,keyasint,omitempty"`
}

// splitLabel splits a label without its prefix, KEY or ROUTE.KEY, into the name of the route and the key. The key of a
// header has a dot of its own, as in request-header.X-Name.
func splitLabel(labels map[string]string, label string) (name, key string, hasName bool) {
	name, key, hasName = strings.Cut(label, ".")
	// A route may itself be called request-header. We recognize it by its labels for the host and the port.
	isRoute := labels[labelspec.HTTPPrefix+name+".host"] != "" && labels[labelspec.HTTPPrefix+name+".port"] != ""
	isUnnamedHeader := isHeaderKey(label) && !isRoute
	if !hasName || isUnnamedHeader {
		return "", label, false
	}
	return name, key, true
}

func isHeaderKey(key string) bool {
	return strings.HasPrefix(key, requestHeader+".") || strings.HasPrefix(key, responseHeader+".")
}

// setHeader adds the header that a label's key names. Its errors do not quote the value, which may be a password.
func (o *Options) setHeader(key, value string) error {
	kind, text, _ := strings.Cut(key, ".")
	headers := &o.RequestHeaders
	if kind == responseHeader {
		headers = &o.ResponseHeaders
	}
	name, err := parseHeaderName(text)
	switch {
	case err != nil:
		return err
	case len(value) > maxHeaderValue || !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl):
		return fmt.Errorf("a header value must be one line of up to %d KiB, without control characters", maxHeaderValue>>10)
	case hasHeader(*headers, name):
		return errors.New("another label names the same header")
	case len(*headers) == maxHeaders:
		return fmt.Errorf("a route can set at most %d headers in each direction", maxHeaders)
	}
	*headers = append(*headers, Header{Name: name, Value: value})
	return nil
}

func hasHeader(headers []Header, name string) bool {
	return slices.ContainsFunc(headers, func(h Header) bool { return h.Name == name })
}

func parseHeaderName(text string) (string, error) {
	odd := func(c rune) bool { return !nameChar(c) && (c < 'A' || c > 'Z') }
	if text == "" || len(text) > maxHeaderName || strings.ContainsFunc(text, odd) {
		return "", fmt.Errorf("%q is not a valid header name: use only letters, digits, dashes and underscores", shorten(text))
	}
	name := textproto.CanonicalMIMEHeaderKey(text)
	switch name {
	case "Host", "Content-Length", "Transfer-Encoding", "Connection", "Proxy-Connection", "Keep-Alive", "Upgrade", "Te", "Trailer", "Expect", "Http2-Settings":
		return "", fmt.Errorf("only the proxy sets %s, because that header controls how HTTP messages are routed or framed", name)
	}
	return name, nil
}

func parseHeaderNames(value string) (names []string, err error) {
	texts := list(value)
	if len(texts) == 0 || len(texts) > maxHeaders {
		return nil, fmt.Errorf("want 1 to %d names of headers such as Remote-User, separated by commas", maxHeaders)
	}
	for _, text := range texts {
		name, err := parseHeaderName(text)
		if err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	return names, nil
}
