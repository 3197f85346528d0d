//go:build !linux

package migrate

import (
	"errors"
	"os"
)

func lock(string) (*os.File, error) {
	return nil, errors.New("only plan works from here: run this on Linux")
}
