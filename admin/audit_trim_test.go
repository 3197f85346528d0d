package admin_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"skep/admin"
)

// tenRecords returns a log whose record n is of the Unix time n.
func tenRecords(t *testing.T, segment int64) (*admin.Audit, string) {
	t.Helper()
	dir := t.TempDir()
	a, err := admin.OpenAuditSegments(dir, plainSealer{}, segment)
	for n := int64(1); n <= 10 && err == nil; n++ {
		err = a.Append(admin.Record{Time: time.Unix(n, 0)})
	}
	if err != nil {
		t.Fatal(err)
	}
	return a, dir
}

// afterRestart returns the verified records of a log that was opened again, and has got one more.
func afterRestart(t *testing.T, a *admin.Audit, dir string) []admin.Record {
	t.Helper()
	_ = a.Close()
	a, err := admin.OpenAudit(dir, plainSealer{})
	if err == nil {
		err = errors.Join(a.Append(admin.Record{}), a.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return records(t, dir)
}

func TestTrim_LeavesAWholeChainWhereverItCuts(t *testing.T) {
	for _, segment := range []int64{1, 1000, 1 << 20} {
		for before := uint64(2); before <= 10; before++ {
			a, dir := tenRecords(t, segment)
			deleted, err := a.Trim(time.Unix(int64(before), 0), 2, func(first, last uint64) error {
				return a.Append(admin.Record{Object: fmt.Sprint(first, last)})
			})
			want, got := min(before-1, 8), afterRestart(t, a, dir)
			if err != nil || deleted != want || got[0].Sequence != want+1 || got[len(got)-2].Object != fmt.Sprint(1, want) {
				t.Errorf("segments of %d, before %d: deleted %d, %v; left %+v", segment, before, deleted, err, got)
			}
		}
	}
}

func TestTrim_DeletesNothingOffTheRecord(t *testing.T) {
	a, dir := tenRecords(t, 1000)
	_, err := a.Trim(time.Time{}, 1, func(_, _ uint64) error { return os.ErrPermission })
	if got := afterRestart(t, a, dir); err == nil || len(got) != 11 {
		t.Errorf("got %v, and %d records", err, len(got))
	}
}

func TestTrim_IsCompletedAfterACrash(t *testing.T) {
	a, dir := tenRecords(t, 1<<20)
	whole, err := os.ReadFile(first(dir))
	_, rest, _ := bytes.Cut(whole, []byte("\n"))
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "00000000000000000002.rest"), rest, 0o600)); err != nil {
		t.Fatal(err)
	}
	if got := afterRestart(t, a, dir); len(got) != 10 || got[0].Sequence != 2 {
		t.Errorf("got %+v", got)
	}
}
