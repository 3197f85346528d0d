package catalog

import (
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"skep/store/errkind"
)

// ParseName reads a name as a user writes it and completes it: nginx is
// docker.io/library/nginx:latest.
func ParseName(ref string) (reference.Named, error) {
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	return reference.TagNameOnly(named), nil
}

// DigestOf is the digest that a name is pinned to, or empty.
func DigestOf(named reference.Named) digest.Digest {
	if d, ok := named.(reference.Digested); ok {
		return d.Digest()
	}
	return ""
}

// TagOf is the tag of a name, or empty.
func TagOf(named reference.Named) string {
	if t, ok := named.(reference.Tagged); ok {
		return t.Tag()
	}
	return ""
}

// LabelOf returns the digest of a name, or else its tag.
func LabelOf(named reference.Named) string {
	if d := DigestOf(named); d != "" {
		return d.String()
	}
	return TagOf(named)
}

// TagKey is the key of a repository and tag in a catalog.
func TagKey(named reference.Named, tag string) string { return named.Name() + ":" + tag }

// DigestKey is the key of a repository and digest in a catalog.
func DigestKey(named reference.Named, d digest.Digest) string { return named.Name() + "@" + d.String() }

// IsTag reports whether a key is that of a tag, and not of a digest.
func IsTag(key string) bool { return !strings.Contains(key, "@") }

// Repository is a key without its tag or digest.
func Repository(key string) string {
	if repo, _, ok := strings.Cut(key, "@"); ok {
		return repo
	}
	return key[:strings.LastIndex(key, ":")]
}

// Familiar is a key as a user writes it.
func Familiar(key string) string {
	named, err := reference.ParseNormalizedNamed(key)
	if err != nil {
		return key
	}
	return reference.FamiliarString(named)
}

// NotFound returns the error that clients expect.
func NotFound(ref string) error {
	if named, err := ParseName(ref); err == nil {
		ref = reference.FamiliarString(named)
	}
	return errkind.Errorf(errdefs.ErrNotFound, "No such image: %s", ref)
}

// AsID returns the ID that ref is, and false if ref may be a name or a prefix.
func AsID(ref string) (digest.Digest, bool) {
	if d := digest.Digest(ref); d.Validate() == nil {
		return d, true
	}
	if d := digest.Digest("sha256:" + ref); d.Validate() == nil {
		return d, true
	}
	return "", false
}
