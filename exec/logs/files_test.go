package logs_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/exec/logline"
	"skep/exec/logs"
)

// rotate does what the shim does to a log of some files, and gives the new file a record.
func rotate(dir *os.File, files int, record string) error {
	log := dir.Name() + "/log"
	err := unix.Flock(int(dir.Fd()), unix.LOCK_EX)
	for i := files - 1; i >= 0; i-- {
		err = errors.Join(err, os.Rename(strings.TrimSuffix(fmt.Sprint(log, ".", i), ".0"), fmt.Sprint(log, ".", i+1)))
	}
	return errors.Join(err, os.WriteFile(log, []byte(record), 0o600), unix.Flock(int(dir.Fd()), unix.LOCK_UN))
}

func TestRead_LosesNoFileToRotationsInQuickSuccession(t *testing.T) {
	const files = 12
	for range 100 {
		dir := must(os.Open(t.TempDir()))
		ended := make(chan struct{})
		var got, want strings.Builder
		go func() {
			defer close(ended)
			defer dir.Close()
			for i := range files {
				fmt.Fprintln(&want, i)
				if err := rotate(dir, i, rec(i, "stdout", "F", fmt.Sprint(i))); err != nil {
					t.Error(err)
				}
			}
		}()
		for l, err := range logs.Read(t.Context(), dir.Name(), both(logline.Query{Tail: -1, Follow: true}), ended) {
			got.Write(must(l, err).Text)
		}
		if got.String() != want.String() {
			t.Fatalf("got %q; want %q", got.String(), want.String())
		}
	}
}
