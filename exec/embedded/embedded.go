// Package embedded holds the small runtime binary (exec/reexec/runtime) that is embedded in the Skep binary. Containers
// start faster from it than from the full binary.
//
// `make build` builds the runtime binary first, packs it into this directory, and builds Skep with the tag "embedded".
// Without that tag nothing is embedded, so the runtime can never be outdated: the node then runs containers from a copy
// of its own binary, which has the same entry points.
package embedded

import (
	"encoding/hex"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// Program is the runtime program.
type Program struct{ packed, sum string }

// Find returns the program, if this binary contains it.
func Find() (p Program, ok bool) {
	p.packed, p.sum = files()
	return p, p.packed != ""
}

// Sum returns the SHA-256 of the program, without unpacking it.
func (p Program) Sum() ([]byte, error) {
	text, _, _ := strings.Cut(p.sum, " ") // as sha256sum writes it
	b, err := hex.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("read the checksum of the runtime binary: %w", err)
	}
	return b, nil
}

// Open unpacks the program.
func (p Program) Open() (io.ReadCloser, error) {
	r, err := zstd.NewReader(strings.NewReader(p.packed), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, fmt.Errorf("unpack the runtime binary: %w", err)
	}
	return r.IOReadCloser(), nil
}
