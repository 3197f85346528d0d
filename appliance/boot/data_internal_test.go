package boot

import (
	"os"
	"testing"
)

func TestVarDirs_HaveATmpThatAllMayUse(t *testing.T) {
	fresh, used := t.TempDir(), t.TempDir()
	check(t, os.Mkdir(used+"/tmp", 0o755))
	for _, top := range []string{fresh, used} {
		makeVarDirs(top)
		info, err := os.Stat(top + "/tmp")
		check(t, err)
		if want := os.ModeDir | os.ModeSticky | 0o777; info.Mode() != want {
			t.Errorf("got %v, want %v", info.Mode(), want)
		}
	}
}
