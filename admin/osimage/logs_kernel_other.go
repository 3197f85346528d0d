//go:build !linux

package osimage

import (
	"errors"
	"io"
)

func copyKernel(io.Writer) error { return errors.New("read the kernel's log: supported only on Linux") }
