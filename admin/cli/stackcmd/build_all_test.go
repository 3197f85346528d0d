package stackcmd

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"skep/admin/compose"
	"skep/store/plaintext"
)

func TestHugeFilesAreRefusedUnread(t *testing.T) {
	for _, name := range []string{"Dockerfile", ".dockerignore"} {
		dir := t.TempDir()
		huge := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(huge, nil, 0o600), os.Truncate(huge, 2<<30)); err != nil {
			t.Fatal(err)
		}
		if err := checkBuildFiles(compose.Build{Args: []string{"--", dir}}); !errors.Is(err, plaintext.ErrTooLarge) {
			t.Errorf("%s: got %v", name, err)
		}
		if _, err := readFile(huge, true); !errors.Is(err, plaintext.ErrTooLarge) {
			t.Errorf("as a Compose file, an env file or a secret: got %v", err)
		}
	}
}
