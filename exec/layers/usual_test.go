package layers_test

import (
	"archive/tar"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"skep/exec/layers"
)

// The names and links point at the canary's own path, which must appear inside the layer only.
func TestUnpack_KeepsAbsolutePathsInsideTheLayer(t *testing.T) {
	for name, files := range map[string]func(top string) []file{
		"a name": func(top string) []file {
			return []file{dir("/", 0o755), {name: top + "/canary", body: "x"}}
		},
		"a name that climbs from the root": func(top string) []file {
			return []file{{name: "//../.." + top + "/canary", body: "x"}}
		},
		"a link": func(top string) []file {
			return []file{symlink("d", top), {name: "d/canary", body: "x"}}
		},
		"a link that climbs from the root": func(top string) []file {
			return []file{symlink("d", "/"+strings.Repeat("../", 12)+top), {name: "d/canary", body: "x"}}
		},
		"a hard link": func(top string) []file {
			return []file{{name: "/f", body: "x"}, {name: top + "/canary", typ: tar.TypeLink, link: "/f"}}
		},
		"a whiteout through a link": func(top string) []file {
			return []file{symlink("d", top), {name: "d/.wh.canary"}, {name: "d/canary", body: "x"}}
		},
		"a link in place of the root": func(top string) []file {
			return []file{symlink("./", top), {name: top + "/canary", body: "x"}, {name: "canary", body: "y"}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, top := store(t, layers.DefaultLimits())
			d := unpack(t, s, tarOf(t, files(top)...))
			if b, err := os.ReadFile(filepath.Join(s.Path(d), top, "canary")); err != nil || string(b) != "x" {
				t.Errorf("the layer has %q, %v", b, err)
			}
			nothingOutside(t, top)
		})
	}
}

func TestUnpack_AbsoluteNamesDescribeTheirDirectories(t *testing.T) {
	s, _ := store(t, layers.DefaultLimits())
	info, err := s.Info(unpack(t, s, tarOf(t, dir("/", 0o755), dir("/nix/", 0o755), file{name: "/nix/store/f"})))
	if err != nil || strings.Join(info.Implied, " ") != "nix/store" {
		t.Errorf("implied are %q, %v", info.Implied, err)
	}
}

func TestUnpack_MakesDevices(t *testing.T) {
	s, _ := store(t, layers.DefaultLimits())
	d := unpack(t, s, tarOf(t,
		file{name: "dev/null", typ: tar.TypeChar, major: 1, minor: 3, mode: 0o666},
		file{name: "null", typ: tar.TypeLink, link: "dev/null", mode: 0o666},
		file{name: "disk", typ: tar.TypeBlock, major: 240, minor: 1},
	))
	if st := stat(t, filepath.Join(s.Path(d), "null")); st.Mode != unix.S_IFCHR|0o666 || st.Rdev != unix.Mkdev(1, 3) {
		t.Errorf("null has the mode %o and the number %x", st.Mode, st.Rdev)
	}
	if st := stat(t, filepath.Join(s.Path(d), "disk")); st.Mode != unix.S_IFBLK|0o644 || st.Rdev != unix.Mkdev(240, 1) {
		t.Errorf("disk has the mode %o and the number %x", st.Mode, st.Rdev)
	}
}

func TestUnpack_TakesLayersOfZeros(t *testing.T) {
	const size = 1 << 20
	for name, plain := range map[string][]byte{
		"written out": tarOf(t, file{name: "hole", body: string(make([]byte, size))}),
		"sparse":      sparse(size),
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := store(t, layers.DefaultLimits())
			d := digest.FromBytes(plain)
			if err := s.Unpack(t.Context(), d, "", source(gzipped(t, plain))); err != nil {
				t.Fatal(err)
			}
			if got := stat(t, filepath.Join(s.Path(d), "hole")).Size; got != size {
				t.Errorf("the file has %d bytes", got)
			}
		})
	}
}
