package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/admin/config"
)

const updateKey = "RWR7n+kkBVkAiUDPr7oiKop/HQCGrj9wfB9MF3y66Nv6fQuUNIHqF71x"

func TestOS_TheUpdateKeyIsItsLineOrItsFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "minisign.pub")
	if err := os.WriteFile(file, []byte("\ufeffuntrusted comment: x\r\n"+updateKey+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{updateKey, file, ""} {
		c, err := config.Parse([]byte(`os: {update_key: "`+value+`"}`), "f")
		if value == "" {
			if err == nil {
				t.Error("an empty key is taken")
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if key, err := c.OS.Key(); err != nil || !strings.HasSuffix(strings.TrimSpace(key), updateKey) {
			t.Errorf("%s: got %q, %v", value, key, err)
		}
		if text, err := c.YAML(); err != nil || !strings.Contains(string(text), value) {
			t.Errorf("%s is not shown: %v", value, err)
		}
	}
	for _, bad := range []string{"minisign.pub", updateKey[:50], "Zm9v"} {
		if _, err := config.Parse([]byte("os: {update_key: "+bad+"}"), "f"); err == nil || !strings.Contains(err.Error(), "f:1:18: os.update_key") {
			t.Errorf("%s: %v", bad, err)
		}
	}
}
