package base

import (
	"strings"
	"unicode"

	"github.com/containerd/errdefs"
)

// OneLine refuses values of an option that cannot be written into one line of a file.
func OneLine(option string, values ...string) error {
	for _, v := range values {
		if strings.ContainsFunc(v, func(r rune) bool { return unicode.IsControl(r) && r != '\t' }) {
			return Errorf(errdefs.ErrInvalidArgument, "invalid %s %.100q: it has a line break or another control character", option, v)
		}
	}
	return nil
}
