package images_test

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"skep/exec/layers"
)

func TestAddLayer_ReportsTheSideThatFailsAndLeavesNoTemporaryFiles(t *testing.T) {
	large := file{name: "large", body: strings.Repeat("x", 4<<20)} // more than all buffers between the two sides hold
	errSource := errors.New("the source has failed")
	for name, tt := range map[string]struct {
		tar            []byte
		writeErr, want error
	}{
		"the write fails in a file":     {tar: tarOf(t, large)[:1<<20], writeErr: errSource, want: errSource},
		"the write fails after the tar": {tar: tarOf(t, large), writeErr: errSource, want: errSource},
		"the unpacking fails early":     {tar: tarOf(t, file{name: "a", typ: '1', link: "missing"}, large), want: layers.ErrRefused},
	} {
		t.Run(name, func(t *testing.T) {
			n := open(t)
			w := n.Workspace()
			_, err := w.AddLayer(t.Context(), func(to io.Writer) error {
				_, writeErr := to.Write(tt.tar)
				return errors.Join(writeErr, tt.writeErr)
			})
			w.Close()
			if !errors.Is(err, tt.want) {
				t.Errorf("got %v, want %v", err, tt.want)
			}
			n.tidy(t)
		})
	}
}

func TestAddLayer_StoresATarTwiceThatBeginsLikeBzip2(t *testing.T) {
	n := open(t)
	w := n.Workspace()
	defer w.Close()
	plain := tarOf(t, file{name: "BZh91AY&SY", body: "a"})
	for range 2 {
		l, err := w.AddLayer(t.Context(), func(to io.Writer) error {
			_, err := to.Write(plain)
			return err
		})
		if err != nil || l.DiffID != digest.FromBytes(plain) || !w.Hold(l) {
			t.Fatalf("%+v, %v", l, err)
		}
		n.tidy(t)
	}
}

func TestAddLayer_OnASmallDiskDoesNotUnpackALargeLayerThatTheStoreHas(t *testing.T) {
	n := open(t)
	if err := unix.Mount("tmpfs", n.dir, "tmpfs", 0, "size=600m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(n.dir, unix.MNT_DETACH) })
	n.reopen(t)
	w := n.Workspace()
	defer w.Close()
	plain := tarOf(t, file{name: "large", body: strings.Repeat("x", 80<<20)})
	for range 2 {
		l, err := w.AddLayer(t.Context(), func(to io.Writer) error {
			_, err := to.Write(plain)
			copies, _ := filepath.Glob(filepath.Join(n.dir, "tmp/layers/*/large"))
			if len(copies) > 0 {
				t.Errorf("it is unpacked before its digest is known: %s", copies)
			}
			return err
		})
		if err != nil || !w.Hold(l) {
			t.Fatalf("%+v, %v", l, err)
		}
		n.tidy(t)
	}
}
