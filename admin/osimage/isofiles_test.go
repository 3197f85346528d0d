package osimage_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"maps"
	"testing"

	"skep/admin/osimage"
)

// iso returns a volume of 20 sectors with tail behind it.
func iso(tail []byte) *bytes.Reader {
	b := make([]byte, 20*2048)
	copy(b[32768:], "\x01CD001")
	b[32768+80] = 20
	return bytes.NewReader(append(b, tail...))
}

func TestRead_ReturnsWhatWasEncoded(t *testing.T) {
	for _, want := range []map[string][]byte{{}, {"swarm.yaml": []byte("a: b\n"), "empty": {}}} {
		archive, err := osimage.EncodeISOFiles(want)
		if err != nil || len(archive) == 0 || len(archive)%2048 != 0 {
			t.Fatalf("%d bytes, %v", len(archive), err)
		}
		got, err := osimage.ReadISOFiles(iso(append(archive, "left by an earlier image"...)))
		if err != nil || !maps.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	if got, err := osimage.ReadISOFiles(iso(nil)); err != nil || len(got) != 0 {
		t.Errorf("without an archive: got %q, %v", got, err)
	}
}

func TestRead_RefusesWhatIsNotAPlainFile(t *testing.T) {
	for _, h := range []tar.Header{
		{Name: "../x"}, {Name: "a/b"}, {Name: "link", Typeflag: tar.TypeSymlink, Linkname: "/"}, {Name: "huge", Size: 1 << 32}, {Name: "cut", Size: 9},
	} {
		var b bytes.Buffer
		if err := tar.NewWriter(&b).WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if got, err := osimage.ReadISOFiles(iso(b.Bytes())); err == nil {
			t.Errorf("%s: got %q", h.Name, got)
		}
	}
	if _, err := osimage.ReadISOFiles(bytes.NewReader(make([]byte, 1<<16))); !errors.Is(err, osimage.ErrNotISO) {
		t.Errorf("zeros: got %v", err)
	}
}

func TestEncode_RefusesTooMuch(t *testing.T) {
	if _, err := osimage.EncodeISOFiles(map[string][]byte{"large": make([]byte, osimage.MaxISOFiles)}); err == nil {
		t.Error("no error")
	}
}
