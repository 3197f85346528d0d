package restic

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"skep/exec/restic/repofile"
	"skep/store/backupspec"
)

func TestRetain(t *testing.T) {
	var all []snapshotFile
	for i, text := range []string{"2025-12-31 12", "2026-01-30 12", "2026-02-01 12", "2026-02-02 12", "2026-02-02 23", "2026-02-03 01"} {
		taken, _ := time.Parse("2006-01-02 15", text)
		all = append(all, snapshotFile{file: file{id: repofile.ID{byte(i)}}, Snapshot: repofile.Snapshot{Time: taken, Tags: []string{ownTag}}})
	}
	for name, c := range map[string]struct {
		keep   backupspec.Keep
		zone   *time.Location
		change func([]snapshotFile)
		want   []byte
	}{
		"all":             {want: []byte{5, 4, 3, 2, 1, 0}},
		"days":            {keep: backupspec.Keep{Days: 3}, want: []byte{5, 4, 2}},
		"days in a zone":  {keep: backupspec.Keep{Days: 2}, zone: time.FixedZone("", 7200), want: []byte{5, 3}},
		"weeks and years": {keep: backupspec.Keep{Weeks: 2, Years: 5}, want: []byte{5, 2, 0}},
		"last and months": {keep: backupspec.Keep{Last: 2, Months: 2}, want: []byte{5, 4, 1}},
		"those of others": {keep: backupspec.Keep{Last: 1}, want: []byte{5, 2, 1}, change: func(s []snapshotFile) {
			s[1].Hostname = "another series"
			s[2].Tags = nil
		}},
		"the last with data": {keep: backupspec.Keep{Last: 1}, want: []byte{5, 3}, change: func(s []snapshotFile) {
			s[4].Summary = &repofile.Summary{}
			s[5].Summary = &repofile.Summary{Files: 1}
		}},
	} {
		list := slices.Clone(all)
		if c.change != nil {
			c.change(list)
		}
		kept, gone := retain(list, list[5], c.keep, c.zone)
		var got []byte
		for _, s := range kept {
			got = append(got, s.id[0])
		}
		if !slices.Equal(got, c.want) || len(kept)+len(gone) != len(all) {
			t.Errorf("%s: kept %v, want %v", name, got, c.want)
		}
	}
}

func TestLock_IsRenewedOrEndsTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inFolder(t)
		cut := &cutBackend{Backend: f.store}
		cut.left.Store(1000)
		f.store = cut
		err := f.locked(t.Context(), true, func(held context.Context) error {
			time.Sleep(time.Hour + time.Second)
			if _, err := f.Backup(t.Context(), t.TempDir(), Options{}); !errors.Is(err, ErrLocked) || held.Err() != nil {
				t.Errorf("after an hour: %v, %v", err, held.Err())
			}
			cut.left.Store(0)
			<-held.Done()
			return context.Cause(held)
		})
		if !errors.Is(err, errLockLost) {
			t.Error(err)
		}
	})
}

func TestTable_FindsAllItHolds(t *testing.T) {
	table := newTable()
	defer table.free()
	id := func(n uint32) repofile.ID { return repofile.Hash([]byte{byte(n), byte(n >> 8), byte(n >> 16)}) }
	for n := range uint32(2*pageEntries + 1) {
		must(t, table.add(keyOf(repofile.Data, id(n)), place{pack: n, length: 1}))
	}
	for n := range table.count {
		_, asTree := table.find(keyOf(repofile.Tree, id(n)))
		if p, _ := table.find(keyOf(repofile.Data, id(n))); p != (place{pack: n, length: 1}) || asTree {
			t.Fatalf("%d: got %v, %v", n, p, asTree)
		}
	}
}
