package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/common"
)

// The supported versions of the Engine API, as the minor of 1.x.
const (
	MinVersion = 24
	MaxVersion = 57
)

// VersionString returns the API version with this minor, such as "1.44".
func VersionString(minor int) string { return fmt.Sprintf("1.%d", minor) }

type versionKey struct{}

// Minor returns the API version of the request, as the minor of 1.x.
func Minor(r *http.Request) int {
	if minor, ok := r.Context().Value(versionKey{}).(int); ok {
		return minor
	}
	return MaxVersion
}

// Versioned removes the version from the path of requests to next and refuses
// versions that are not supported. It also sets the headers that every reply has,
// and reads the rest of requests that were refused.
func (rt *Router) Versioned(next http.Handler) http.Handler {
	return drained(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Api-Version", VersionString(MaxVersion))
		h.Set("Docker-Experimental", "false")
		h.Set("Ostype", "linux")
		h.Set("Server", "Skep/"+rt.Version+" (linux)")
		version, rest, ok := cutVersion(r.URL.Path)
		if !ok {
			next.ServeHTTP(w, r)
			return
		}
		minor, refusal := parseVersion(version)
		if refusal != "" {
			_ = WriteJSON(w, http.StatusBadRequest, common.ErrorResponse{Message: refusal})
			return
		}
		r2 := r.WithContext(context.WithValue(r.Context(), versionKey{}, minor))
		r2.URL = new(url.URL)
		*r2.URL = *r.URL
		r2.URL.Path = rest
		if r.URL.RawPath != "" {
			_, r2.URL.RawPath, _ = cutVersion(r.URL.RawPath)
		}
		next.ServeHTTP(w, r2)
	})
}

// cutVersion splits "/v1.44/info" into "1.44" and "/info".
func cutVersion(path string) (version, rest string, ok bool) {
	tail, ok := strings.CutPrefix(path, "/v")
	if !ok {
		return "", path, false
	}
	version, rest, ok = strings.Cut(tail, "/")
	if !ok || version == "" || strings.Trim(version, "0123456789.") != "" {
		return "", path, false
	}
	return version, "/" + rest, true
}

// parseVersion returns the minor of a supported version, or why it is refused.
func parseVersion(version string) (minor int, refusal string) {
	major, rest, ok := strings.Cut(version, ".")
	n, err := strconv.Atoi(major)
	m, errMinor := strconv.Atoi(rest)
	switch {
	case !ok || err != nil || errMinor != nil:
		return 0, fmt.Sprintf("client version %s is not a valid API version", version)
	case n < 1 || n == 1 && m < MinVersion:
		return 0, fmt.Sprintf("client version %s is too old. Minimum supported API version is %s, please upgrade your client to a newer version", version, VersionString(MinVersion))
	case n > 1 || m > MaxVersion:
		return 0, fmt.Sprintf("client version %s is too new. Maximum supported API version is %s", version, VersionString(MaxVersion))
	}
	return m, ""
}

// WithMinor returns a context whose requests to nodes have this API version.
func WithMinor(ctx context.Context, minor int) context.Context {
	return context.WithValue(ctx, versionKey{}, minor)
}
