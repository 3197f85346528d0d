package containers

import (
	"errors"
	"io/fs"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}

func stopping() error { return errkind.Errorf(errdefs.ErrUnavailable, "this node is shutting down") }

func gone(err error) bool { return errors.Is(err, fs.ErrNotExist) }
