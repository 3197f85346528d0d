package dockerraft

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"slices"
	"testing"
	"testing/fstest"

	"golang.org/x/crypto/nacl/secretbox"
	"google.golang.org/protobuf/encoding/protowire"
)

// These tests write the files themselves. Those of a real dockerd are read in appliance/e2e/migratetest.

func key(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

func nest(value []byte, path ...protowire.Number) []byte {
	for _, number := range slices.Backward(path) {
		value = protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
	}
	return value
}

func seal(data, with []byte) []byte {
	var nonce [24]byte
	return slices.Concat([]byte{8, 1}, nest(secretbox.Seal(nil, data, &nonce, (*[32]byte)(with)), 2), nest(nonce[:], 3))
}

func secret(id, value string) []byte {
	return append(nest([]byte(id), 1), nest([]byte(value), 3, 2)...)
}

func service(id, login string) []byte {
	return append(nest([]byte(id), 1), nest([]byte(login), 3, 2, 1, 10, 64)...)
}

func frame(sealed []byte) []byte {
	record := append([]byte{8, 2}, nest(sealed, 3, 4)...)
	word, padding := uint64(len(record)), -len(record)&7
	if padding > 0 {
		word |= uint64(0x80|padding) << 56
	}
	return slices.Concat(binary.LittleEndian.AppendUint64(nil, word), record, make([]byte, padding))
}

func directory(sealedKey, snapshot, log []byte) fstest.MapFS {
	headers := map[string]string{"raft-dek": base64.StdEncoding.EncodeToString(sealedKey)}
	return fstest.MapFS{
		"certificates/swarm-node.key":   {Data: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Headers: headers})},
		"raft/snap-v3-encrypted/1.snap": {Data: snapshot},
		"raft/wal-v3-encrypted/1.wal":   {Data: log},
	}
}

func sample() (snapshot, log []byte) {
	store := append(nest(secret("old", "\x00\r"), 6), nest(service("web", "first"), 2)...)
	return nest(seal(nest(store, 3), key(1)), 2, 1), slices.Concat(
		frame(seal(nest(secret("former", "x"), 2, 7), key(9))),
		frame(seal(nest(secret("new", "value"), 2, 7), key(1))),
		frame(seal(nest(service("web", "second"), 2, 3), key(1))),
		frame(seal(nest(secret("torn", "value"), 2, 7), key(1)))[:30],
	)
}

func TestRead_TakesTheNewestRecordsThatOpen(t *testing.T) {
	snapshot, log := sample()
	unlockKey := "SWMKEY-1-" + base64.RawStdEncoding.EncodeToString(key(2))
	for _, c := range []struct {
		name, unlockKey string
		sealedKey       []byte
		fails           bool
	}{
		{name: "no autolock", sealedKey: nest(key(1), 2)},
		{name: "autolock", sealedKey: seal(key(1), key(2)), unlockKey: unlockKey},
		{name: "no unlock key", sealedKey: seal(key(1), key(2)), fails: true},
		{name: "another unlock key", sealedKey: seal(key(1), key(3)), unlockKey: unlockKey, fails: true},
		{name: "FIPS", sealedKey: append([]byte{8, 2}, nest(key(1), 2)...), fails: true},
	} {
		got, err := Read(directory(c.sealedKey, snapshot, log), c.unlockKey)
		if (err != nil) != c.fails {
			t.Errorf("%s: error %v", c.name, err)
		}
		if err == nil && (len(got.Secrets) != 2 || string(got.Secrets["old"]) != "\x00\r" || string(got.Secrets["new"]) != "value" || got.Logins["web"] != "second") {
			t.Errorf("%s: got %q and %q", c.name, got.Secrets, got.Logins)
		}
	}
}

func FuzzRead(f *testing.F) {
	snapshot, log := sample()
	f.Add(nest(key(1), 2), snapshot, log, nest(secret("a", "b"), 2, 7))
	f.Fuzz(func(_ *testing.T, sealedKey, snapshotFile, logFile, content []byte) {
		_, _ = Read(directory(sealedKey, snapshotFile, logFile), "")
		sealed := seal(content, key(1))
		_, _ = Read(directory(nest(key(1), 2), nest(sealed, 2, 1), frame(sealed)), "")
	})
}
