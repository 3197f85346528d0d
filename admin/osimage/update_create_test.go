package osimage_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"aead.dev/minisign"

	"skep/admin/osimage"
	"skep/store/needs"
)

// inDirectory changes to a directory with these files and the file key.pub, and returns the keys.
func inDirectory(t *testing.T, files map[string]string) (minisign.PublicKey, minisign.PrivateKey) {
	t.Helper()
	t.Chdir(t.TempDir())
	public, private, err := minisign.GenerateKey(nil)
	text, err2 := public.MarshalText()
	files["key.pub"] = string(text) + "\n"
	for name, text := range files {
		if failed := errors.Join(err, err2, os.WriteFile(name, []byte(text), 0o600)); failed != nil {
			t.Fatal(failed)
		}
	}
	return public, private
}

func TestCreate_PutsMicrocodeBeforeTheInitramfs(t *testing.T) {
	public, private := inDirectory(t, map[string]string{"k": "kernel", "m": "070701 microcode ", "i": "initramfs"})
	var out bytes.Buffer
	if err := osimage.CreateUpdate(&out, osimage.UpdateSource{Version: "v1", Kernel: "k", Microcode: "m", Initramfs: "i", Key: private}); err != nil {
		t.Fatal(err)
	}
	if _, err := osimage.UnpackUpdate(&out, ".", []minisign.PublicKey{public}); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(osimage.Initramfs); string(got) != "070701 microcode initramfs" {
		t.Errorf("got %q, %v", got, err)
	}
	err := osimage.CreateUpdate(&out, osimage.UpdateSource{Version: "v1", Kernel: "k", Microcode: "i", Initramfs: "m", Key: private})
	if err == nil || !strings.Contains(err.Error(), "i is not an uncompressed cpio") {
		t.Errorf("with swapped files: %v", err)
	}
}

func TestSignFile_IsVerifiedByMinisign(t *testing.T) {
	tool := needs.Program(t, "minisign")
	_, private := inDirectory(t, map[string]string{"SHA256SUMS": "sums\n", "changed": "other sums\n"})
	signature, err := osimage.SignFile(private, "SHA256SUMS")
	if err = errors.Join(err, os.WriteFile("signature", signature, 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, good := range map[string]bool{"SHA256SUMS": true, "changed": false} {
		out, err := exec.CommandContext(t.Context(), tool, "-V", "-p", "key.pub", "-x", "signature", "-m", name).CombinedOutput()
		if (err == nil) != good {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}
