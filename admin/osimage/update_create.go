package osimage

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"aead.dev/minisign"
)

// UpdateSource is the content of a bundle, and the key that signs it.
type UpdateSource struct {
	Version      string
	Architecture string
	// Kernel and Initramfs are paths.
	Kernel, Initramfs string
	// Microcode is the path of an uncompressed archive that is put before the initramfs. It
	// may be empty.
	Microcode string
	Key       minisign.PrivateKey
}

// CreateUpdate writes a signed bundle. Equal sources give equal bytes.
func CreateUpdate(w io.Writer, s UpdateSource) error {
	m := Manifest{Version: s.Version, Architecture: s.Architecture, SHA256: map[string]string{}}
	paths := map[string][]string{Kernel: {s.Kernel}, Initramfs: {s.Initramfs}}
	if s.Microcode != "" {
		if err := checkMicrocode(s.Microcode); err != nil {
			return err
		}
		paths[Initramfs] = []string{s.Microcode, s.Initramfs}
	}
	for _, name := range UpdateFiles() {
		sum, err := Sum(paths[name]...)
		if err != nil {
			return err
		}
		m.SHA256[name] = sum
	}
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	text = append(text, '\n')
	if _, err = ParseManifest(text); err != nil {
		return err
	}
	archive := tar.NewWriter(w)
	for _, f := range []struct {
		name string
		text []byte
	}{{ManifestName, text}, {signatureName, sign(s.Key, text, s.Version)}} {
		if err := add(archive, f.name, int64(len(f.text)), bytes.NewReader(f.text)); err != nil {
			return err
		}
	}
	for _, name := range UpdateFiles() {
		if err := joined(paths[name], func(r io.Reader, size int64) error { return add(archive, name, size, r) }); err != nil {
			return err
		}
	}
	return archive.Close()
}

// sign signs a hash of the message, as the program minisign does by default.
func sign(key minisign.PrivateKey, message []byte, version string) []byte {
	r := minisign.NewReader(bytes.NewReader(message))
	_, _ = io.Copy(io.Discard, r) // from memory
	return append(r.SignWithComments(key, "skep "+version, "signature of an update of skep"), '\n')
}

// SignFile returns a file's signature as the program minisign writes it to NAME.minisig.
func SignFile(key minisign.PrivateKey, name string) (signature []byte, err error) {
	err = joined([]string{name}, func(f io.Reader, _ int64) error {
		r := minisign.NewReader(f)
		if _, err := io.Copy(io.Discard, r); err != nil {
			return err
		}
		signature = append(r.SignWithComments(key, "file:"+filepath.Base(name), "signature of a file of skep"), '\n')
		return nil
	})
	return signature, err
}

// checkMicrocode finds swapped arguments: the kernel would start, but without the microcode.
func checkMicrocode(path string) error {
	return joined([]string{path}, func(r io.Reader, _ int64) error {
		var magic [6]byte
		if _, err := io.ReadFull(r, magic[:]); err != nil || string(magic[:]) != "070701" {
			return fmt.Errorf("%s is not an uncompressed cpio archive: specify the microcode.cpio from 'make image', followed by the initramfs", path)
		}
		return nil
	})
}

// joined calls do with the content of the files, one after the other, and its size.
func joined(paths []string, do func(r io.Reader, size int64) error) error {
	var readers []io.Reader
	var size int64
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		info, err := f.Stat()
		if err != nil {
			return err
		}
		readers = append(readers, f)
		size += info.Size()
	}
	return do(io.MultiReader(readers...), size)
}

func add(w *tar.Writer, name string, size int64, r io.Reader) error {
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: size, Mode: 0o644, Format: tar.FormatUSTAR}); err != nil {
		return fmt.Errorf("add %s: %w", name, err)
	}
	if _, err := io.Copy(w, r); err != nil {
		return fmt.Errorf("add %s: %w", name, err)
	}
	return nil
}
