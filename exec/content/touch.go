package content

import (
	"os"
	"time"

	"github.com/opencontainers/go-digest"
)

// Touch records that a blob is used now. If that fails, the blob keeps its earlier time.
func (s *Store) Touch(d digest.Digest) {
	if p, err := s.path(d); err == nil {
		_ = os.Chtimes(p, time.Time{}, time.Now())
	}
}

// Touched returns when a blob was stored or last touched, or the zero time if it is missing.
func (s *Store) Touched(d digest.Digest) time.Time {
	p, err := s.path(d)
	if err != nil {
		return time.Time{}
	}
	fi, err := os.Stat(p)
	if err != nil {
		return time.Time{}
	}
	return fi.ModTime()
}
