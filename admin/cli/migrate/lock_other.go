//go:build !linux

package migrate

import (
	"errors"
	"os"
)

func lock(string) (*os.File, error) {
	return nil, errors.New("only 'skep migrate plan' works on this operating system: run this command on Linux")
}
