package plaintext

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// ErrTooLarge is wrapped in the error for a file that exceeds its limit.
var ErrTooLarge = errors.New("check that it is the right file")

// ReadFile is like [os.ReadFile], but refuses a file of more than limit bytes, which is a number of whole MiB. A user may
// have named a database dump by mistake, or a script may have appended to the file for months.
func ReadFile(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(f, name, limit)
}

// ReadAll is [ReadFile] for a stream. name is for the error.
func ReadAll(r io.Reader, name string, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%s is too large, at more than %d MiB: %w", name, limit>>20, ErrTooLarge)
	}
	return data, err
}
