package crypt_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"skep/appliance/boot/crypt"
	"skep/store/needs"
)

const secondCopy = 16 << 10

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func partition(t *testing.T) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "partition"))
	check(t, err)
	t.Cleanup(func() { _ = f.Close() })
	check(t, f.Truncate(crypt.DataOffset+1<<20))
	return f
}

// volume returns a saved volume that the key "first" opens.
func volume(t *testing.T) (f *os.File, v *crypt.Volume, volumeKey []byte) {
	t.Helper()
	f = partition(t)
	v, volumeKey = crypt.NewVolume(f, "DATA")
	_, err := v.AddKey(volumeKey, "first", crypt.RandomKey)
	check(t, err)
	check(t, v.Save())
	return f, v, volumeKey
}

// cryptsetup runs the program with keys on its input, one a line.
func cryptsetup(t *testing.T, keys string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), needs.Program(t, "cryptsetup"), append([]string{"--batch-mode", "--disable-locks"}, args...)...)
	cmd.Stdin = strings.NewReader(keys)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("cryptsetup %v: %v\n%s", args, err, out)
	}
	return string(out)
}

func opens(t *testing.T, d crypt.Device, key string, want []byte) *crypt.Volume {
	t.Helper()
	v, err := crypt.ReadVolume(d)
	check(t, err)
	if got, err := v.Unlock(key); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("Unlock(%q) = %x, %v; want %x", key, got, err, want)
	}
	return v
}

func damage(t *testing.T, f *os.File, header int64) {
	t.Helper()
	_, err := f.WriteAt([]byte("damage"), header+4200)
	check(t, err)
}

func TestVolume_CryptsetupOpensIt(t *testing.T) {
	f, v, volumeKey := volume(t)
	slot, err := v.AddKey(volumeKey, "chosen by a person", crypt.ChosenKey)
	check(t, err)
	v.SetToken("skep-test", slot, []byte("data"))
	check(t, v.Save())
	before, err := io.ReadAll(io.NewSectionReader(f, 0, 2*secondCopy))
	check(t, err)
	dump := strings.Join(strings.Fields(cryptsetup(t, "", "luksDump", f.Name())), " ")
	for _, want := range []string{"Label: DATA", "offset: 16777216 [bytes]", "cipher: aes-xts-plain64", "sector: 512", "argon2id", "skep-test Keyslot: 1"} {
		if !strings.Contains(dump, want) {
			t.Errorf("no %q in %s", want, dump)
		}
	}
	cryptsetup(t, "chosen by a person\n", "open", "--test-passphrase", f.Name())
	keyFile := filepath.Join(t.TempDir(), "key")
	cryptsetup(t, "first\n", "luksDump", "--dump-volume-key", "--volume-key-file", keyFile, f.Name())
	if got, _ := os.ReadFile(keyFile); !bytes.Equal(got, volumeKey) {
		t.Errorf("cryptsetup finds the key %x; want %x", got, volumeKey)
	}
	if after, _ := io.ReadAll(io.NewSectionReader(f, 0, 2*secondCopy)); !bytes.Equal(before, after) {
		t.Error("cryptsetup repaired a copy of the header")
	}
	if _, err = v.Unlock("wrong", "0"); !errors.Is(err, crypt.ErrWrongKey) {
		t.Errorf("a wrong key: %v", err)
	}
}

func TestVolume_KeepsKeysThatCryptsetupAdded(t *testing.T) {
	for _, kdf := range []string{"pbkdf2 --pbkdf-force-iterations 1000", "argon2id --pbkdf-force-iterations 4 --pbkdf-memory 64"} {
		f, _, volumeKey := volume(t)
		cryptsetup(t, "first\nadded\n", append([]string{"luksAddKey", f.Name(), "--pbkdf"}, strings.Fields(kdf)...)...)
		v := opens(t, f, "added", volumeKey)
		_, err := v.AddKey(volumeKey, "third", crypt.RandomKey)
		check(t, err)
		check(t, v.RemoveKey("0"))
		for _, key := range []string{"added", "third"} {
			v = opens(t, f, key, volumeKey)
			cryptsetup(t, key+"\n", "open", "--test-passphrase", f.Name())
		}
		if _, err = v.Unlock("first"); !errors.Is(err, crypt.ErrWrongKey) {
			t.Errorf("a removed key: %v", err)
		}
	}
}

func TestRemoveKey_ACopyOfTheOldHeaderDoesNotBringItBack(t *testing.T) {
	f, v, _ := volume(t)
	old, err := crypt.ReadVolume(f)
	check(t, err)
	check(t, v.RemoveKey("0"))
	if _, err = old.Unlock("first"); !errors.Is(err, crypt.ErrWrongKey) {
		t.Errorf("got %v; want a wrong key", err)
	}
}

func TestToken_OutlivesItsKeyslot(t *testing.T) {
	f, v, volumeKey := volume(t)
	slot, err := v.AddKey(volumeKey, "second", crypt.RandomKey)
	check(t, err)
	v.SetToken("skep-test", slot, []byte("data"))
	check(t, v.Save())
	cryptsetup(t, "first\n", "luksKillSlot", f.Name(), slot)
	if data, left := opens(t, f, "first", volumeKey).Token("skep-test"); string(data) != "data" || left != "" {
		t.Errorf("Token = %q, %q; want the data and no keyslot", data, left)
	}
}

// torn loses power in the middle of its first write.
type torn struct{ *os.File }

func (d torn) WriteAt(p []byte, offset int64) (int, error) {
	n, _ := d.File.WriteAt(p[:512], offset)
	return n, syscall.EIO
}

func TestSave_ACutSparesTheOnlyWholeCopy(t *testing.T) {
	for _, header := range []int64{0, secondCopy} {
		f, _, volumeKey := volume(t)
		damage(t, f, header)
		v := opens(t, torn{f}, "first", volumeKey)
		v.SetToken("skep-test", "0", []byte("data"))
		for range 2 {
			if v.Save() == nil {
				t.Fatal("Save hides the error")
			}
		}
		check(t, opens(t, f, "first", volumeKey).Save())
		damage(t, f, secondCopy-header)
		opens(t, f, "first", volumeKey)
	}
}

type unreadable struct{ *os.File }

func (unreadable) ReadAt([]byte, int64) (int, error) { return 0, syscall.EIO }

// A caller may format a device that has no volume.
func TestRead_SaysNoVolumeOnlyWhereNoDataCanBeLost(t *testing.T) {
	formatted := func(args ...string) crypt.Device {
		f := partition(t)
		cryptsetup(t, "first\n", append([]string{"luksFormat", "--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000", f.Name()}, args...)...)
		return f
	}
	damaged, _, _ := volume(t)
	damage(t, damaged, 0)
	damage(t, damaged, secondCopy)
	unfinished := partition(t)
	v, _ := crypt.NewVolume(torn{unfinished}, "DATA")
	v.SetToken("skep-test", "0", nil)
	_ = v.Save()
	for _, c := range []struct {
		name   string
		device crypt.Device
		none   bool
	}{
		{name: "zeros", device: partition(t), none: true},
		{name: "a cut in the first Save", device: unfinished, none: true},
		{name: "a read error", device: unreadable{damaged}},
		{name: "both copies damaged", device: damaged},
		{name: "LUKS1", device: formatted("--type", "luks1")},
		{name: "a larger header", device: formatted("--luks2-metadata-size", "64k")},
		{name: "other sectors", device: formatted("--sector-size", "4096")},
	} {
		if _, err := crypt.ReadVolume(c.device); err == nil || errors.Is(err, crypt.ErrNoVolume) != c.none {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
