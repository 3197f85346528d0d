package volumes_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/volume"
)

func TestStore_NeverDeletesForeignFiles(t *testing.T) {
	dir, told := t.TempDir(), []string{}
	foreign := []string{"db/table", "volumes/shop/_data/table", "backup.tar", ".removed-by-me/table", "lost+found/#12"}
	for _, name := range append(foreign, ".removed-0123456789abcdef/_data/table") {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("rows"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	s := open(t, dir, &told)
	if got, want := s.Strays(), []string{dir + "/db", dir + "/volumes"}; !slices.Equal(got, want) {
		t.Errorf("strays are %q; want %q", got, want)
	}
	if _, err := s.Create(t.Context(), volume.CreateRequest{Name: "db"}); err != nil {
		t.Fatal(err)
	}
	if report, err := s.Prune(t.Context(), true, nil); err != nil || !slices.Equal(report.VolumesDeleted, []string{"db"}) {
		t.Errorf("pruned %+v, %v", report, err)
	}
	if list, err := open(t, dir, &told).List(t.Context(), false); err != nil || len(list) > 0 {
		t.Errorf("the next start finds %+v, %v", list, err)
	}
	for _, name := range foreign {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	for _, name := range []string{"db/_data", ".removed-0123456789abcdef"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			t.Errorf("%s is left", name)
		}
	}
}
