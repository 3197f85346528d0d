package openports

import (
	"os"
	"testing"
)

func TestIdentify_KnowsTheKeeper(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"comm": "exe\n", "cmdline": "skep\x00keeper\x00"} {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := identify(dir, nil); !got.skep {
		t.Errorf("got %+v", got)
	}
}
