//go:build !linux

package logs

import (
	"errors"
	"io"
)

func copyKernel(io.Writer) error { return errors.New("read the kernel's log: a node needs Linux") }
