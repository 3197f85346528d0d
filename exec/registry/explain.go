package registry

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/opencontainers/go-digest"

	"skep/store/errkind"
)

// accessDenied stands in for the reason of a registry that gives none.
const accessDenied = "denied: requested access to the resource is denied"

// denied reports whether the registry did not accept the credentials.
func denied(err error) bool {
	status, ok := errors.AsType[*transport.Error](err)
	return ok && (status.StatusCode == http.StatusUnauthorized || status.StatusCode == http.StatusForbidden)
}

// reason returns the registry's own words as Docker prints them, or else the given text.
func reason(err error, otherwise string) string {
	status, ok := errors.AsType[*transport.Error](err)
	if !ok {
		return otherwise
	}
	var all []string
	for _, d := range status.Errors {
		code := strings.ToLower(strings.ReplaceAll(string(d.Code), "_", " "))
		all = append(all, strings.Trim(code+": "+d.Message, ": "))
	}
	if len(all) > 0 {
		return cmp.Or(oneLine(strings.Join(all, "; ")), otherwise)
	}
	// The library has a body of another form only in its text.
	if _, body, found := strings.Cut(status.Error(), http.StatusText(status.StatusCode)+": "); found {
		return otherwise + ": " + oneLine(body)
	}
	return otherwise
}

// oneLine makes the text of another program fit for an error.
func oneLine(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) })
	return fmt.Sprintf("%.1000s", strings.Join(words, " "))
}

// explain gives errors of registries the texts that users know, with the registry's reason.
func (r *Repository) explain(ref string, err error) error {
	status, ok := errors.AsType[*transport.Error](err)
	if !ok {
		return err
	}
	familiar := reference.FamiliarName(r.named)
	code := transport.UnknownErrorCode
	if len(status.Errors) > 0 {
		code = status.Errors[0].Code
	}
	switch {
	case denied(err), code == transport.NameUnknownErrorCode:
		return errkind.Errorf(errdefs.ErrNotFound, "pull access denied for %s, repository does not exist or may require 'docker login': %s",
			familiar, reason(err, accessDenied))
	case code == transport.ManifestUnknownErrorCode, status.StatusCode == http.StatusNotFound:
		sep := ":"
		if digest.Digest(ref).Validate() == nil {
			sep = "@"
		}
		return errkind.Errorf(errdefs.ErrNotFound, "manifest for %s%s%s not found: %s", familiar, sep, ref, reason(err, "manifest unknown: manifest unknown"))
	case status.StatusCode == http.StatusTooManyRequests:
		return errkind.Errorf(errdefs.ErrResourceExhausted, "toomanyrequests: %v", err)
	}
	return err
}

// explainBlob is explain for a blob.
func (r *Repository) explainBlob(d digest.Digest, err error) error {
	if status, ok := errors.AsType[*transport.Error](err); ok && status.StatusCode == http.StatusNotFound {
		return errkind.Errorf(errdefs.ErrNotFound, "blob %s of %s not found: %s", d, reference.FamiliarName(r.named), reason(err, "blob unknown"))
	}
	return r.explain(d.String(), err)
}

// explainPush is explain for a push.
func (r *Repository) explainPush(err error) error {
	if err == nil {
		return nil
	}
	if denied(err) {
		return errkind.Errorf(errdefs.ErrPermissionDenied, "push access denied for %s: %s", reference.FamiliarName(r.named), reason(err, accessDenied))
	}
	return fmt.Errorf("push to %s: %w", reference.FamiliarName(r.named), err)
}
