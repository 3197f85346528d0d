package backup_test

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

	"skep/pki/backup"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/needs"
)

const content = "the state of the swarm"

func write(t *testing.T, kind backup.Kind, key string) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := backup.NewWriter(&file, kind, seal.Secret(key))
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(w, content) // Close reports it
	if err = w.Close(); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(file.Bytes(), []byte(content)) {
		t.Fatal("the content is readable")
	}
	return file.Bytes()
}

func read(file []byte, key string) (string, error) {
	r, err := backup.NewReader(bytes.NewReader(file), seal.Secret(key))
	if err != nil {
		return "", err
	}
	b, err := io.ReadAll(r)
	return string(b), err
}

func unlockKey() string { return identity.FormatUnlockKey(seal.NewSecret()) }

func TestPassphrase_OpensInAnyEncodingOfAccents(t *testing.T) {
	needs.Slow(t)
	file := write(t, backup.Passphrase, "caf\u00e9 au lait")
	if got, err := read(file, "cafe\u0301 au lait"); got != content || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestReader_SaysWhatIsWrong(t *testing.T) {
	key := unlockKey()
	file := string(write(t, backup.UnlockKey, key))
	for _, c := range []struct{ file, key, want string }{
		{file, unlockKey(), "wrong unlock key"},
		{file, "a passphrase", "encrypted with the swarm's unlock key"},
		{"", key, "not created by 'skep backup'"},
		{strings.Replace(file, " 1 ", " 2 ", 1), key, `format "2"`},
		{strings.ReplaceAll(file, "\n", "\r\n"), key, "damaged"},
		{file + "\n", key, "damaged"},
	} {
		if _, err := read([]byte(c.file), c.key); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestReader_NoticesEveryChangedOrMissingByte(t *testing.T) {
	key := unlockKey()
	file := write(t, backup.UnlockKey, key)
	if got, err := read(file, key); got != content || err != nil {
		t.Fatalf("got %q, %v", got, err)
	}
	for i := range file {
		changed := slices.Clone(file)
		changed[i] ^= 1
		if _, err := read(changed, key); err == nil {
			t.Errorf("opened with byte %d changed", i)
		}
		if _, err := read(file[:i], key); err == nil {
			t.Errorf("opened with %d bytes", i)
		}
	}
}
