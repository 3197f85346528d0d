package main

import (
	"bytes"
	"encoding/binary"
	"io/fs"
	"os/exec"
	"reflect"
	"slices"
	"testing"
	"testing/fstest"

	"skep/packaging/contents"
	"skep/store/needs"
)

func TestFindFirmware_TakesWhatModulesName(t *testing.T) {
	packages := []fs.FS{
		fstest.MapFS{"ice-1.pkg": {Data: []byte("ice")}, "ice.pkg": {Mode: fs.ModeSymlink, Data: []byte("ice-1.pkg")}},
		fstest.MapFS{"rtl/a.fw": {Data: []byte("a")}, "rtl/heavy.fw": {}, "wifi.fw": {}},
	}
	got, err := findFirmware(packages, []string{"rtl/*.fw", "ice.pkg", "ice.pkg", "absent.fw"}, contents.Extras{Omitted: []string{"rtl/heavy"}}.Omits)
	if want := []file{{"ice.pkg", []byte("ice")}, {"rtl/a.fw", []byte("a")}}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestMicrocode_HasEachUpdateOnceAndAligned(t *testing.T) {
	update := func(revision byte) []byte {
		u := make([]byte, 1024)
		u[0], u[4] = 1, revision
		binary.LittleEndian.PutUint32(u[32:], uint32(len(u)))
		return u
	}
	both := slices.Concat(update(1), update(2))
	early, err := microcodeArchive([]file{{"a", both}, {"b", update(2)}}, []file{{"c", []byte("amd")}})
	if at := bytes.Index(early, both); err != nil || at%16 != 0 {
		t.Fatalf("the updates are at byte %d, %v", at, err)
	}
	for name, want := range map[string][]byte{intelMicrocode: both, amdMicrocode: []byte("amd")} {
		c := exec.CommandContext(t.Context(), needs.Program(t, "cpio"), "-i", "--to-stdout", name)
		c.Stdin = bytes.NewReader(early)
		if got, err := c.Output(); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s has %d bytes, %v; want %d", name, len(got), err, len(want))
		}
	}
	if _, err := intelUpdates([]file{{"cut", both[:1500]}}); err == nil {
		t.Error("took half an update")
	}
}
