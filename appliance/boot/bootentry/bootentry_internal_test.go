package bootentry

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"skep/admin/osimage/gpt"
)

// That a firmware starts such an entry is tested in packaging/boottest.
func TestAdd_KeepsOneEntryBesideThoseOfOthers(t *testing.T) {
	v := Variables(t.TempDir())
	esp := func(name string) gpt.Partition {
		return gpt.Partition{Number: 3, First: 2048, Last: 4095, ID: gpt.NamedGUID(name)}
	}
	err := errors.Join(
		v.write("Boot0000", []byte("a network card")), v.write("Boot001A", []byte("another system")),
		v.write("BootNext", []byte{0, 0}), v.write("BootOrder", []byte{0x1a, 0, 0, 0}),
		v.Add(esp("installed")), v.Add(esp("installed again")), v.Follow(esp("installed again").ID, esp("booted").ID),
	)
	if err != nil {
		t.Fatal(err)
	}
	entries, err := v.entries()
	want := map[uint16][]byte{0: []byte("a network card"), 1: entryFor(esp("booted")), 0x1a: []byte("another system")}
	if diff := cmp.Diff(want, entries); diff != "" {
		t.Errorf("entries: %v\n%s", err, diff)
	}
	if order, err := v.read("BootOrder"); !cmp.Equal(order, []byte{1, 0, 0x1a, 0, 0, 0}) {
		t.Errorf("the order is %x, %v", order, err)
	}
}
