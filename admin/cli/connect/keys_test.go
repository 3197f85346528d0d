package connect

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/store"
)

func TestReplaceKeys_KeepsFormerKeysThatCannotBePutBack(t *testing.T) {
	s := store.New(t.TempDir(), store.Config{})
	dir := s.GetStorageInfo("mine").TLSPath
	only := filepath.Join(dir+formerSuffix, "key.pem")
	// A directory cannot be renamed over a link.
	if err := errors.Join(os.MkdirAll(filepath.Dir(only), 0o700), os.WriteFile(only, []byte("key"), 0o600), os.Symlink("unplugged", dir)); err != nil {
		t.Fatal(err)
	}
	if err := ReplaceKeys(s, "mine", &dockercontext.TLSData{Key: []byte("next")}); err == nil {
		t.Error("the keys are replaced")
	}
	if _, err := os.Stat(only); err != nil {
		t.Error(err)
	}
}
