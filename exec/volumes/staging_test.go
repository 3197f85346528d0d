package volumes_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/moby/moby/api/types/volume"
)

// A person who restores a volume may put the copy beside its data first.
func TestRemove_KeepsACopyBesideTheData(t *testing.T) {
	s := open(t, t.TempDir(), new([]string))
	if _, err := s.Create(t.Context(), volume.CreateRequest{Name: "vol"}); err != nil {
		t.Fatal(err)
	}
	restored := s.Path("vol") + ".new"
	err := errors.Join(os.Mkdir(restored, 0o755), os.Mkdir(s.Staging("vol"), 0o755), s.Remove(t.Context(), "vol", false))
	left, _ := filepath.Glob(filepath.Join(filepath.Dir(restored), "*"))
	if err != nil || len(left) != 1 || left[0] != restored {
		t.Errorf("left %q, %v; want only %s", left, err, restored)
	}
}
