package crypt_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"skep/admin/config"
	"skep/appliance/boot/crypt"
	"skep/store/needs"
)

func vaultCheck(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// disk is a partition that can lose power in the middle of a write.
type disk struct {
	*os.File
	// cutAt counts down the writes. The write at which it reaches 0 is torn.
	cutAt int
}

func (d *disk) WriteAt(p []byte, offset int64) (int, error) {
	d.cutAt--
	if d.cutAt == 0 {
		n, _ := d.File.WriteAt(p[:512], offset)
		return n, syscall.EIO
	}
	return d.File.WriteAt(p, offset)
}

func (*disk) Sync() error { return nil }

func newDisk(t *testing.T) *disk {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "partition"))
	vaultCheck(t, err)
	t.Cleanup(func() { _ = f.Close() })
	vaultCheck(t, f.Truncate(crypt.DataOffset+1<<20))
	return &disk{File: f}
}

func create(t *testing.T) (*disk, *chip, *crypt.Vault) {
	t.Helper()
	d, c := newDisk(t), newChip(t)
	v, err := crypt.CreateWithTPM(d, c.open)
	vaultCheck(t, err)
	return d, c, v
}

func read(t *testing.T, d *disk, c *chip) *crypt.Vault {
	t.Helper()
	v, err := crypt.ReadVault(d, c.open)
	vaultCheck(t, err)
	return v
}

func opensByTPM(t *testing.T, d *disk, c *chip, key []byte) (anyState bool) {
	t.Helper()
	v := read(t, d, c)
	anyState, err := v.OpenWithTPM()
	if err != nil || !bytes.Equal(v.Key(), key) {
		t.Fatalf("the TPM gives the key %x, %v; want %x", v.Key(), err, key)
	}
	return anyState
}

func refuses(t *testing.T, v *crypt.Vault, why string) {
	t.Helper()
	if _, err := v.OpenWithTPM(); err == nil || !strings.Contains(err.Error(), why) || v.Key() != nil {
		t.Fatalf("got %v; want %q and a locked vault", err, why)
	}
}

func cryptsetupOpens(t *testing.T, d *disk, key string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), needs.Program(t, "cryptsetup"), "open", "--disable-locks", "--test-passphrase", d.Name())
	cmd.Stdin = strings.NewReader(key + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("cryptsetup: %v\n%s", err, out)
	}
}

func TestTPM_OpensAfterEveryPowerCutAndUpdate(t *testing.T) {
	d, c, v := create(t)
	for i := range 8 { // swtpm locks out after three failed tries
		c.restart()
		c.measure(4, strings.Repeat("another kernel", i+1))
		if anyState := opensByTPM(t, d, c, v.Key()); anyState != (i%2 == 1) {
			t.Errorf("start %d: anyState is %v", i, anyState)
		}
		vaultCheck(t, v.Seal(i%2 == 0))
	}
	if n := c.failedTries(); n != 0 {
		t.Errorf("the TPM counts %d failed tries", n)
	}
	cryptsetupOpens(t, d, v.RecoveryKey())
}

func TestTPM_AnotherStateNeedsTheRecoveryKey(t *testing.T) {
	d, c, made := create(t)
	c.measure(7, "another authority")
	v := read(t, d, c)
	for range 4 {
		refuses(t, v, "the Secure Boot state has changed")
	}
	if v.Seal(false) == nil {
		t.Error("a locked vault was sealed")
	}
	vaultCheck(t, v.OpenWithKey(" "+strings.ToUpper(made.RecoveryKey())+"\n"))
	vaultCheck(t, v.Seal(false))
	opensByTPM(t, d, c, made.Key())
	if v.Mode() != config.ByTPM || v.RecoveryKey() != made.RecoveryKey() {
		t.Errorf("mode %s, recovery key %s", v.Mode(), v.RecoveryKey())
	}
}

func TestTPM_AnyStateLastsUntilTheNextSeal(t *testing.T) {
	d, c, v := create(t)
	vaultCheck(t, v.Seal(true))
	copied := read(t, d, c)
	c.measure(7, "another authority")
	opensByTPM(t, d, c, v.Key())
	vaultCheck(t, v.Seal(false))
	c.restart()
	refuses(t, read(t, d, c), "the Secure Boot state has changed")
	refuses(t, copied, crypt.ErrWrongKey.Error())
}

func TestTPM_AnotherOneOpensNothing(t *testing.T) {
	d, _, v := create(t)
	other := newChip(t)
	refuses(t, read(t, d, other), "was replaced")
	vaultCheck(t, v.Seal(true))
	refuses(t, read(t, d, other), "was replaced")
}

func TestSeal_SurvivesACutAtEachWrite(t *testing.T) {
	needs.Slow(t)
	d, c, made := create(t)
	const writes = 4 // the new keyslot, two headers, the old keyslot
	for first := range writes {
		for second := range writes {
			for _, cut := range []int{first, second} {
				v := read(t, d, c)
				vaultCheck(t, v.OpenWithKey(made.RecoveryKey()))
				d.cutAt = cut + 1
				if err := v.Seal(false); !errors.Is(err, syscall.EIO) {
					t.Fatalf("a cut at write %d: %v", cut, err)
				}
				opensByTPM(t, d, c, made.Key())
			}
		}
		cryptsetupOpens(t, d, made.RecoveryKey())
	}
}

func TestCreateWithTPM_LeavesNoVolumeWithoutATPM(t *testing.T) {
	d := newDisk(t)
	if _, err := crypt.CreateWithTPM(d, func() (crypt.TPM, error) { return crypt.TPM{}, os.ErrNotExist }); err == nil {
		t.Fatal("no error")
	}
	if _, err := crypt.ReadVault(d, nil); !errors.Is(err, crypt.ErrNoVolume) {
		t.Errorf("got %v; want no volume", err)
	}
}

func TestCreateWithKey(t *testing.T) {
	needs.Slow(t)
	d, key := newDisk(t), "Twelve Chars"
	if _, err := crypt.CreateWithKey(d, key[1:]); err == nil {
		t.Error("a short key is accepted")
	}
	d.cutAt = 2
	if v, err := crypt.CreateWithKey(d, key); err == nil || v != nil {
		t.Errorf("a vault that was not saved: %v, %v", v != nil, err)
	}
	made, err := crypt.CreateWithKey(d, key)
	vaultCheck(t, err)
	v := read(t, d, nil)
	vaultCheck(t, v.OpenWithKey(key))
	if err = v.OpenWithKey(strings.ToLower(key)); !errors.Is(err, crypt.ErrWrongKey) {
		t.Errorf("a wrong key: %v", err)
	}
	if v.Mode() != config.ByKey || !bytes.Equal(v.Key(), made.Key()) {
		t.Errorf("mode %s, key %x; want %x also after a wrong key", v.Mode(), v.Key(), made.Key())
	}
}
