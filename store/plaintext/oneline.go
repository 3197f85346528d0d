// Package plaintext reads text in the encodings that people save it in, and checks text that will be
// written into files.
package plaintext

import (
	"strings"
	"unicode"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// OneLine refuses values of an option that cannot be written into one line of a file.
func OneLine(option string, values ...string) error {
	for _, v := range values {
		if strings.ContainsFunc(v, func(r rune) bool { return unicode.IsControl(r) && r != '\t' }) {
			return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid %s %.100q: it has a line break or another control character", option, v)
		}
	}
	return nil
}
