// Package plaintext reads text files in the encodings that common editors use, and checks that a value has no line
// breaks or control characters before it is written into a file. It also makes other programs' messages fit for display.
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
